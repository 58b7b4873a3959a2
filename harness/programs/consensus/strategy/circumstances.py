"""What a run has beside its episodes: its load, its links, and faults while the cluster forms.

Each circumstance comes round with the seed, at a period of its own. The periods have no common factor, so all
combinations occur, and each meets each family of chains.
"""

import math
from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from msgspec.structs import replace

from harness.programs.consensus.strategy.program import Program, can_restart
from harness.programs.consensus.strategy.time_scale import TimeScale
from nemesis.draws import choice, stream
from nemesis.faults.partition import HELD
from nemesis.plan import SECOND
from nemesis.strategies.episode_features import DENSE_LOAD
from nemesis.strategies.explored import HINDERED, LAGS, Progress, skips_after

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
WEAKENING = 0.5
LEAST_STRENGTH = 1 / 16
LEAST_LOAD = 1 / 4
LATE_PERIOD = 11
FIRST_LAGS = 4
EPISODES_PER_LAG = 8
THEME_PERIOD = 13
IDLE_ABSENCE_NS = 130 * SECOND
_UNDER_DENSE_FAULTS = {LIGHT: HEAVY, NOISY: HEAVY, HEAVY: BRISK}
"""A crash needs writes under way, and a takeover needs a backlog."""
_LATE_CLIENT_SHARES = (0, 0.1, 0.1, 0.03) * 4 + (0.1,)
_FORMING = (False, False, True, False, False)


class Turns(NamedTuple):
    """What the runs get, in turn."""

    loads: tuple[tuple[float, float], ...]
    crashes: tuple[bool, ...]
    dense_shares: tuple[float, ...]
    """Of the episodes of a run. One with dense faults costs as much as several chains."""


LOG_TURNS = Turns(
    (LIGHT, DENSE, HEAVY, LIGHT, DENSE, HEAVY, LIGHT),
    (True, True, False),
    (0.1, 0.6, 0.1, 0.1, 0.1, 0.6, 0.1, 0.1, 0.1, 0.6, 0.1),
)
"""A run with a dense load is short, and only it leaves a deposed leader with more open entries than one message holds."""
SERVICE_TURNS = Turns(
    (LIGHT, LIGHT, HEAVY, DENSE, LIGHT, HEAVY, LIGHT),
    (True,) * 8 + (False,),
    (0.25, 0.6, 0.25, 0.25, 0.6, 0.25, 0.25, 0.6, 0.25, 0.6, 0.25),
)
"""Most mistakes above the log need a restart or a snapshot."""


class Links(Enum):
    """What happens to messages between the stops. On TCP they are only late."""

    USUAL = "usual"
    LOSSY = "lost requests"
    """Further ballots then stop half-way by chance."""
    DUPLICATING = "duplicates"
    LOSSLESS = "lossless"
    """Not even a stop loses a message, so that a program without retries gets on."""
    LATE = "late senders"
    """For the agents of one program."""


_LINKS = (Links.USUAL, Links.LOSSY, Links.DUPLICATING, Links.LOSSLESS)


class Theme(Enum):
    """What a run's episodes do."""

    BALLOTS = "stopped ballots"
    LAGS = "lags"
    IDLE_ABSENCE = "a learner is away for minutes"
    LONG_OUTAGE = "long absence"


_THEMES = {
    2: Theme.LAGS,
    3: Theme.IDLE_ABSENCE,
    6: Theme.IDLE_ABSENCE,
    7: Theme.LAGS,
    9: Theme.LAGS,
    11: Theme.LONG_OUTAGE,
}
"""By the run's place in the period. The idle absence is played only once, and no theme displaces a dense load.

The places of the lags differ in the period of the crashes, so that they do not all displace the same kind of run.
"""


