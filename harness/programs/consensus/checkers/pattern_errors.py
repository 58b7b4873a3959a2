"""If a pattern has missed steps or misread them, the checks that rely on it neither pass nor fail.

A violation that they have found is withheld, which keeps a search from passing.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.printed_steps import stops_short, why_ambiguous, why_empty, why_misread
from harness.checkers.withholding import withholding_excuses, without_violations
from harness.programs.consensus.checkers import learned_lines, validity, votes
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, record_of
from harness.programs.consensus.system import ACKNOWLEDGED, CATCH_UP, PATTERNS, PROGRESS
from harness.record.line_matches import swallows_another
from harness.record.results import CheckResult, Verdict

_PATTERNS_OF = {
    learned_lines.NAME: ("learned",),
    validity.NAME: ("learned", "submitted"),
    votes.NAME: ("learned", "promised", "accepted", "submitted"),
    ACKNOWLEDGED: ("learned",),
    PROGRESS: PATTERNS,
    CATCH_UP: PATTERNS,
}
"""The patterns on which a violation of each check may rest."""


def without_misreadings(case: Case, results: list[CheckResult]) -> list[CheckResult]:
    """``agreement`` says what is wrong. A disagreement between two lines that were read well still counts."""
    verdicts = {result.verdict for result in results if result.name in _PATTERNS_OF and not result.not_tested}
    if Verdict.ERROR in verdicts:
        return results
    record = record_of(case)
    mistakes = _mistakes(record, has_passed=verdicts == {Verdict.PASS})
    return [_revised(result, record, mistakes) for result in results] if mistakes else results


def _revised(result: CheckResult, record: ConsensusRecord, mistakes: dict[str, str]) -> CheckResult:
    why = next((mistakes[name] for name in _PATTERNS_OF.get(result.name, ()) if name in mistakes), "")
    if result.name == learned_lines.NAME:
        if result.violations and (not why or _has_certain_conflict(record)):
            return result
        why = summary = why or next(iter(mistakes.values()))
    elif why and result.verdict is Verdict.FAIL:
        summary = "not counted, because a pattern has misread some lines"
    else:
        return result
    return without_violations(replace(result, coverage=None), summary, withholding_excuses(result.violations, why))


def _mistakes(record: ConsensusRecord, *, has_passed: bool) -> dict[str, str]:
    """The name of a pattern -> what it has misread."""
    mistakes = {}
    for name in PATTERNS:
        if not record.pattern(name).pattern:
            continue
        why = next(filter(None, _mistakes_of(record, name)), "")
        if not why and not has_passed:
            why = why_ambiguous(f"`{name}`", record.printed(name))
        if why:
            mistakes[name] = why
    return mistakes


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
    steps = record.printed("learned")
    doubtful = {step.line for step in steps if swallows_another(step.match) or stops_short(step.match, names)}
    sides = (
        (values.first[instance].evidence.line, other.evidence.line) for instance, other in values.conflicts.items()
    )
    return any(map(doubtful.isdisjoint, sides))
