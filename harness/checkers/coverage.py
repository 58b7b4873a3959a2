"""Derive a check's verdict from its coverage. Finding no violation is a pass only if the check examined something.

=================================  ==========================================================
coverage                           verdict
=================================  ==========================================================
some input was unreadable          INCONCLUSIVE
0 of N                             INCONCLUSIVE
0 of 0, or an optional 0 of N      not tested; ``properties.py`` decides whether the run needed it
at least 1                         PASS
=================================  ==========================================================
"""

from msgspec.structs import replace

from harness.record.results import CheckResult, Coverage, Verdict


def all_of(count: int, unit: str) -> Coverage:
    """The coverage of a check that examines every item."""
    return Coverage(count, count, unit)


def nothing_checked(name: str, about: str, unit: str, why: str) -> CheckResult:
    """The result of a check that had no input."""
    return CheckResult(name, Verdict.PASS, why, about=about, coverage=Coverage(0, 0, unit, why=why))


def derive_verdict(check: CheckResult) -> CheckResult:
    coverage = check.coverage
    if check.verdict is not Verdict.PASS or coverage is None:
        return check
    if coverage.unreadable:
        summary = f"{coverage.unreadable:,} of {coverage.total:,} {coverage.unit} could not be read: {coverage.why}"
        return replace(check, verdict=Verdict.INCONCLUSIVE, summary=summary)
    if coverage.checked:
        return check
    if coverage.total and not coverage.optional:
        reason = f": {coverage.why}" if coverage.why else ""
        return replace(check, verdict=Verdict.INCONCLUSIVE, summary=f"{coverage} were checked{reason}")
    summary = coverage.why or f"the run has no {coverage.unit}"
    return replace(check, verdict=Verdict.INCONCLUSIVE, summary=summary, not_tested=True)
