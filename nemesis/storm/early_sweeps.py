"""The sweeps that need only a few faults at each of a few sites. They are on a campaign's agenda (``agenda.py``)."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial

from nemesis.disk_risks import SEND_UNSYNCED, SYNC_UNORDERED, risk_of
from nemesis.sites import FILE
from nemesis.storm import tuning
from nemesis.storm.amnesia import cut_after_send
from nemesis.storm.barriers import cut_repeatedly
from nemesis.storm.compaction import likely_stimuli
from nemesis.storm.crash_loop import tear_repeatedly
from nemesis.storm.kinds import WITHHOLD
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.memory import LEADING, OTHER, STEADY, SUBJECT
from nemesis.storm.parts import Part, Trait
from nemesis.storm.scene import Scene
from nemesis.storm.stimuli import Stimulus
from nemesis.storm.strikes import AFTER_AN_ELECTION, STRIKES, Strike, cut_after_first_sync
from nemesis.storm.sweeps import Sweep, crash_scores, stimulus_for
from nemesis.storm.tuning import CENTRAL, DOMINANT, MAJOR, NORMAL

_BARRIER = "barrier sweep"
_APPEND = "append sweep"
_SEND = "send sweep"
_ACTION = "action sweep"


@dataclass(frozen=True)
class EarlySweep:
    name: str
    sites: Callable[[Scene, Mapping[str, Stimulus]], list[str]]
    """The sites to test, the most promising first."""
    build: Callable[[Scene, Mapping[str, Stimulus], str], Sweep]
    episodes_per_site: int
    weight: float
    """Its weight on the agenda, until its first episode."""
    kind: str = "power"
    interval: int | None = None
    """Each site gets one more episode whenever the campaign has played this many."""

    def due_site(self, scene: Scene, stimuli: Mapping[str, Stimulus]) -> str:
        """The least tested site, or "" if all have had their episodes."""
        sites = self.sites(scene, stimuli) if scene.has(self.kind) else []
        episodes = {site: scene.knowledge.count(f"{self.name}: {site}") for site in sites}
        repetitions = scene.knowledge.known.episodes // self.interval if self.interval else 0
        due = [site for site in sites if episodes[site] < self.episodes_per_site + repetitions]
        return min(due, key=episodes.__getitem__, default="")

    def plays(self, knowledge: Knowledge) -> int:
        return knowledge.count(self.name)

    def begin(self, scene: Scene, stimuli: Mapping[str, Stimulus]) -> Sweep:
        site = self.due_site(scene, stimuli)
        scene.knowledge.note(self.name)
        scene.knowledge.note(f"{self.name}: {site}")
        return self.build(scene, stimuli, site)


def _unordered_syncs(scene: Scene, stimuli: Mapping[str, Stimulus]) -> list[str]:
    """The syncs that cover several writes. Few other power cuts fall into one."""
    if not scene.offer.reordering_modes:
        return []
    scores = crash_scores(scene.knowledge, stimuli)
    sites = [site for site in scores if risk_of(site) == SYNC_UNORDERED]
    return sorted(sites, key=lambda site: -max(scores[site].values()))


def _barrier_sweep(scene: Scene, stimuli: Mapping[str, Stimulus], site: str) -> Sweep:
    traits = (Trait.PRECISE, Trait.DURABILITY, Trait.REPEATED)
    strike: Strike = Part(partial(cut_repeatedly, site), needs=("power",), traits=traits)
    scores = crash_scores(scene.knowledge, stimuli)[site]
    return Sweep(_BARRIER, stimulus_for(scene, site, scores), strike)


def _steady_appends(scene: Scene, stimuli: Mapping[str, Stimulus]) -> list[str]:
    """The file sweep prefers rare sites, and would take long to tear these."""
    return _appends(scene.knowledge) if STEADY in stimuli else []


def _append_sweep(scene: Scene, stimuli: Mapping[str, Stimulus], site: str) -> Sweep:
    traits = (Trait.PRECISE, Trait.DURABILITY, Trait.REPEATED, Trait.MINORITY_DOWN)
    strike: Strike = Part(partial(tear_repeatedly, site), needs=("power",), traits=traits)
    can_rely = len(scene.cluster.members) >= tuning.SMALLEST_CLUSTER
    return Sweep(_APPEND, STEADY, strike, Trait.RECOVERS_AGAIN if can_rely else Trait.CHECKS_FIRST)


def _unsynced_sends(scene: Scene, stimuli: Mapping[str, Stimulus]) -> list[str]:
    """The messages that followers send while their logs are not synced, and that may acknowledge something."""
    if not scene.has("partition") or len(scene.cluster.members) < tuning.SMALLEST_CLUSTER:
        return []
    sites = [append.replace("write", SEND_UNSYNCED, 1) for append in _steady_appends(scene, stimuli)]
    return [site for site in sites if _is_reached_by_followers(scene.knowledge, site)]


def _send_sweep(scene: Scene, stimuli: Mapping[str, Stimulus], site: str) -> Sweep:
    traits = (Trait.PRECISE, Trait.DURABILITY, Trait.SOLE_WITNESS)
    strike: Strike = Part(partial(cut_after_send, site), needs=("power",), traits=traits)
    return Sweep(_SEND, STEADY, strike, Trait.RELIES)


def _action_roles(scene: Scene, stimuli: Mapping[str, Stimulus]) -> list[str]:
    """Each operator action with each node that may store it first. Other tests cover snapshots."""
    if not scene.cluster.followers:
        return []
    snapshots = likely_stimuli(scene)
    observed = [name for name in stimuli if name in scene.knowledge.known.observed]
    actions = [name for name in observed if Trait.OPERATOR in stimuli[name].traits and name not in snapshots]
    return [f"{role} in {name}" for role in (SUBJECT, LEADING) for name in actions]


def _action_sweep(scene: Scene, stimuli: Mapping[str, Stimulus], site: str) -> Sweep:
    role, _, stimulus = site.partition(" in ")
    traits = (Trait.PRECISE, Trait.INTERRUPTS, Trait.ON_IDLE_FOLLOWER)
    strike: Strike = Part(partial(cut_after_first_sync, role), needs=("power",), traits=traits)
    return Sweep(_ACTION, stimulus, strike, Trait.CHECKS_FIRST)


def _steady_load(scene: Scene, stimuli: Mapping[str, Stimulus]) -> list[str]:
    return [STEADY] if STEADY in stimuli and len(scene.cluster.members) >= tuning.SMALLEST_CLUSTER else []


def _old_messages(scene: Scene, stimuli: Mapping[str, Stimulus], site: str) -> Sweep:
    return Sweep(AFTER_AN_ELECTION, STEADY, STRIKES[AFTER_AN_ELECTION])


def _is_reached_by_followers(knowledge: Knowledge, site: str) -> bool:
    return any(OTHER in sites.get(site, ()) for sites in knowledge.known.sites.values())


def _appends(knowledge: Knowledge) -> list[str]:
    """The most frequent writes of the steady load. Nearly every episode reaches those, because it is verified."""
    known = knowledge.known
    frequencies = {
        site: max(hits.per_node for hits in roles.values())
        for site, roles in knowledge.sites_in(STEADY).items()
        if site.startswith(f"{FILE}write ") and known.reached.get(site, 0) > tuning.USUALLY * known.episodes
    }
    return sorted(frequencies, key=lambda site: -frequencies[site])[: tuning.FILES_TORN]


_SWEEPS = (
    EarlySweep(_BARRIER, _unordered_syncs, _barrier_sweep, tuning.BARRIER_SWEEPS, weight=DOMINANT),
    EarlySweep(
        _APPEND,
        _steady_appends,
        _append_sweep,
        episodes_per_site=1,
        weight=MAJOR,
        interval=tuning.EPISODES_PER_CRASH_LOOP,
    ),
    EarlySweep(_SEND, _unsynced_sends, _send_sweep, tuning.SEND_SWEEPS, weight=NORMAL),
    EarlySweep(_ACTION, _action_roles, _action_sweep, episodes_per_site=1, weight=NORMAL),
    EarlySweep(AFTER_AN_ELECTION, _steady_load, _old_messages, episodes_per_site=4, weight=CENTRAL, kind=WITHHOLD),
)
EARLY_SWEEPS = {sweep.name: sweep for sweep in _SWEEPS}
