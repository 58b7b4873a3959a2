"""Which episodes the campaign of a user's Paxos has played, and which states they have reached.

``search.json`` stores this, so ``--continue`` goes on from there.
"""

import zlib
from collections import Counter
from collections.abc import Mapping, Sequence

import msgspec
from msgspec.structs import replace

from nemesis.faults import Fault
from nemesis.faults.fault import CLOSING, UNTIL_THE_END

BEFORE_ENDING = ", and "
"""In an episode's scenario, this separates the name of its chain from its random ending."""
DENSE_FAULTS = "dense faults"
OPERATOR_STEP = "operator step"
WAIT_FOR_LEARNERS = "waiting for the learners"
MINORITY_DOWN = "a minority stays down"
INTERLUDES = (OPERATOR_STEP, WAIT_FOR_LEARNERS, MINORITY_DOWN)
"""The scenarios of the steps between two episodes. A plan numbers them as episodes too."""
MAX_DRY_RUNS = 2
"""A search whose runs reach nothing new gets up to three times less of the campaign."""
EPISODES_PER_STORM = 3
"""In time, while both reach something new. The episodes have crashes and torn writes too."""
FADING = 0.7
"""Each run multiplies the weight of the earlier ones by this, because a family's first episodes always find new states."""
FORGOTTEN_BELOW = 0.05
MAX_STATES = 50_000
"""Beyond this, no state counts as new, and the families keep their usual shares."""
MAX_CHAINS = 10_000
LAGS = (32, 128, 512)
"""The lengths of the lags that a search tries, in instances."""
HINDERED = "runs in which few values were learned"
FLOODED = "runs that a flood of messages has ended"
"""The names of two counts in ``Progress.situations``, which are present only if they are above 0."""
KILL_FOR_GOOD = "kill for good"


def name_of(fault: Fault) -> str:
    """Its name among the faults that a model assumes."""
    return KILL_FOR_GOOD if fault.kind == "kill" and fault.duration_ns == UNTIL_THE_END else fault.kind


def skips_after(lag: int) -> str:
    """The name of a count in ``Progress.situations``, which is present only if it is above 0."""
    return f"skips after a lag of about {lag} instances"


def without_ending(scenario: str) -> str:
    return scenario.partition(BEFORE_ENDING)[0]


class Yield(msgspec.Struct, array_like=True):
    """Both fade."""

    episodes: float = 0
    new_states: float = 0


class Effort(msgspec.Struct):
    """What one of a service's two searches has cost and yielded."""

    runs: int = 0
    calls: float = 0
    """Its system calls, which stand for its time. Those of runs without a yield count several times."""
    dry_runs: int = 0
    """How many of its latest runs have reached nothing new."""

    def add(self, calls: int, *, has_yield: bool) -> None:
        self.runs += 1
        self.dry_runs = 0 if has_yield else min(self.dry_runs + 1, MAX_DRY_RUNS)
        self.calls += calls * (1 + self.dry_runs)


class ThisCampaign(msgspec.Struct):
    """What a continued campaign does not inherit, because the program may have changed."""

    starts_short: bool = False
    """Whether it is long enough for its first runs to be shortened."""
    closings: int = 0
    """How many runs had closing episodes."""
    owed: tuple[str, ...] | None = None
    """The assumed faults that have not taken effect. None before the first run."""
    has_tcp: bool = False
    avoided: dict[str, int] = {}
    """A feature that seems to trigger a finding -> the value of ``Progress.runs`` from which on it is used again."""


class Progress(msgspec.Struct):
    """What the next run is planned from."""

    runs: int = 0
    played: dict[str, int] = {}
    """The name of a chain -> its episodes."""
    yields: dict[str, Yield] = {}
    """The same for the latest runs, with the new states that they have reached."""
    situations: dict[str, int] = {}
    """The counts of a PASS."""
    episodes: Effort = msgspec.field(default_factory=Effort)
    storms: Effort = msgspec.field(default_factory=Effort)
    campaign: ThisCampaign = msgspec.field(default_factory=ThisCampaign)

    @property
    def is_turn_of_storms(self) -> bool:
        return EPISODES_PER_STORM * self.storms.calls < self.episodes.calls


class Explored(msgspec.Struct):
    progress: Progress = msgspec.field(default_factory=Progress)
    states: set[int] = set()
    """The checksum of each; see ``harness/programs/consensus/strategy/states.py``."""

    def add(
        self, faults: Sequence[Fault], states: Mapping[str, int], situations: Mapping[str, int], calls: int = 0
    ) -> None:
        """``states``: each that the run has reached -> the episode in which it first did, or 0."""
        progress = self.progress
        in_chains = (fault for fault in faults if fault.episode and fault.scenario not in INTERLUDES)
        names = {one.episode: without_ending(one.scenario) for one in in_chains if not one.scenario.startswith(CLOSING)}
        progress.campaign.closings += any(fault.scenario.startswith(CLOSING) for fault in faults)
        played = Counter(progress.played) + Counter(names.values())
        new_states = Counter(episode for state, episode in states.items() if self._add_state(state))
        progress.runs += 1
        progress.episodes.add(calls, has_yield=bool(new_states) or not states)
        progress.played = dict(played.most_common(MAX_CHAINS))
        progress.situations = {
            name: progress.situations.get(name, 0) + situations.get(name, 0)
            for name in sorted({*progress.situations, *situations})
        }
        progress.yields = {
            name: Yield(FADING * one.episodes, FADING * one.new_states)
            for name, one in progress.yields.items()
            if one.episodes > FORGOTTEN_BELOW
        }
        for episode, name in names.items():
            earlier = progress.yields.get(name, Yield())
            progress.yields[name] = replace(
                earlier, episodes=earlier.episodes + 1, new_states=earlier.new_states + new_states[episode]
            )

    def _add_state(self, state: str) -> bool:
        checksum = zlib.crc32(state.encode())
        is_new = checksum not in self.states and len(self.states) < MAX_STATES
        if is_new:
            self.states.add(checksum)
        return is_new
