"""Acknowledged: the log holds each write that a client was told has succeeded.

A read shows a lost write only until the key is written again, and some clients cannot read at all.

A write that no learner has printed may be in an instance that none has printed. But an instance can only hold writes
that were in flight at the same time, since each is decided after it is sent and before it is acknowledged.

Rules
-----
* acknowledged/not-learned: if a client's write returns, some learner prints its value.
"""

import math
from collections.abc import Sequence
from functools import cached_property
from itertools import pairwise
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.case import Case, conclude
from harness.checkers.coverage import nothing_checked
from harness.checkers.recording import Recording
from harness.programs.checks.facts import note
from harness.programs.consensus.checkers.crashed_agents import ALIVE_NOTE, crash_times
from harness.programs.consensus.checkers.printed_record import quoted, record_of
from harness.programs.consensus.system import ACKNOWLEDGED, GAPS
from harness.record.excuses import UNPRINTED_WRITE, Excuse
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.text.times import instant

NAME = ACKNOWLEDGED
ABOUT = "Each acknowledged write is learned."
RULE = "acknowledged/not-learned"
_HOW_TO_WAIVE = (
    f'If the client does not wait for the commit, or the learners leave out values, add "{NAME}" to `waived`'
)


class Write(NamedTuple):
    value: str
    sent_ns: int
    acknowledged_ns: int


class Hole(NamedTuple):
    """Instances that no learner has printed."""

    decided_by_ns: int
    instances: float
    """Infinite if the lines do not show how many."""


def check(case: Case) -> CheckResult:
    record = record_of(case)
    if NAME in record.declared.waived:
        return nothing_checked(NAME, ABOUT, "writes", "the system file waives it")
    if not record.requests:
        return nothing_checked(NAME, ABOUT, "writes", "the learners do not print the values that the clients write")
    writes = _Writes(case)
    coverage = Coverage(writes.learned, writes.learned + len(writes.missing), "writes", why="none was acknowledged")
    if writes.lost and writes.are_overdue:
        return conclude(NAME, ABOUT, case, ("history",), [_violation(case, writes.lost)], "", None, coverage)
    doubtful = writes.lost or [write for write in writes.missing if not writes.may_have_lost_line(write)]
    if doubtful:
        why = f"{_in_words(doubtful)}; {writes.why_uncertain}. {_HOW_TO_WAIVE}"
        return CheckResult(NAME, Verdict.INCONCLUSIVE, why, about=ABOUT)
    summary = "each acknowledged write was learned"
    excused = []
    if writes.missing:
        summary += ", or may be in an instance that nobody has printed"
        excused.append(Excuse(UNPRINTED_WRITE, _in_words(writes.missing), count=len(writes.missing)))
    return conclude(NAME, ABOUT, case, ("history",), [], summary, None, coverage, excused)


def awaits_writes(case: Case) -> bool:
    """Whether the run should go on, because a write is lost unless a learner still prints it."""
    if NAME in record_of(case).declared.waived:
        return False
    writes = _Writes(case)
    return bool(writes.lost) and not writes.are_overdue


