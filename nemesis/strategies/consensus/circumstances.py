"""What a run has beside its episodes: its load, its links, and faults while the cluster forms.

Each circumstance comes round with the seed, at a period of its own. The periods have no common factor, so all
combinations occur, and each meets each family of chains.
"""

import math
from collections.abc import Callable, Iterator, Sequence
from enum import Enum
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from nemesis.draws import choice, stream
from nemesis.faults import Fault
from nemesis.faults.partition import HELD
from nemesis.plan import SECOND
from nemesis.strategies.consensus.noise import Noise
from nemesis.strategies.consensus.program import Program
from nemesis.strategies.consensus.time_scale import TimeScale
from nemesis.strategies.explored import LAGS, Progress, skips_after

T = TypeVar("T")
NoiseScenario = Callable[[Noise], Iterator[Fault]]

LIGHT = (0.6, 1.0)
HEAVY = (1.6, 2.0)
DENSE = (10.0, 20.0)
NOISY = (0.4, 0.6)
BRISK = (4.0, 6.0)
IDLE = (0.05, 0.1)
"""In values per unit of time. A heavy load always has values in flight. Under a dense one, many pass a late message."""
DENSE_VALUES = 120
"""A dense load ends after so many, since a program that decides one value at a time must work off the backlog."""
LONG_RUN_FACTOR = 2
"""After its first run, a campaign lets the episodes go on for longer, since each start of a cluster costs time."""
DENSE_LOAD = "dense load"
NOISE_FACTORS = (1, 0.5, 1, 4, 0.5, 2, 0.1)
"""The scales of consecutive rounds of noise, as multiples of the measured one."""
NOISE_PERIOD = 11
THEME_PERIOD = 13
IDLE_ABSENCE_NS = 130 * SECOND
_LOADS = (LIGHT, LIGHT, HEAVY, DENSE, LIGHT, HEAVY, LIGHT)
_CRASHES = (True, True, False)
_FORMING = (False, False, True, False, False)
_NOISES: dict[NoiseScenario, str] = {
    Noise.partial_broadcasts: "partial broadcasts",
    Noise.late_requests: "late requests",
    Noise.everything: "everything",
    Noise.long_absence: "long absence",
}


class Links(Enum):
    """What happens to messages between the stops. On TCP they are only late."""

    USUAL = "usual"
    LOSSY = "lost requests"
    """Further ballots then stop half-way by chance."""
    DUPLICATING = "duplicates"
    LOSSLESS = "lossless"
    """Not even a stop loses a message, so that a program without retries gets on."""


_LINKS = (Links.USUAL, Links.LOSSY, Links.DUPLICATING, Links.LOSSLESS)


class Theme(Enum):
    """What a run's episodes do."""

    BALLOTS = "stopped ballots"
    LAGS = "lags"
    IDLE_ABSENCE = "a learner is away for minutes"


_THEMES = {1: Theme.LAGS, 3: Theme.IDLE_ABSENCE, 4: Theme.LAGS, 8: Theme.LAGS}
"""By the run's place in the period."""


class Circumstances(NamedTuple):
    load: tuple[float, float] = LIGHT
    has_crashes: bool = True
    """Some runs have none, so that a program which cannot survive one is still searched."""
    links: Links = Links.USUAL
    forming_kinds: tuple[str, ...] = ()
    """One of these hits a node from its first instant."""
    noise: NoiseScenario | None = None
    """Timed faults instead of episodes."""
    noise_factor: float = 1
    theme: Theme = Theme.BALLOTS

    @property
    def is_dense(self) -> bool:
        return self.load == DENSE

    @property
    def offers_again(self) -> bool:
        """Whether a refused value goes to the other nodes. `validity` can check a single refusal only if it does not."""
        return self.noise is None and self.links != Links.LOSSLESS

    def applied_to(self, program: Program) -> Program:
        """The program with the narrower fault model that the episodes of this run keep to."""
        model = program.model
        if not self.has_crashes:
            model = replace(model, kinds=model.kinds - {"kill", "power"})
        if self.links == Links.LOSSLESS:
            model = replace(model, in_flight=(HELD,))
        return program._replace(model=model)

    @property
    def name(self) -> str:
        """It is the ``scenario`` of the faults outside episodes."""
        if self.noise is None:
            return DENSE_LOAD if self.is_dense else "steps"
        return _NOISES[self.noise] + ("" if self.noise_factor == 1 else f" ×{self.noise_factor:g}")


