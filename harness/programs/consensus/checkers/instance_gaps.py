"""Finds the instances that no learner has printed, although later ones were learned.

A correct program may leave out numbers: it may not print its no-ops, number a batch by one of its entries, or give each
proposer a range. So a gap is blamed only if nothing in the run explains it, and the program has shown that its numbers
have no gaps without a fault. The time after the faults serves as that control.
"""

import math
import re
from collections import defaultdict
from functools import cached_property
from itertools import pairwise
from typing import NamedTuple

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.consensus.checkers.crashed_agents import crash_times
from harness.programs.consensus.checkers.printed_record import Step, record_of
from harness.text.times import instant
from nemesis.targets import majority_size

CONTROL_INSTANCES = 8
"""So many instances must have followed their predecessor while no fault was active."""
LAST_FIRST_NUMBER = 1
"""A log begins at 0 or 1. A program that first prints a higher number may have left out an entry."""
_NUMBER = re.compile(r"-?[0-9]{1,18}")


class Gap(NamedTuple):
    """The numbers between two instances that were learned."""

    before: int
    after: int
    successor: Step
    """The first line of the instance ``after``."""

    @property
    def in_words(self) -> str:
        first, last = self.before + 1, self.after - 1
        missing = f"instance {first}" if first == last else f"instances {first} to {last}"
        later = f"{self.successor.agent} learned instance {self.after} at {instant(self.successor.time_ns)}"
        return f"no learner learned {missing}, although {later}"