class _Writes:
    def __init__(self, case: Case) -> None:
        self._case = case
        self._record = record = record_of(case)
        self._healed_ns = (case.healed_ns or case.ended_ns) - case.started_ns
        learned = [request for request in record.requests if request.learned_ns is not None]
        self.learned = sum(request.acknowledged_ns is not None for request in learned)
        self._last_learned_ns = max((request.time_ns for request in learned), default=-1)
        """When the last write that was learned was sent."""
        unlearned = (request for request in record.requests if request.learned_ns is None)
        writes = (Write(one.value, one.time_ns, one.acknowledged_ns) for one in unlearned if one.acknowledged_ns)
        self.missing = sorted(filter(self._is_due, writes), key=lambda write: write.acknowledged_ns)
        """The acknowledged writes that no learner has printed, in the order of their acknowledgements."""

    def _is_due(self, write: Write) -> bool:
        """The end of the run may have come between a reply and its line."""
        ended_ns = self._case.ended_ns - self._case.started_ns
        has_had_time = write.acknowledged_ns + self._case.plan.timing.operation_timeout_ns < ended_ns
        return has_had_time or write.acknowledged_ns <= max(self._healed_ns, self._last_learned_ns)

    @cached_property
    def lost(self) -> list[Write]:
        """Those for which the unprinted instances have no room. The log must have gone on, or this is only a stall."""
        overtaken = [one for one in self.missing if max(self._healed_ns, one.acknowledged_ns) < self._last_learned_ns]
        if not overtaken:
            return []
        record = self._record
        if record.declared.accepted and record.has_numbered_instances:
            unprinted = (vote for vote in record.steps("accepted") if vote.instance not in record.values.first)
            voted = {item for vote in unprinted for item in record.items_of(vote.value)}
            return [write for write in overtaken if write.value not in voted]
        return without_room(overtaken, self._holes())

    @property
    def are_overdue(self) -> bool:
        seen = self._case.notes(ALIVE_NOTE)
        due_ns = max(self._healed_ns, self.lost[0].acknowledged_ns) + self._case.plan.settle_ns
        return bool(seen) and seen[-1].time_ns - self._case.started_ns >= due_ns

    @property
    def why_uncertain(self) -> str:
        if self.lost or self.missing[-1].acknowledged_ns >= self._last_learned_ns:
            return "the run ended before that was certain"
        return "it may be in an instance that nobody has printed, so let the learners print each, and declare `no_op`"

    def may_have_lost_line(self, write: Write) -> bool:
        """A learner that stays up prints each value, unless it skips instances."""
        declared = self._record.declared
        if GAPS in declared.waived and write.acknowledged_ns < self._last_learned_ns:
            return True
        crashes = [crash_ns >= write.sent_ns for crash_ns in self._last_crash_ns]
        return any(crashes) if declared.skips_instances else all(crashes)

    @cached_property
    def _last_crash_ns(self) -> list[float]:
        """One for each learner's node. One that is down for good has missed every later line too."""
        alive = note(self._case, ALIVE_NOTE)
        nodes = set(self._record.learners.values())
        return [max(crash_times(self._case, node, ()), default=-1) if node in alive else math.inf for node in nodes]

    def _holes(self) -> list[Hole]:
        record = self._record
        firsts = record.values.first
        holes = []
        if record.has_numbered_instances and all(instance.isdecimal() for instance in firsts):
            learned_ns = {int(instance): first.evidence.time_ns for instance, first in firsts.items()}
            gaps = ((before, after) for before, after in pairwise(sorted(learned_ns)) if after > before + 1)
            holes = [Hole(learned_ns[after], after - before - 1) for before, after in gaps]
            if min(learned_ns, default=0) <= 1:
                return holes
        # No gap in the numbers would show that a crash has cost a line.
        previous: dict[str, int] = {}
        for step in record.decisions:
            if step.line.incarnation > previous.get(step.agent, 1):
                holes.append(Hole(step.time_ns, math.inf))
            previous[step.agent] = step.line.incarnation
        return holes


def without_room(writes: Sequence[Write], holes: Sequence[Hole]) -> list[Write]:
    """The writes that are left when the holes are filled as tightly as possible.

    ``writes`` are in the order of their acknowledgements. If any are left, no filling has room for all.
    """
    free = sorted(holes)
    filled_ns = -math.inf  # when the last instance that was filled had been decided, at the latest
    left = []
    for write in writes:
        if write.sent_ns <= filled_ns:
            continue
        position = next(
            (at for at, hole in enumerate(free) if hole.instances and write.sent_ns <= hole.decided_by_ns), None
        )
        if position is None:
            left.append(write)
        else:
            free[position] = free[position]._replace(instances=free[position].instances - 1)
            filled_ns = write.acknowledged_ns
    return left


def _in_words(writes: Sequence[Write]) -> str:
    first = writes[0]
    text = f"the write of {quoted(first.value)} was acknowledged at {instant(first.acknowledged_ns)}, "
    text += "but no learner has printed it"
    if others := len(writes) - 1:
        text += f", nor {others:,} more"
    return text


def _violation(case: Case, lost: Sequence[Write]) -> Violation:
    first = lost[0]
    violation = Recording(case).violation(f"{_in_words(lost)}. {_HOW_TO_WAIVE}", rule=RULE, anomaly="Lost write")
    return replace(violation, time_ns=case.started_ns + first.acknowledged_ns, values=(first.value,))
