"""The sweep that crashes a returning follower at each step of catching up, and then makes the cluster depend on it.

A follower stores several things while it catches up: an epoch, a snapshot, log entries. If their order is wrong, a
crash leaves it claiming data that it lacks. That does harm only if it was behind, and if it votes before the leader has
repaired it. The file sweep (``sweeps.py``) rarely arranges both, because it takes the cheapest way to a site.
"""

from collections.abc import Iterable
from functools import partial
from typing import NamedTuple

from nemesis.disk_risks import risk_of
from nemesis.sites import FILE
from nemesis.storm import tuning
from nemesis.storm.episode import Hit
from nemesis.storm.memory import SUBJECT
from nemesis.storm.parts import Part, Trait
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script
from nemesis.storm.strikes import Aim, Strike, strike_at
from nemesis.storm.sweeps import Sweep, kinds_at
from nemesis.storm.tuning import LESS, MINOR, SMALLEST_CLUSTER

RECOVERY_SWEEP = "recovery sweep"


class _Crash(NamedTuple):
    stimulus: str
    kind: str
    site: str
    weight: float


def recovery_sweep(scene: Scene, stimuli: Iterable[str]) -> Sweep | None:
    """Sometimes choose the least tried crash. ``stimuli`` make a follower catch up. The chance falls with progress."""
    knowledge = scene.knowledge
    crashes = _possible_crashes(scene, stimuli)
    if not crashes or len(scene.cluster.members) < SMALLEST_CLUSTER:
        return None
    untried = sum(not knowledge.times_chosen(RECOVERY_SWEEP, name) for name in crashes)
    if not scene.dice.chance(tuning.RECOVERY_SWEEP_SHARE * max(LESS, untried / len(crashes))):
        return None
    weights = {name: crash.weight for name, crash in crashes.items()}
    crash = crashes[knowledge.choose(RECOVERY_SWEEP, weights, scene.dice.draw)]
    traits = (Trait.PRECISE, Trait.DURABILITY, Trait.HALF_RECOVERED, Trait.FRAGILE)
    strike: Strike = Part(partial(_at_subjects_site, crash.site), needs=(crash.kind,), traits=traits)
    return Sweep(RECOVERY_SWEEP, crash.stimulus, strike)


def _possible_crashes(scene: Scene, stimuli: Iterable[str]) -> dict[str, _Crash]:
    """A crash of each kind at each file operation of the follower, by a name that is the same in every run."""
    knowledge = scene.knowledge
    crashes = {}
    for stimulus in stimuli:
        for site, roles in knowledge.sites_in(stimulus).items():
            if SUBJECT not in roles or not site.startswith(FILE) or risk_of(site):
                continue
            promise = knowledge.reach(stimulus, site) / knowledge.cost(stimulus)
            for kind in filter(scene.has, ("power", "kill")):
                # Here a kill matters at every site, because it loses what the follower has received but not written.
                suitability = max(MINOR, kinds_at(scene, site)[kind]) ** 2
                crashes[f"{kind} at {site} in {stimulus}"] = _Crash(stimulus, kind, site, promise * suitability)
    return crashes


def _at_subjects_site(site: str, script: Script, aim: Aim) -> Hit:
    """Strike at the first occurrence. By a later one, the follower has usually caught up."""
    return strike_at(script, aim, [f"agent {aim.opening.subject} {site}"])
