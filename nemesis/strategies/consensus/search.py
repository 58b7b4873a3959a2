"""Chooses the kind of a search's run, and generates its faults.

Seeds take the kinds in turn, and noise has another scale in each round. ``../steering.py`` chooses for every other run.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from nemesis.draws import stream
from nemesis.faults import Fault
from nemesis.faults.fault import LONGEST_NS
from nemesis.faults.partition import HELD
from nemesis.strategies.consensus.catalogue import Scenario, episodes
from nemesis.strategies.consensus.noise import Noise, on_links
from nemesis.strategies.consensus.one_by_one import one_by_one
from nemesis.strategies.consensus.scenarios import Printed, Writer
from nemesis.strategies.consensus.time_scale import TimeScale
from nemesis.strategies.steering import Yield, promising_variant
from nemesis.tolerance.fault_model import USUAL_KINDS, FaultModel

NOISE_FACTORS = (1, 0.5, 1, 4, 0.5, 2, 0.1)
"""The scales of consecutive rounds, as multiples of the measured one."""
NOISE_LOADS = (0.4, 0.4, 0.6)
LIGHT_LOADS = (0.6, 1.0)
HEAVY_LOADS = (1.6, 2.0)
"""In values per unit of time. A heavy load always has values in flight."""
RUNS_BEFORE_STEERING = 10
UNITS_PER_EPISODE = 6
UNITS_PER_EPISODE_WITH_RESTARTS = 9
"""A restart costs as much as several episodes, so these runs get fewer. Without restarts, they reach the lasting crash."""
LEAST_UNITS_PER_EPISODE = 2
MAX_EPISODES = 1000
LOSSLESS_SHARE = 0.25
"""A program without retries would stop at its first lost message, so some runs lose none."""
DUPLICATED_SHARE = 0.05


class Run(NamedTuple):
    model: FaultModel
    scale: TimeScale
    seed: int
    duration_ns: int
    recovery_ns: int
    printed: Printed = Printed()
    aims: Sequence[Scenario] = ()
    """The scenarios that should come more often."""
    is_duration_fixed: bool = False
    """If so, the run gets more episodes than it can usually finish."""


class RunKind(NamedTuple):
    name: str
    faults: Callable[[Run, float], Iterator[Fault]]
    loads: tuple[float, ...]
    factors: tuple[float, ...] = (1,)


class Variant(NamedTuple):
    kind: RunKind
    factor: float

    @property
    def name(self) -> str:
        """It is the ``scenario`` of the faults outside episodes."""
        return self.kind.name if self.factor == 1 else f"{self.kind.name} ×{self.factor:g}"


def _episodes(run: Run, factor: float, *, restarts: bool = False) -> Iterator[Fault]:
    """The links are only slow enough for a cut to fall between the copies of a broadcast."""
    model, scale = run.model, run.scale
    draw = stream(f"{run.seed}/episodes")
    delay_ns, jitter_ns = (min(time_ns, LONGEST_NS) for time_ns in (scale.reaction_ns, scale.spread_ns))
    yield from on_links(model, "delay", model.nodes, "both", delay_ns=delay_ns, jitter_ns=jitter_ns)
    is_lossless = HELD in model.in_flight and draw() < LOSSLESS_SHARE
    if not is_lossless:
        yield from on_links(model, "duplicate", model.nodes, "both", probability=DUPLICATED_SHARE, jitter_ns=jitter_ns)
    writer = Writer(model, scale, run.printed, (HELD,) if is_lossless else model.in_flight, draw, restarts=restarts)
    units = UNITS_PER_EPISODE_WITH_RESTARTS if restarts else UNITS_PER_EPISODE
    units = LEAST_UNITS_PER_EPISODE if run.is_duration_fixed else units
    count = min(MAX_EPISODES, max(1, run.duration_ns // (units * scale.unit_ns)))
    if restarts and not writer.restarts and scale.needs_every_agent:
        count = 1  # only the lasting crash at the end may make the others act
    yield from episodes(writer, count, run.aims, draw)


def _noise(
    name: str, scenario: Callable[[Noise], Iterator[Fault]], factors: tuple[float, ...] = NOISE_FACTORS
) -> RunKind:
    def faults(run: Run, factor: float) -> Iterator[Fault]:
        return scenario(Noise(run.model, run.scale, factor, run.seed, run.duration_ns, run.recovery_ns))

    return RunKind(name, faults, NOISE_LOADS, factors)


_STEPS = RunKind("steps", _episodes, LIGHT_LOADS)
_RESTARTS = RunKind("steps and restarts", partial(_episodes, restarts=True), LIGHT_LOADS)
_BUSY_STEPS = RunKind("steps under a heavy load", _episodes, HEAVY_LOADS)
_EVERYTHING = _noise("everything", Noise.everything)
_LONG_ABSENCE = _noise("long absence", Noise.long_absence, (1,))
_NOISES = (
    _noise("partial broadcasts", Noise.partial_broadcasts),
    _noise("late requests", Noise.late_requests),
    _EVERYTHING,
)
# Its length is odd, so that the even seeds alone reach each kind.
_TURNS = tuple(kind for noise in _NOISES for kind in (_STEPS, _RESTARTS, _BUSY_STEPS, noise, _RESTARTS))
_MORE_NOISE = tuple(kind for noise in _NOISES for kind in (_STEPS, _NOISES[0], _RESTARTS, _BUSY_STEPS, noise))


def choose_variant(model: FaultModel, scale: TimeScale, seed: int, yields: Mapping[str, Yield]) -> Variant:
    """``yields``: the name of a variant -> what its runs have reached so far."""
    turns = _MORE_NOISE if scale.needs_every_agent else _TURNS
    if not _can_take_agents_away(model, scale):
        turns = _NOISES
    variants = {
        variant.name: variant for kind in turns for variant in (Variant(kind, factor) for factor in kind.factors)
    }
    known = {name: one for name, one in yields.items() if name in variants}
    has_evidence = sum(one.runs for one in known.values()) >= RUNS_BEFORE_STEERING
    if has_evidence and seed % 2 and (name := promising_variant(known, stream(f"{seed}/arm"))):
        return variants[name]
    round_, turn = divmod(seed, len(turns))
    kind = turns[turn]
    if kind is _EVERYTHING and round_ % 2 and _may_be_absent_for_long(model):
        kind = _LONG_ABSENCE
    return Variant(kind, kind.factors[round_ % len(kind.factors)])


def _can_take_agents_away(model: FaultModel, scale: TimeScale) -> bool:
    has_threads_only = model.is_one_program and not scale.pace.forked
    return not has_threads_only and bool(model.in_flight or "pause" in model.kinds)


def _may_be_absent_for_long(model: FaultModel) -> bool:
    return model.has_declared_quorum and "kill" in model.kinds and any(map(model.may_lose, model.roles))


def search_faults(variant: Variant, run: Run) -> tuple[Fault, ...]:
    faults = list(variant.kind.faults(run, variant.factor)) or list(_EVERYTHING.faults(run, variant.factor))
    faults += one_by_one(run.model, sorted(run.model.kinds - USUAL_KINDS), run.seed, run.duration_ns)
    in_order = sorted(faults, key=lambda fault: (fault.episode, fault.at_ns or 0))
    return tuple(fault if fault.episode else replace(fault, scenario=variant.name) for fault in in_order)
