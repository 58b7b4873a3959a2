"""Which runs a campaign repeats to check exact replay, and when.

The repeat of a real program's run waits until it fits into a small share of the processor time used so far, or until
the search is over. A time limit may prevent it, so the campaign's first run, if it is short, is repeated meanwhile.
"""

from typing import NamedTuple

from harness.campaigns.tally import CampaignState
from harness.campaigns.tasks import Task

ONE_IN = 100
PROGRAMS_ONE_IN = 25
"""Runs of real programs are repeated more often, because they can leak nondeterminism and their campaigns are
shorter."""
SHARE = 0.1
"""The share of the runs' processor time that repeats may take while the search goes on."""
SHORT = 0.5
"""The first run stands in for a waiting one if it has cost less than this share of it."""


class Repeat(NamedTuple):
    task: Task
    digest: str
    cost_s: float
    """The processor time of the original run."""
    rule: str = ""
    """If that run has brought a new finding: its rule."""


class Repeats:
    """The repeats that have not started yet."""

    def __init__(self, state: CampaignState, *, in_memory: bool, repeat_all: bool) -> None:
        self._state = state
        self._in_memory = in_memory
        self._repeat_all = repeat_all
        self._waiting: list[Repeat] = []
        self._first: Repeat | None = None
        """The campaign's first run, as long as no run has been repeated."""
        self._spent_s = 0.0

    def __len__(self) -> int:
        return len(self._waiting)

    def digests(self) -> set[str]:
        return {repeat.digest for repeat in self._waiting}

    def consider(self, repeat: Repeat, *, is_new_finding: bool) -> None:
        """Call this for each run that has a digest, once the campaign has counted it."""
        if self._is_wanted(is_new_finding):
            self._waiting.append(repeat)
        elif self._state.runs == 1:
            self._first = repeat

    def _is_wanted(self, is_new_finding: bool) -> bool:
        if self._repeat_all:
            return True
        if self._in_memory:
            return self._state.runs % ONE_IN == 1
        return is_new_finding or self._state.runs % PROGRAMS_ONE_IN == 0

    def take_due(self, *, is_over: bool) -> Repeat | None:
        """A repeat that should start now. ``is_over``: the search starts no more runs."""
        repeat = next((one for one in self._waiting if self._has_time_for(one, is_over)), None)
        if repeat is not None:
            self._waiting.remove(repeat)
        elif self._first is not None and self._needs_first(self._first, is_over):
            repeat = self._first
        else:
            return None
        self._first = None
        self._spent_s += repeat.cost_s
        return repeat

    def _has_time_for(self, repeat: Repeat, is_over: bool) -> bool:
        if self._repeat_all or self._in_memory:
            return True
        if is_over:
            return repeat.cost_s < self._state.clock.work_left_s()
        return self._spent_s + repeat.cost_s <= SHARE * self._state.processor_s

    def _needs_first(self, first: Repeat, is_over: bool) -> bool:
        if not self._state.clock.has_limit:  # all waiting repeats will get their turn
            return is_over
        return any(first.cost_s < SHORT * repeat.cost_s for repeat in self._waiting)

    def count_as_done(self, digest: str) -> None:
        """Count the waiting repeats with this digest as done, because another replay has already reproduced it."""
        for repeat in [repeat for repeat in self._waiting if repeat.digest == digest]:
            self._waiting.remove(repeat)
            self._state.reruns += 1
            self._first = None