def circumstances_of(program: Program, seed: int, *, is_first: bool = False) -> Circumstances:
    """The first run of a campaign has the usual ones, in which most mistakes show."""
    if is_first and program.can_take_agents_away:
        return Circumstances()

    def in_turn(choices: Sequence[T]) -> T:
        return choices[seed % len(choices)]

    links = in_turn(_LINKS)
    links = links if _is_possible(links, program) else Links.USUAL
    load = in_turn(_LOADS)
    if links == Links.LOSSY and load != DENSE:  # a backlog would only cost time
        load = NOISY
    usual = Circumstances(
        load=load if load != DENSE or can_be_dense(program) else LIGHT,
        has_crashes=in_turn(_CRASHES) or program.scale.pace.removal == "kill",
        links=links,
        forming_kinds=forming_kinds(program) if in_turn(_FORMING) else (),
    )
    earlier, so_far = (runs * _noisy_runs(program) // NOISE_PERIOD for runs in (seed, seed + 1))
    return _with_noise(usual, program, earlier) if so_far > earlier else usual


def with_theme(usual: Circumstances, program: Program, seed: int, progress: Progress) -> Circumstances:
    """A few runs keep a learner away for long. They need a load that the harness sets, and others that go on."""
    theme = _THEMES.get(seed % THEME_PERIOD)
    can_lag = can_be_dense(program) and program.scale.pace.takeover_ns and not program.model.is_one_program
    if not progress.runs or not can_lag:
        return usual
    if theme == Theme.LAGS and program.printed.skips_instances and lags_to_try(progress):
        return Circumstances(BRISK, theme=theme)
    if theme == Theme.IDLE_ABSENCE and theme.value not in progress.played:
        return Circumstances(IDLE, theme=theme)
    return usual


def lag_name(instances: int) -> str:
    return f"a learner lags by {instances} instances"


def lags_to_try(progress: Progress) -> list[int]:
    """The shortest lag after which a learner has skipped instances. Until there is one, two that were not tried yet."""
    skipped = [lag for lag in LAGS if progress.situations.get(skips_after(lag))]
    return skipped[:1] or [lag for lag in LAGS if lag_name(lag) not in progress.played][:2]


def _noisy_runs(program: Program) -> int:
    """In each period. The less the episodes can do, the more is left to chance."""
    if not program.can_take_agents_away:
        return NOISE_PERIOD
    if program.scale.needs_every_agent:
        return 5
    return 1 if program.printed.votes else 2


def can_be_dense(program: Program) -> bool:
    return program.printed.takes_values and not program.printed.single_decree


def _is_possible(links: Links, program: Program) -> bool:
    if links == Links.LOSSLESS:
        return HELD in program.model.in_flight and not program.scale.pace.streams_only
    kind = "drop" if links == Links.LOSSY else "duplicate"
    return kind in program.model.kinds and not program.scale.pace.streams_only


def _with_noise(usual: Circumstances, program: Program, number: int) -> Circumstances:
    *scenarios, long_absence = _NOISES
    round_, turn = divmod(number, len(scenarios))
    if scenarios[turn] is Noise.everything and round_ % 2 and _may_be_absent_for_long(program):
        return usual._replace(load=NOISY, noise=long_absence)
    load = DENSE if usual.load == DENSE else NOISY
    return usual._replace(load=load, noise=scenarios[turn], noise_factor=NOISE_FACTORS[round_ % len(NOISE_FACTORS)])


def _may_be_absent_for_long(program: Program) -> bool:
    model = program.model
    return model.has_declared_quorum and "kill" in model.kinds and any(map(model.may_lose, model.roles))


def forming_kinds(program: Program) -> tuple[str, ...]:
    """A node that begins late misses datagrams, so that needs links which may lose them."""
    model = program.model
    if model.is_one_program or model.needs_peers_to_start or "drop" not in model.kinds:
        return ()
    return tuple(kind for kind in ("partition", "pause") if kind in model.kinds)


class Load(NamedTuple):
    rate: float
    """In values a second."""
    values: int
    """The most that it submits, or 0 for no limit."""
    duration_ns: int


def load_of(circumstances: Circumstances, scale: TimeScale, seed: int, runs: int, max_rate: float = math.inf) -> Load:
    """``runs``: how many the campaign has had."""
    rate = min(max_rate, scale.rate(choice(stream(f"{seed}/rate"), circumstances.load)))
    duration_ns = scale.duration_ns if seed else scale.first_run_ns
    if circumstances.theme == Theme.IDLE_ABSENCE:
        return Load(rate, 0, scale.duration_ns + IDLE_ABSENCE_NS)
    if circumstances.theme == Theme.LAGS:  # no faster than a program that decides one value at a time
        rate = min(rate, round(SECOND / (scale.pace.latency_ns + scale.flight_ns), 4))
        return Load(rate, 0, scale.duration_ns + int(2 * max(LAGS) / rate * SECOND))
    if not circumstances.is_dense:
        is_long = runs > 0 and circumstances.noise is None
        return Load(rate, 0, LONG_RUN_FACTOR * scale.duration_ns if is_long else duration_ns)
    if scale.pace.latency_ns:  # no faster than the program can take them
        rate = min(rate, round(SECOND / scale.pace.latency_ns, 4))
    dense_ns = scale.pace.start_ns + int(DENSE_VALUES / rate * SECOND) + scale.patience_ns // 2
    return Load(rate, DENSE_VALUES, min(duration_ns, dense_ns))
