"""The record itself: is it whole, so that the other checkers may judge by it?"""

from __future__ import annotations

from collections import Counter

from harness.checkers.case import Case
from harness.record.results import CheckResult, Verdict

NAME = "record"
ABOUT = "The record is whole: files undamaged, histories pair up."


def check(case: Case) -> CheckResult:
    types = Counter(call.type for call in case.calls)
    counts = {"operations": len(case.calls), "fault_events": len(case.faults), "torn_tails": len(case.run.torn)}
    problems = [problem for part in ("history", "faults", "end") for problem in case.problems[part]]
    if problems:
        more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
        return CheckResult(NAME, Verdict.INCONCLUSIVE, f"{problems[0]}{more}", (), counts, ABOUT)
    if not case.calls:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, "the history holds no operation", (), counts, ABOUT)
    summary = f"{len(case.calls):,} operations, {types['ok']:,} succeeded"
    return CheckResult(NAME, Verdict.PASS, summary, (), counts, ABOUT)
