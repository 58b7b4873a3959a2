"""Scenarios that start from an untested step of the program, and choose an event that leads there.

For example, the *line sweep* takes source lines at which no thread has been held yet. It holds threads there under the
steady load, and then crashes their nodes. Other scenarios go the opposite way: they choose the event first.
"""

from dataclasses import replace
from functools import partial

from harness.programs.servers.storm.amnesia import cut_after_send
from harness.programs.servers.storm.catalogue import STIMULI, stimuli_for
from harness.programs.servers.storm.composer import with_strike
from harness.programs.servers.storm.episode import Episode
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.old_messages import after_one_round
from harness.programs.servers.storm.races import race, untried_meetings
from harness.programs.servers.storm.scenario import Stimulus, scenario
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.strikes import (
    AFTER_AN_ELECTION,
    STRIKES,
    Strike,
    at_any_site,
)
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import CRASHES, INTERLEAVE, STALL, WITHHOLD
from nemesis.search_memory.memory import BASELINE, OTHER, STALL_AND_CRASH, STEADY
from nemesis.search_memory.parts import Part, Trait
from nemesis.search_memory.tuning import LOW_COST, SMALLEST_CLUSTER
from nemesis.triggers.disk_risks import SEND_UNSYNCED
from nemesis.triggers.sites import CODE, FILE

_CRASH_TEST = (Trait.PRECISE, Trait.DURABILITY)


def _predictable(scene: Scene) -> dict[str, Stimulus]:
    """The stimuli that reach their sites reliably enough to aim at them."""
    unreliable = {Trait.INTRICATE, Trait.OFTEN_IDLE}
    return {name: stimulus for name, stimulus in stimuli_for(scene).items() if unreliable.isdisjoint(stimulus.traits)}


def _appends(knowledge: Knowledge) -> list[str]:
    """The most frequent writes of the steady load. Nearly every episode reaches those, because it is verified."""
    known = knowledge.known
    frequencies = {
        site: max(hits.per_node for hits in roles.values())
        for site, roles in knowledge.sites_in(STEADY).items()
        if site.startswith(f"{FILE}write ") and known.reached.get(site, 0) > tuning.USUALLY * known.episodes
    }
    return sorted(frequencies, key=lambda site: -frequencies[site])[: tuning.LOG_FILES]


def _unsynced_sends(scene: Scene) -> list[str]:
    """The messages that may acknowledge something while a log is not synced: a follower's, or those of a lone node."""
    sends = [append.replace("write", SEND_UNSYNCED, 1) for append in _appends(scene.knowledge)]
    sends = [
        send for send in sends if scene.knowledge.misses(STEADY, send) <= 1 + scene.knowledge.strikes(send, "power")
    ]
    contexts = scene.knowledge.known.sites.values()
    if Trait.ALONE in scene.traits:
        return [send for send in sends if any(send in sites for sites in contexts)]
    if len(scene.cluster.members) < SMALLEST_CLUSTER or not scene.has("partition"):
        return []
    return [send for send in sends if any(OTHER in sites.get(send, ()) for sites in contexts)]


@scenario(
    "send sweep",
    needs=("power",),
    suits=(Trait.ALONE,),
    untested=lambda scene: bool(_unsynced_sends(scene)),
    model="etcd 14370",
)
def send_sweep(scene: Scene) -> Episode:
    """A leader may send before its sync if it has peers. Alone it must not, so tests in a cluster say nothing."""
    site = scene.take_turns("unsynced send", _unsynced_sends(scene))
    is_alone = Trait.ALONE in scene.traits
    traits = _CRASH_TEST if is_alone else (*_CRASH_TEST, Trait.SOLE_WITNESS)
    strike: Strike = Part(partial(cut_after_send, site), needs=("power",), traits=traits)
    then = Trait.CHECKS_FIRST if is_alone else Trait.RELIES
    return with_strike(STIMULI[STEADY], scene, {"send sweep": strike}, then)


@scenario(
    "paused leader",
    favoured=True,
    needs_all=(WITHHOLD, "pause"),
    min_nodes=SMALLEST_CLUSTER,
    unless=(Trait.NO_SURGES, Trait.NO_FAILOVER),
    cost=LOW_COST,
    model="etcd 20418",
)
def paused_leader(scene: Scene) -> Episode:
    strike = replace(STRIKES[AFTER_AN_ELECTION], build=after_one_round)
    return with_strike(STIMULI[STEADY], scene.having(Trait.PLAIN), {"paused leader": strike})


def _has_unstalled_lines(scene: Scene) -> bool:
    lines = (site for site in scene.knowledge.sites_in(BASELINE) if site.startswith(CODE))
    return scene.can_stall_lines and any(not scene.knowledge.strikes(line, STALL_AND_CRASH) for line in lines)


@scenario(
    "line sweep", favoured=True, needs=CRASHES, needs_all=(STALL,), untested=_has_unstalled_lines, model="etcd 13766"
)
def line_sweep(scene: Scene) -> Episode:
    """Stall threads at untested lines, and then crash their nodes."""
    strike: Strike = Part(at_any_site, needs=(STALL,), traits=(Trait.PRECISE,))
    return with_strike(STIMULI[STEADY], scene, {"line sweep": strike}, Trait.RESTARTS)


def _has_unraced_lines(scene: Scene) -> bool:
    return scene.can_stall_lines and any(untried_meetings(scene.knowledge, name) for name in _predictable(scene))


@scenario("race sweep", favoured=True, needs=(INTERLEAVE,), untested=_has_unraced_lines)
def race_sweep(scene: Scene) -> Episode:
    """Hold threads where they meet in the code that only one stimulus runs."""
    stimuli = _predictable(scene)
    lines = {name: untried_meetings(scene.knowledge, name) for name in stimuli}
    unraced = [name for name in stimuli if lines[name]]
    name = scene.choose("raced stimulus", unraced, cost=lambda name: scene.knowledge.cost(name) / len(lines[name]))
    strike: Strike = Part(partial(race, lines=lines[name]), traits=(Trait.UNSTRUCK, Trait.RACES, Trait.PRECISE))
    return with_strike(stimuli[name], scene, {"race sweep": strike})
