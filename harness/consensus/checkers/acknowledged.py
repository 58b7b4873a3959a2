"""Acknowledged: the log holds each write that a client was told has succeeded.

A read shows a lost write only until the key is written again, and some clients cannot read at all.

Rules
-----
* acknowledged/not-learned: if a client's write returns before the last fault has ended, some learner prints its value.
"""

from collections.abc import Iterator
from itertools import pairwise

from msgspec.structs import replace

from harness.checkers.case import Case, conclude
from harness.checkers.recording import Recording
from harness.consensus.checkers.crashed_agents import ALIVE_NOTE
from harness.consensus.checkers.printed_record import ConsensusRecord, Request, quoted, record_of
from harness.consensus.system import ACKNOWLEDGED
from harness.record.results import CheckResult, Coverage, Violation
from harness.text.times import instant

NAME = ACKNOWLEDGED
ABOUT = "Each acknowledged write is learned."
RULE = "acknowledged/not-learned"


def check(case: Case) -> CheckResult:
    record = record_of(case)
    due = _due_writes(case)
    learned = sum(write.learned_ns is not None for write in due)
    lost = unlearned_writes(case)
    violations = [_violation(case, lost)] if lost and is_overdue(case) else []
    coverage = Coverage(learned, len(due), "writes", why=_why_unchecked(record), optional=True)
    return conclude(NAME, ABOUT, case, ("history",), violations, "each acknowledged write was learned", None, coverage)


def unlearned_writes(case: Case) -> list[Request]:
    """Those that no unprinted instance can hold. The log must have gone on since, or this would only be a stall."""
    record = record_of(case)
    healed_ns = _healed_ns(case)
    if not any(request.learned_ns is not None and request.time_ns > healed_ns for request in record.requests):
        return []
    missing = [write for write in _due_writes(case) if write.learned_ns is None]
    if not missing:
        return []
    if record.declared.accepted and record.has_numbered_instances:
        unprinted = (vote for vote in record.steps("accepted") if vote.instance not in record.values.first)
        voted = {item for vote in unprinted for item in record.items_of(vote.value)}
        return [write for write in missing if write.value not in voted]
    unprinted_until_ns = max(_unprinted_until_ns(case, record), default=-1)
    return [write for write in missing if write.time_ns > unprinted_until_ns]


def is_overdue(case: Case) -> bool:
    seen = case.notes(ALIVE_NOTE)
    return bool(seen) and seen[-1].time_ns - case.started_ns >= _healed_ns(case) + case.plan.settle_ns


def _healed_ns(case: Case) -> int:
    return (case.healed_ns or case.ended_ns) - case.started_ns


def _due_writes(case: Case) -> list[Request]:
    record = record_of(case)
    if NAME in record.declared.waived:
        return []
    healed_ns = _healed_ns(case)
    return [one for one in record.requests if one.acknowledged_ns is not None and one.acknowledged_ns <= healed_ns]


def _unprinted_until_ns(case: Case, record: ConsensusRecord) -> Iterator[int]:
    """A value that was sent before one of these times may be in an instance that no learner has printed."""
    firsts = record.values.first
    if record.has_numbered_instances and all(instance.isdecimal() for instance in firsts):
        learned_ns = {int(instance): first.evidence.time_ns for instance, first in firsts.items()}
        yield from (learned_ns[after] for before, after in pairwise(sorted(learned_ns)) if after > before + 1)
        first_number = min(learned_ns, default=0)
        if first_number <= 1:
            return
    # No gap in the numbers would show that a crash has cost a line.
    previous: dict[str, int] = {}
    for step in record.decisions:
        if step.line.incarnation > previous.get(step.agent, 1):
            yield step.time_ns
        previous[step.agent] = step.line.incarnation


def _why_unchecked(record: ConsensusRecord) -> str:
    if NAME in record.declared.waived:
        return "the system file waives it"
    if not record.requests:
        return "the learners do not print the values that the clients write"
    return "no write of a plain value was acknowledged, or it may be in an instance that nobody has printed"


def _violation(case: Case, lost: list[Request]) -> Violation:
    first = lost[0]
    assert first.acknowledged_ns is not None
    text = f"the write of {quoted(first.value)} was acknowledged at {instant(first.acknowledged_ns)}, "
    text += "but no learner has printed it"
    if others := len(lost) - 1:
        text += f", nor {others:,} more"
    text += ". If the client does not wait for the commit, or the learners leave out values, "
    text += f'add "{NAME}" to `waived`'
    violation = Recording(case).violation(text, rule=RULE, anomaly="Lost write")
    return replace(violation, time_ns=case.started_ns + first.acknowledged_ns, values=(first.value,))
