"""Violations that a check has found in a record that cannot be trusted. They neither fail a run nor let a search pass."""

from collections.abc import Sequence

from msgspec.structs import replace

from harness.record.excuses import WITHHELD, Excuse, in_one_run, notable
from harness.record.results import CheckResult, Verdict, Violation
from harness.record.safety import ENDLESS_LOOP, is_safety_rule


def withheld(check: CheckResult, summary: str, why: str) -> CheckResult:
    """The check as INCONCLUSIVE, with an excuse if it has found a violation of safety or an endless loop.

    Any other crash or a stall needs none, because any run that is cut short seems to have one.
    """
    suspicious = [one for one in check.violations if is_safety_rule(one.rule) or one.rule == ENDLESS_LOOP]
    return without_violations(check, summary, withholding_excuses(suspicious, why))


def without_violations(check: CheckResult, summary: str, excuses: Sequence[Excuse]) -> CheckResult:
    return replace(
        check,
        verdict=Verdict.INCONCLUSIVE,
        summary=summary,
        violations=(),
        stats=check.stats | {"suspicions": [violation.rule for violation in check.violations]},
        excused=in_one_run([*check.excused, *excuses]),
    )


def withholding_excuses(violations: Sequence[Violation], why: str) -> list[Excuse]:
    """One for each rule."""
    sentences: dict[str, str] = {}
    for violation in violations:
        sentences.setdefault(violation.rule, violation.sentence.rstrip("."))
    return [withholding_excuse(rule, sentence, why) for rule, sentence in sentences.items()]


def withholding_excuse(rule: str, sentence: str, why: str) -> Excuse:
    return notable(WITHHELD, f"a violation of {rule} was not counted, because {why}. It was: {sentence}", rule)
