"""A scenario in which a leader stores entries that are never committed, and a later leader overwrites them.

A log usually only grows, but here it gets shorter. The node may forget to set back what it has derived from the log,
such as the synced length or the list of members.
"""

from typing import Any

from harness.programs.servers.storm.episode import FOLLOW_UP, TRIGGER_NODE, Opening
from harness.programs.servers.storm.follow_ups import depend_on_its_disk
from harness.programs.servers.storm.scenario import COMPLETE, scenario
from harness.programs.servers.storm.script import ISOLATE, Script, group
from nemesis.search_memory import tuning
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import FLASH, SHORT, SMALLEST_CLUSTER, USUALLY
from nemesis.targets.aliases import LEADER
from nemesis.triggers import ENDED, FAULT, SERVED

_NEEDED = "needed"
"""The name of the load that lasts while the old leader is needed for the quorum."""


@scenario(
    "lost tail",
    needs=("partition",),
    min_nodes=SMALLEST_CLUSTER,
    traits=(Trait.DEPOSES, *COMPLETE),
    unless=(Trait.NO_FAILOVER,),
)
def lost_tail(script: Script) -> Opening:
    """The leader is cut off, and takes more writes than will replace them.

    The cluster then depends on what the node has stored in their place: at once, or after a verification.
    """
    scene = script.scene
    election = scene.election()
    has_kinds = all(map(scene.has, ("kill", "power", "surge")))
    if election and has_kinds and scene.take_turns("needed", ("at once", "later")) == "at once":
        return _needed_at_once(script, election)
    script.depose(LEADER, SHORT, "partition", shape=ISOLATE)
    _write_tail(script)
    return _needed_later(script)


def _write_tail(script: Script) -> None:
    script.add_uncommitted(LEADER, early=False, writes=max(tuning.BURST_CLIENTS))
    if script.dice.chance(USUALLY):  # otherwise the node may pass the writes on to its successor
        script.crash(LEADER, FLASH, at_ns=tuning.BURST_NS + script.dice.within(script.dice.moment_ns))


def _needed_later(script: Script) -> Opening:
    afterwards = Script(script.scene, FOLLOW_UP)
    depend_on_its_disk(afterwards)
    return script.opening(subject=LEADER, afterwards=tuple(afterwards.faults))


def _needed_at_once(script: Script, election: str) -> Opening:
    """The voters leave as the old leader returns, with a slow disk. Once writes succeed, it loses power, and only it
    can tell the voters about them."""
    dice = script.dice
    side = group([LEADER, *script.cluster.minority[1:]])
    limit_ns = script.election_limit_ns()
    script.depose(side, dice.moment_ns, "partition", shape=ISOLATE)
    _write_tail(script)

    returned: dict[str, Any] = {"on": election, "after_ns": dice.moment_ns}
    served = FAULT + _NEEDED + ENDED
    script.add("kill", f"others:{side}", limit_ns, until=served, **returned)
    script.add("slow_sync", side, limit_ns, until=served, params={"delay_ns": dice.moment_ns}, **returned)
    script.add("surge", TRIGGER_NODE, limit_ns, name=_NEEDED, until=SERVED, params=tuning.PATIENT_WRITES, **returned)

    script.add("power", side, FLASH, on=served, params={"unsynced": "lost"})
    script.take_away_until_served(TRIGGER_NODE, SHORT, "partition", shape=ISOLATE, on=served)
    return script.opening(subject=LEADER, grace_ns=0)
