"""Eventually: reads that may lag become right by themselves, once the faults and the changes have ended.

Reads that are still wrong at the end of the run break a rule of the workload's model, whose check reports the loss.

Rules
-----
* eventually/needs-restart: lagging reads become right within `recovery_s`, before the final power cut restarts the nodes.
* eventually/never-right: lagging reads become right within `recovery_s`, before later changes hide the difference.
"""

from typing import NamedTuple

import msgspec

from harness.checkers.case import Case, conclude
from harness.programs.checks import consistency, read_series
from harness.record.excuses import Excuse
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.text.times import instant
from nemesis.plan import Plan
from nemesis.recovery.deadline import STARVED

NAME = "eventually"
ABOUT = "Reads that may lag become right within the recovery time, without the help of a restart."
UNIT = "series of reads"


class _Wait(NamedTuple):
    series: read_series.Series
    ended_ns: int
    finding: read_series.Finding

    @property
    def took_ns(self) -> int:
        return self.ended_ns - self.series.began_ns


def check(case: Case) -> CheckResult | None:
    """None if the workload's reads may not lag."""
    waits = _waits(case)
    if not waits:
        return None
    for wait, following in zip(waits, [*waits[1:], None], strict=True):
        if wait.finding.violation is not None:
            is_cured = wait.series.is_early and following is not None and following.finding.outcome == "right"
            return _failure(case, wait, wait.finding.violation, is_cured=is_cured)
    right = [wait for wait in waits if wait.finding.outcome == "right"]
    if waits[0] not in right or (case.plan.final_power_cut and not waits[0].series.is_early):
        why = "the reads could not be checked before any restart; see the other checks"
        return conclude(NAME, ABOUT, case, (), [], why, coverage=Coverage(0, len(waits), UNIT, why=why, optional=True))
    longest_ns = max(wait.took_ns for wait in right)
    summary = f"the reads were right within {instant(longest_ns)} of the last change, and needed no restart"
    late = [_lateness(case.plan, wait) for wait in right if wait.series.is_extended]
    coverage = Coverage(len(right), len(waits), UNIT)
    return conclude(NAME, ABOUT, case, ("history",), [], summary, {"longest_wait_ns": longest_ns}, coverage, late)


def _waits(case: Case) -> list[_Wait]:
    """The run has asked the model already. Only a series that was wrong is checked again, to get its violation."""
    waits = []
    for row in case.notes(read_series.NOTE):
        series = msgspec.convert(row.evidence, read_series.Series)
        finding = read_series.Finding("unknown" if STARVED in row.evidence else series.outcome)
        if finding.outcome == "wrong":
            finding = read_series.examine(read_series.ending_with(case, series.began_ns, row.time_ns), series.began_ns)
        waits.append(_Wait(series, row.time_ns, finding))
    return waits


def backlog_advice(plan: Plan) -> str:
    """The search's solo calls replace the usual load, and ``--rate`` does not govern them."""
    if any(fault.scenario and fault.params.get("solo") for fault in plan.faults):
        return "the search's own calls and faults added to this backlog, and a campaign's later runs send less"
    return "lower --rate, or raise recovery_s"


def _lateness(plan: Plan, wait: _Wait) -> Excuse:
    text = (
        f"the reads were right only {instant(wait.took_ns)} after the last change, but the time for recovery is "
        f"{instant(wait.series.limit_ns)}; {backlog_advice(plan)}"
    )
    return Excuse("outage/late", text)


def _failure(case: Case, wait: _Wait, wrong: Violation, *, is_cured: bool) -> CheckResult:
    waited = f"after {instant(wait.took_ns)} without faults or changes"
    trend = "were still changing" if wait.series.is_changing else "had stopped changing"
    whole = None if is_cured else consistency.check(case, explains=False)
    if whole is not None and whole.violations:
        summary = f"the reads were still wrong {waited}, and {trend}; see {whole.name}"
        return CheckResult(NAME, Verdict.FAIL, summary, about=ABOUT)
    mismatch = wrong.sentence.rstrip(".")
    if wrong.rule.endswith("/broken-invariant"):
        mismatch = f"{wrong.anomaly}: {mismatch}"
    rule, anomaly, end = "eventually/never-right", "Never caught up", f"The results {trend}"
    if is_cured:
        rule, anomaly = "eventually/needs-restart", "Stuck until restart"
        end += ", and became right only after all nodes were restarted"
    text = f"{anomaly}: {waited}, {mismatch}. {end}; if the system needs more time, raise recovery_s"
    # The final power cut follows at once, and must not look like the cause.
    time_ns = min(wrong.time_ns or wait.series.began_ns, wait.ended_ns - 1)
    violation = Violation(rule, text, time_ns, key=wrong.key, operations=wrong.operations, anomaly=anomaly)
    return conclude(NAME, ABOUT, case, ("history",), [violation], "")
