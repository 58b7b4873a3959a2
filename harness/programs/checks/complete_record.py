"""Check that the record is complete, so that the other checkers can rely on it."""

from collections import Counter

from harness.checkers.case import Case
from harness.checkers.coverage import all_of
from harness.programs.checks.calm_errors import calm_errors
from harness.record.excuses import Excuse
from harness.record.results import CheckResult, Verdict

NAME = "record"
ABOUT = "The record is complete: no file is damaged, and invocations match completions."


def check(case: Case) -> CheckResult:
    types = Counter(call.type for call in case.calls)
    counts = {"operations": len(case.calls), "fault_events": len(case.faults), "torn_tails": len(case.run.torn)}
    problems = [problem for part in ("history", "faults", "end") for problem in case.problems[part]]
    problems += truncated_logs(case)
    if problems:
        more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
        return CheckResult(
            NAME, Verdict.INCONCLUSIVE, summary=f"{problems[0]}{more}", violations=(), stats=counts, about=ABOUT
        )
    if not case.calls:
        return CheckResult(
            NAME, Verdict.INCONCLUSIVE, summary="the history is empty", violations=(), stats=counts, about=ABOUT
        )
    summary = f"{len(case.calls):,} operations, {types['ok']:,} succeeded"
    coverage = all_of(len(case.calls), "operations")
    excused = (*calm_errors(case), *_unknown_outcomes(case))
    return CheckResult(NAME, Verdict.PASS, summary, (), counts, ABOUT, coverage=coverage, excused=excused)


def truncated_logs(case: Case) -> list[str]:
    return [
        f"{file.source} printed more than can be kept, so the middle of its log was not checked; shorten the run"
        for file in case.logs.files
        if file.is_truncated
    ]


def _unknown_outcomes(case: Case) -> tuple[Excuse, ...]:
    """The other checks accept either outcome of these operations."""
    errors = Counter(call.error or "no answer" for call in case.calls if call.type == "info")
    if not errors:
        return ()
    [(error, times)] = errors.most_common(1)
    return (Excuse("unknown/operation", f"{times:,} ended in `{error}`", errors.total()),)
