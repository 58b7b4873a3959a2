"""If a pattern has missed steps or misread them, the checks that rely on it neither pass nor fail."""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.consensus import agreement, validity, votes
from harness.checkers.consensus.record import ConsensusRecord, record_of
from harness.checkers.printed_steps import stops_short, why_ambiguous, why_empty, why_misread
from harness.record.line_matches import swallows_another
from harness.record.results import CheckResult, Verdict
from harness.systems.consensus import CATCH_UP, PATTERNS, PROGRESS

_ON_PATTERNS = (agreement.NAME, validity.NAME, votes.NAME, PROGRESS, CATCH_UP)


def without_misreadings(case: Case, results: list[CheckResult]) -> list[CheckResult]:
    """``agreement`` says what is wrong. A disagreement between two lines that were read well still counts."""
    verdicts = {result.verdict for result in results if result.name in _ON_PATTERNS and not result.not_tested}
    if Verdict.ERROR in verdicts:
        return results
    record = record_of(case)
    why = next(filter(None, _mistakes(record)), "")
    if not why and verdicts != {Verdict.PASS}:
        why = next(filter(None, (why_ambiguous(f"`{name}`", record.printed(name)) for name in PATTERNS)), "")
    if not why:
        return results
    revised = []
    for result in results:
        if result.name == agreement.NAME and not _has_certain_conflict(record):
            result = _inconclusive(result, why)
        elif result.name in _ON_PATTERNS[1:] and result.verdict is Verdict.FAIL:
            result = _inconclusive(result, "not counted, because a pattern has misread some lines")
        revised.append(result)
    return revised


def _inconclusive(result: CheckResult, why: str) -> CheckResult:
    return replace(result, verdict=Verdict.INCONCLUSIVE, summary=why, violations=(), coverage=None)


def _mistakes(record: ConsensusRecord) -> Iterator[str]:
    for name in PATTERNS:
        if record.pattern(name).pattern:
            yield from _mistakes_of(record, name)


def _mistakes_of(record: ConsensusRecord, name: str) -> Iterator[str]:
    label, steps = f"`{name}`", record.printed(name)
    yield why_misread(record.logs, label, steps, record.pattern(name), lambda line: record.applies_to(name, line))
    yield why_empty(label, steps, record.group_names(name, "value"), may_be_empty=True)
    yield why_empty(label, steps, record.group_names(name, "ballot"), may_be_empty=False)
    if name in ("learned", "accepted") and not record.declared.single_decree:  # a promise may hold for all instances
        yield why_empty(label, steps, record.group_names(name, "instance"), may_be_empty=False)


def _has_certain_conflict(record: ConsensusRecord) -> bool:
    """Without instance numbers, one missed line shifts all later values."""
    values = record.values
    if not values.conflicts or not record.has_numbered_instances:
        return False
    names = record.group_names("learned", "value")
    doubtful = {
        line for line, match, _ in record.printed("learned") if swallows_another(match) or stops_short(match, names)
    }
    sides = (
        (values.first[instance].evidence.line, other.evidence.line) for instance, other in values.conflicts.items()
    )
    return any(map(doubtful.isdisjoint, sides))
