"""Validity: only submitted values are learned.

Rules
-----
* validity/not-submitted: a learned value, or each of its `items`, was submitted and not refused, unless it is a `no_op`.
"""

from msgspec.structs import replace

from harness.checkers.case import Case, conclude
from harness.checkers.consensus.agreement import no_match
from harness.checkers.consensus.record import Step, quoted, record_of
from harness.checkers.coverage import all_of
from harness.checkers.recording import Recording, seconds
from harness.record.results import CheckResult, Coverage, Verdict, Violation

NAME = "validity"
ABOUT = "Only submitted values are learned."
RULE = "validity/not-submitted"


def check(case: Case) -> CheckResult:
    record = record_of(case)
    if not record.declared.has_load and not record.declared.submitted:
        why = "the program makes its own values; to check them and to measure latency, set `submitted`"
        return CheckResult(NAME, Verdict.PASS, why, about=ABOUT, coverage=Coverage(0, 0, "values", why=why))
    if record.decisions and not record.requests and not record.declared.has_load:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, no_match(record, "submitted"), about=ABOUT)
    submitted = {request.value for request in record.requests if not request.is_refused}
    submitted |= {step.value for step in record.steps("submitted")}
    refused = {request.value for request in record.requests if request.is_refused}
    learned: dict[str, Step] = {}
    for step in record.decisions:
        for item in record.items_of(step.value):
            learned.setdefault(item, step)
    invented = [item for item in learned if item not in submitted]
    violations = [_violation(case, item, learned[item], was_refused=item in refused) for item in invented[:1]]
    coverage = all_of(len(learned), "learned values")
    return conclude(NAME, ABOUT, case, (), violations, "each learned value was submitted", None, coverage)


def _violation(case: Case, item: str, step: Step, *, was_refused: bool) -> Violation:
    where = f" in instance {step.instance}" if step.instance else ""
    why = "its submission was refused" if was_refused else "nobody submitted it (if it fills a gap, set no_op)"
    text = f"{step.agent} learned {quoted(item)}{where} at {seconds(step.time_ns)}, but {why}"
    violation = Recording(case).violation(text, step.line, rule=RULE, anomaly="Invented value")
    return replace(violation, details={"instance": step.instance})
