"""Validity: only submitted values are learned.

Rules
-----
* validity/not-submitted: a learned value, or each of its `items`, was submitted earlier and not refused, unless it is
  a `no_op`.
"""

import math
from itertools import islice

from msgspec.structs import replace

from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of, nothing_checked
from harness.checkers.properties import Demand, checked_by, not_applicable, waived
from harness.checkers.recording import Recording
from harness.programs.checks.demands import MODEL_CHECKS
from harness.programs.checks.facts import final_reads_end_ns
from harness.programs.consensus.checkers.client_values import is_plain_write, is_value, values_in
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step, quoted, record_of
from harness.programs.consensus.checkers.submission_times import Submissions
from harness.programs.consensus.checkers.unmatched_patterns import no_match
from harness.programs.consensus.system import VALIDITY
from harness.record.excuses import STEP_IN_DOUBT, Excuse
from harness.record.results import CheckResult, Verdict, Violation
from harness.text.times import instant
from harness.workloads.register import PADDING

NAME: str = VALIDITY
ABOUT = "Only submitted values are learned."
RULE = "validity/not-submitted"
_OWN_VALUES = "the program makes its own values; to check them and to measure latency, set `submitted`"


def demand(case: Case) -> Demand:
    record = record_of(case)
    declared = record.declared
    if NAME in declared.waived:
        return waived(NAME)
    if not declared.has_load and not declared.submitted:
        return not_applicable(_OWN_VALUES, NAME)
    if declared.has_clients and not any(map(is_plain_write, case.calls)) and not record.client_requests:
        return not_applicable("the workload sends no values of its own", NAME)
    if declared.has_clients and not record.requests:  # the reads show that only written values have taken effect
        return Demand((NAME,), stand_ins=MODEL_CHECKS)
    return checked_by(NAME)


def check(case: Case) -> CheckResult:
    record = record_of(case)
    if (exemption := demand(case)).why:
        return nothing_checked(NAME, ABOUT, "values", exemption.why)
    if record.decisions and not record.requests and not record.declared.has_load:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, no_match(record, "submitted"), about=ABOUT)
    if record.declared.has_clients and not record.requests:
        return _without_values(record)
    decisions = _recorded_decisions(case)
    claimed = {value: _claimed(record, value) for value in {step.value for step in decisions}}
    learned = [(item, step) for step in decisions for item in claimed[step.value]]
    submissions = Submissions(case)
    early = [(item, step) for item, step in learned if not submissions.is_recorded_before(item, step)]
    invented = [(item, step) for item, step in early if not submissions.why_may_precede(item, step)]
    certain = ((item, step) for item, step in invented if _is_certain(record, item, step))
    violations = [_violation(case, item, step, submissions) for item, step in islice(certain, 1)]
    if not violations and (doubt := _doubt(record, invented)):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, doubt, about=ABOUT)
    excused = [_excuse(early, submissions)] if early and not violations else []
    coverage = all_of(len(dict(learned)), "learned values")
    return conclude(NAME, ABOUT, case, (), violations, "each learned value was submitted", None, coverage, excused)


def _without_values(record: ConsensusRecord) -> CheckResult:
    """No entry shows a value that a client has sent."""
    if record.has_workload and not record.declared.items:
        return nothing_checked(NAME, ABOUT, "values", "the learners do not print the values that the clients write")
    stored = next((request for request in record.client_requests if request.acknowledged_ns is not None), None)
    if stored is None or not record.decisions:
        return nothing_checked(NAME, ABOUT, "values", "no value that a client has sent was learned")
    why = (
        f"the learners print none of the values that the clients write, such as {quoted(stored.value)}; "
        f'let them print those, or add "{NAME}" to `waived`'
    )
    return CheckResult(NAME, Verdict.INCONCLUSIVE, why, about=ABOUT)


def _is_certain(record: ConsensusRecord, item: str, step: Step) -> bool:
    """Whether the item is a value, and not another word of a client's entry that happens to look like one."""
    if not record.declared.has_clients or record.declared.items:
        return True
    if step.value.rstrip(PADDING) == item.rstrip(PADDING):
        return True
    return _was_refused(record, item, step) and record.has_one_value_in_each_entry


def _was_refused(record: ConsensusRecord, item: str, step: Step) -> bool:
    request = record.client_request_of[item]
    return request.is_refused and request.time_ns <= step.time_ns


def _doubt(record: ConsensusRecord, words: list[tuple[str, Step]]) -> str:
    """A word that precedes its submission cannot be that value. One that follows a refusal may be."""
    for item, step in words:
        if _was_refused(record, item, step):
            return (
                f"{step.agent} learned {quoted(step.value)}, and the write of {quoted(item)} was refused; if that "
                "word is the value, this is a bug. Set `items` to a pattern that finds only the values"
            )
    return ""


def _recorded_decisions(case: Case) -> list[Step]:
    """The changes that follow the final reads may be left out of the history."""
    end_ns = final_reads_end_ns(case) - case.started_ns
    return [step for step in record_of(case).decisions if step.time_ns < end_ns]


def _claimed(record: ConsensusRecord, value: str) -> list[str]:
    """The values in an entry that a client must have sent.

    The entries of a workload may also be reads or commands, so only those parts count that are written like its values.
    If the clients only write, an entry without a value counts as a whole.
    """
    items = record.items_of(value)
    if not record.declared.has_clients:
        return items
    parts = record.declared_items(value)
    if not record.has_workload and not items:
        return parts
    written_alike = (item for part in parts if is_value(part) for item in values_in(part))
    return list(dict.fromkeys([*items, *written_alike]))


def _excuse(early: list[tuple[str, Step]], submissions: Submissions) -> Excuse:
    item, step = early[0]
    why = submissions.why_may_precede(item, step) or "it is only a word of the entry; set `items` to find the values"
    text = f"{quoted(item)} was learned before any line had submitted it, but {why}"
    return Excuse(STEP_IN_DOUBT, text, count=len(dict(early)))


def _violation(case: Case, item: str, step: Step, submissions: Submissions) -> Violation:
    where = f" in instance {step.instance}" if step.instance else ""
    if math.isfinite(submitted_ns := submissions.recorded_ns(item)):
        why = f"it was not submitted until {instant(int(submitted_ns))}"
    elif any(request.value == item for request in record_of(case).requests):
        why = "its submission was refused"
    else:
        why = f"nobody submitted it ({_advice(record_of(case), item)})"
    text = f"{step.agent} learned {quoted(item)}{where} at {instant(step.time_ns)}, but {why}"
    violation = Recording(case).violation(text, step.line, rule=RULE, anomaly="Invented value")
    return replace(violation, details={"instance": step.instance})


def _advice(record: ConsensusRecord, item: str) -> str:
    """The system file may only lack a pattern."""
    declared = record.declared
    if any(request.value in item or item in request.value for request in record.requests):
        if declared.items:
            return "it resembles a submitted value, so check that `items` matches whole values"
        return "it resembles a submitted value; if it is a batch or an entry, set `items`"
    if declared.no_op:
        return "if it fills a gap, `no_op` must match all of it"
    return "if it fills a gap, set no_op"