class Circumstances(NamedTuple):
    load: tuple[float, float] = LIGHT
    has_crashes: bool = True
    """Some runs have none, so that a program which cannot survive one is still searched."""
    links: Links = Links.USUAL
    forming_kinds: tuple[str, ...] = ()
    """One of these hits a node from its first instant."""
    dense_share: float = 0
    """So many episodes have dense faults instead of a chain."""
    has_lags: bool = False
    """Whether some episodes are the shortest lags. Longer ones take whole runs."""
    theme: Theme = Theme.BALLOTS
    late_client_share: float = 0
    """Of the requests and replies of a service's clients."""
    has_resets: bool = False
    """Whether connections are reset at the stops."""
    holds_threads: bool = False

    @property
    def is_dense(self) -> bool:
        return self.load == DENSE

    @property
    def leaves_room_to_close(self) -> bool:
        """The other runs have little time or load left after their episodes."""
        return self.theme == Theme.BALLOTS and not self.is_dense

    @property
    def warms_up(self) -> bool:
        """Whether the load waits for a first decision. An idle one could lose its only values to the first election."""
        return self.load == IDLE

    @property
    def offers_again(self) -> bool:
        """Whether a refused value goes to the other nodes. `validity` can check a single refusal only if it does not."""
        return self.links not in (Links.LOSSLESS, Links.LATE)

    def applied_to(self, program: Program) -> Program:
        """The program with the narrower fault model that the episodes of this run keep to."""
        model = program.model
        if not self.has_crashes:
            model = replace(model, kinds=model.kinds - {"kill", "power"})
        if self.links == Links.LOSSLESS:
            model = replace(model, in_flight=(HELD,), kinds=model.kinds - {"reset"})
        if self.is_dense:  # each lost message would hold up the whole backlog for a timeout
            model = replace(model, kinds=model.kinds - {"drop"})
        if program.has_threads_only:
            model = replace(model, kinds=model.kinds - {"pause", "stutter"}, in_flight=())
        return program._replace(model=model)

    @property
    def name(self) -> str:
        """It is the ``scenario`` of the faults outside episodes."""
        if self.links == Links.LATE:
            return str(self.links.value)
        return DENSE_LOAD if self.is_dense else "steps"


def circumstances_of(program: Program, seed: int, *, is_first: bool = False) -> Circumstances:
    """The first run of a campaign has the usual ones, in which most mistakes show."""
    if is_first and program.can_take_agents_away:
        return Circumstances()

    def in_turn[T](choices: Sequence[T]) -> T:
        return choices[seed % len(choices)]

    turns = _turns_of(program)
    links = in_turn(_LINKS)
    links = links if _is_possible(links, program) else Links.USUAL
    load = in_turn(turns.loads)
    if links == Links.LOSSY and load == DENSE:
        links = Links.USUAL
    elif links == Links.LOSSY:  # a backlog would only cost time
        load = NOISY
    usual = Circumstances(
        load=load if load != DENSE or can_be_dense(program) else LIGHT,
        has_crashes=in_turn(turns.crashes) or program.scale.pace.removal == "kill",
        links=links,
        forming_kinds=forming_kinds(program) if in_turn(_FORMING) else (),
        late_client_share=in_turn(_LATE_CLIENT_SHARES),
        has_resets=in_turn(_LINKS) == Links.LOSSY,
        holds_threads=not program.printed.single_decree,
    )
    if program.model.is_one_program and _is_turn_of_late_senders(program, seed):
        usual = usual._replace(load=DENSE if usual.is_dense else NOISY, links=Links.LATE)
    if not program.can_take_agents_away:
        return usual._replace(dense_share=1)
    share = in_turn(turns.dense_shares) if usual.has_crashes else 0
    if share > 0.5 and can_be_dense(program):
        usual = usual._replace(load=_UNDER_DENSE_FAULTS.get(usual.load, usual.load))
    return usual._replace(dense_share=share)


def has_many_families(program: Program) -> bool:
    """Whether its search depends on chains that aim crashes at votes. A service's depends on its clients' faults."""
    printed = program.printed
    has_log = printed.votes and not printed.single_decree and not program.has_clients
    return has_log and program.can_take_agents_away and can_restart(program.model)


def _turns_of(program: Program) -> Turns:
    return SERVICE_TURNS if program.has_clients else LOG_TURNS


