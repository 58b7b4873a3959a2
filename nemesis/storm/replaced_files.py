"""Tests the files that a node renames into place without syncing them, as a compaction may do with old data.

A power cut at such a rename mostly undoes it, and so restores the old file. The harm comes later, when other syncs have
made the new name durable, but not the content. Peers would repair one node, so all of them lose power.
"""

from msgspec.structs import replace

from nemesis.disk_risks import RENAME_UNSYNCED, risk_of
from nemesis.storm.catalogue import stimuli_for
from nemesis.storm.composer import alone
from nemesis.storm.episode import FOLLOW_UP, Episode
from nemesis.storm.parts import Trait
from nemesis.storm.scenario import scenario
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script, group
from nemesis.storm.tuning import CENTRAL, FLASH

_CUT = "cut after "
"""The prefix of the keys in ``Memory.tried`` that count the tests of each rename."""


def _renames(scene: Scene) -> dict[str, list[str]]:
    """The unsynced renames of each stimulus that has some."""
    knowledge = scene.knowledge
    renames = {}
    for name, stimulus in stimuli_for(scene).items():
        unsynced = [site for site in knowledge.sites_in(name) if risk_of(site) == RENAME_UNSYNCED]
        reliable = [site for site in unsynced if knowledge.reliability(name, site)]
        if reliable and Trait.INTRICATE not in stimulus.traits:
            renames[name] = reliable
    return renames


def _untested(scene: Scene, sites: list[str]) -> float:
    return max((1 / (1 + scene.knowledge.count(_CUT + site)) ** 2 for site in sites), default=0)


def _most_untested(scene: Scene) -> float:
    return _untested(scene, [site for sites in _renames(scene).values() for site in sites])


@scenario("replaced file", weight=CENTRAL, needs=("power",), untested=_most_untested, model="NATS 8475")
def replaced_file(scene: Scene) -> Episode:
    """The verification between the stimulus and the power cut makes the nodes sync later writes."""
    knowledge = scene.knowledge
    renames = _renames(scene)
    name = max(renames, key=lambda name: (_untested(scene, renames[name]), -knowledge.cost(name)))
    for site in renames[name]:
        knowledge.note(_CUT + site)
    episode = alone(stimuli_for(scene)[name], scene.having(Trait.UNDISTURBED))
    cut = Script(scene, FOLLOW_UP)
    cut.add("power", group(scene.cluster.members), FLASH, params={"unsynced": "lost"})
    return replace(episode, after_recovery=tuple(cut.faults))