class Gaps:
    """``recovered_ns``: when the first value that was submitted after the faults was learned, or else their end."""

    def __init__(self, case: Case, recovered_ns: int, seen_ns: int) -> None:
        self._case = case
        self._record = record = record_of(case)
        firsts = {instance: first.evidence for instance, first in record.values.first.items()}
        is_numbered = record.has_group("learned", "instance") and all(map(_is_number, firsts))
        self._firsts = {int(instance): step for instance, step in firsts.items()} if is_numbered else {}
        self._numbers = sorted(self._firsts)
        self._recovered_ns = recovered_ns
        self._last_due = max((n for n in self._numbers if self._firsts[n].time_ns <= recovered_ns), default=-math.inf)
        self._settled_ns = seen_ns - case.plan.timing.operation_timeout_ns
        """An instance below one that was learned after this may still be under way."""

    @cached_property
    def unexplained(self) -> list[Gap]:
        """In the order of their numbers, without those that may still be under way."""
        pairs = pairwise(self._numbers)
        gaps = (Gap(before, after, self._firsts[after]) for before, after in pairs if after > before + 1)
        old = (gap for gap in gaps if gap.after <= self._last_due or gap.successor.time_ns <= self._settled_ns)
        return [gap for gap in old if not self._is_in_batch(gap) and not self._holds_nothing_new(gap)]

    @cached_property
    def suspects(self) -> list[Gap]:
        """Those that the faults have left, in a program that has not skipped a number by itself."""
        if any(self._is_without_fault(gap.before, gap.after) for gap in self.unexplained):
            return []
        return [gap for gap in self.unexplained if self._is_undecided(gap) or self._would_be_printed(gap)]

    @property
    def has_control(self) -> bool:
        neighbours = (number for number in self._numbers if number + 1 in self._firsts)
        return sum(self._is_without_fault(number, number + 1) for number in neighbours) >= CONTROL_INSTANCES

    @property
    def last_filled_ns(self) -> int:
        due = (step.time_ns for number, step in self._firsts.items() if number <= self._last_due)
        return max([self._recovered_ns, *due])

    def _is_without_fault(self, before: int, after: int) -> bool:
        return before >= self._last_due or self._firsts[after].time_ns < self._undisturbed_ns

    @cached_property
    def _undisturbed_ns(self) -> float:
        """What was under way by then had the time to finish before the first fault."""
        first_fault_ns = min((fault.start_ns for fault in Recording(self._case).faults), default=math.inf)
        return first_fault_ns - self._case.plan.timing.operation_timeout_ns

    # -- batches that take one number for each of their values

    def _is_in_batch(self, gap: Gap) -> bool:
        size = gap.after - gap.before
        is_first = self._batches.get(gap.before) == size and self._leave_room(step=1)
        return is_first or (self._batches.get(gap.after) == size and self._leave_room(step=-1))

    @cached_property
    def _batches(self) -> dict[int, int]:
        """Instance -> the number of its values, if there are several."""
        sizes = {number: len(self._record.items_of(step.value)) for number, step in self._firsts.items()}
        return {number: size for number, size in sizes.items() if size > 1}

    def _leave_room(self, step: int) -> bool:
        return all(number + step not in self._firsts for number in self._batches)

    # -- what the votes show

    @cached_property
    def _chosen(self) -> dict[int, set[str]]:
        """Instance -> the values that a quorum has voted for. An instance with fewer votes has an empty set."""
        record = self._record
        votes = [vote for vote in record.steps("accepted") if _is_number(vote.instance)]
        acceptors = record.declared.acceptors or len(record.agents_like(votes))
        quorum = record.declared.vote_quorum or majority_size(acceptors)
        voters: dict[tuple[int, str, str], set[str]] = defaultdict(set)
        for vote in votes:
            voters[int(vote.instance), vote.ballot, vote.value].add(vote.agent)
        chosen: dict[int, set[str]] = {number: set() for number, _, _ in voters}
        for (number, _, value), agents in voters.items():
            if len(agents) >= quorum:
                chosen[number].add(value)
        return chosen

    def _voted_in(self, gap: Gap) -> list[set[str]]:
        numbers = range(gap.before + 1, gap.after)
        if len(numbers) > len(self._chosen):
            return [values for number, values in self._chosen.items() if number in numbers]
        return [self._chosen[number] for number in numbers if number in self._chosen]

    def _holds_nothing_new(self, gap: Gap) -> bool:
        """Whether each instance has chosen a no-op, the program's own entry, or a value that was learned elsewhere."""
        chosen = self._voted_in(gap)
        if len(chosen) < gap.after - gap.before - 1 or not all(chosen):
            return False
        items = (item for values in chosen for value in values for item in self._record.items_of(value))
        return self._awaited.isdisjoint(items)

    @cached_property
    def _awaited(self) -> set[str]:
        return {request.value for request in self._record.requests if request.learned_ns is None}

    def _is_undecided(self, gap: Gap) -> bool:
        """Whether acceptors have voted there, but no quorum of them."""
        return not all(self._voted_in(gap))

    # -- what the learners show

    def _would_be_printed(self, gap: Gap) -> bool:
        """A crash may cost a learner a line, and a snapshot may then hide that instance from the others."""
        if self._numbers[0] > LAST_FIRST_NUMBER and not self._voted_in(gap):
            return False
        spans = self._spans.items()
        witnesses = {agent for (agent, _), (lowest, highest) in spans if lowest <= gap.before and highest >= gap.after}
        if not self._record.declared.skips_instances:
            return bool(witnesses)
        nodes = set(self._record.learners.values())
        return bool(witnesses) and not any(self._has_crashed_at(gap, node) for node in nodes)

    def _has_crashed_at(self, gap: Gap, node: str) -> bool:
        """Whether it crashed after the gap had opened, and before it printed an instance beyond it."""
        opened_ns = min(self._firsts[gap.before].time_ns, gap.successor.time_ns)
        beyond = (step for step in self._record.decisions if step.line.node == node and int(step.instance) >= gap.after)
        passed_ns = next((step.time_ns for step in beyond), math.inf)
        return any(opened_ns <= crash_ns <= passed_ns for crash_ns in crash_times(self._case, node, ()))

    @cached_property
    def _spans(self) -> dict[tuple[str, int], tuple[int, int]]:
        """(Learner, incarnation) -> the lowest and the highest number that it has printed."""
        numbers = defaultdict(list)
        for step in self._record.decisions:
            numbers[step.agent, step.line.incarnation].append(int(step.instance))
        return {key: (min(own), max(own)) for key, own in numbers.items()}


def _is_number(instance: str) -> bool:
    return _NUMBER.fullmatch(instance) is not None