def _is_turn_of_late_senders(program: Program, seed: int) -> bool:
    earlier, so_far = (runs * _late_runs(program) // LATE_PERIOD for runs in (seed, seed + 1))
    return so_far > earlier


def with_theme(usual: Circumstances, program: Program, seed: int, progress: Progress) -> Circumstances:
    """Keeps a learner away for long. That needs a load that the harness sets, and others that go on."""
    theme = _THEMES.get(seed % THEME_PERIOD)
    if not progress.runs or usual.is_dense:
        return usual
    if theme == Theme.LONG_OUTAGE and _may_be_absent_for_long(program):
        return Circumstances(NOISY, theme=theme)
    if not can_be_dense(program) or not program.scale.pace.takeover_ns or program.model.is_one_program:
        return usual
    if theme == Theme.IDLE_ABSENCE and theme.value not in progress.played:
        return Circumstances(IDLE, theme=theme)
    lags = lags_to_try(progress) if program.printed.skips_instances else []
    if LAGS[0] in lags:
        return usual._replace(has_lags=program.has_clients or _is_turn_of_lags(progress))
    share = min(_turns_of(program).dense_shares)
    return Circumstances(BRISK, dense_share=share, theme=theme) if theme == Theme.LAGS and lags else usual


def _is_turn_of_lags(progress: Progress) -> bool:
    """A lag costs as much as several chains, and a run that begins with one may have time for little else."""
    lags = progress.played.get(lag_name(LAGS[0]), 0)
    return lags < FIRST_LAGS or EPISODES_PER_LAG * lags < sum(progress.played.values())


def lag_name(instances: int) -> str:
    return f"a learner lags by {instances} instances"


def lags_to_try(progress: Progress) -> list[int]:
    """The shortest lag after which a learner has skipped instances. Until there is one, two that were not tried yet."""
    skipped = [lag for lag in LAGS if progress.situations.get(skips_after(lag))]
    return skipped[:1] or [lag for lag in LAGS if lag_name(lag) not in progress.played][:2]


def _late_runs(program: Program) -> int:
    """In each period. The less the episodes can do, the more is left to chance."""
    if not program.can_take_agents_away:
        return LATE_PERIOD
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


def strength_after(progress: Progress) -> float:
    """Each run in which few values were learned weakens the load and the lasting faults of the later ones."""
    return max(LEAST_STRENGTH, WEAKENING ** progress.situations.get(HINDERED, 0))


def load_of(
    circumstances: Circumstances, scale: TimeScale, seed: int, progress: Progress, max_rate: float = math.inf
) -> Load:
    """A program that decides one value at a time keeps up with each load but the dense one, which is brief."""
    share = max(LEAST_LOAD, strength_after(progress))
    rate = min(max_rate, scale.rate(share * choice(stream(f"{seed}/rate"), circumstances.load)))
    on_links_ns = 0 if circumstances.is_dense else scale.flight_ns
    if value_ns := scale.pace.latency_ns + on_links_ns:
        rate = min(rate, round(SECOND / value_ns, 4))
    duration_ns = scale.duration_ns if seed else scale.first_run_ns
    if circumstances.theme == Theme.IDLE_ABSENCE:
        return Load(rate, 0, scale.duration_ns + IDLE_ABSENCE_NS)
    if circumstances.theme == Theme.LONG_OUTAGE:
        return Load(rate, 0, duration_ns)
    if circumstances.theme == Theme.LAGS:
        return Load(rate, 0, scale.duration_ns + int(2 * max(LAGS) / rate * SECOND))
    if not circumstances.is_dense:
        is_long = progress.runs > 0 and circumstances.links != Links.LATE
        return Load(rate, 0, LONG_RUN_FACTOR * scale.duration_ns if is_long else duration_ns)
    values = int(share * DENSE_VALUES)
    dense_ns = scale.pace.start_ns + int(values / rate * SECOND) + scale.patience_ns // 2
    return Load(rate, values, min(duration_ns, dense_ns))
