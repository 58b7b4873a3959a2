"""The results of the checks that masking would have changed.

A run that holds secrets is checked before and after they are masked. If a check's outcome differs, its first result is
stored, with its texts masked. Later checks of the run use that result, because the record no longer shows it.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.errors import UserError
from harness.host.files import write_atomically
from harness.record.excuses import Excuse
from harness.record.redaction.masking import Mask
from harness.record.results import CheckResult, Verdict, Violation

FILE = "unmasked-checks.json"
_REMARK = " (checked before secrets were masked)"
_NOT_CHECKED = CheckResult(
    "masking",
    Verdict.INCONCLUSIVE,
    "the run ended early, and its secrets were masked before it could be checked; repeat it",
    about="The checks have read the record as it was before its secrets were masked.",
)


class _Stored(msgspec.Struct, frozen=True):
    checks: tuple[CheckResult, ...]
    void: tuple[str, ...] = ()
    """The names of the results that only the masked record has."""


def note_unchecked(directory: Path) -> None:
    """The run cannot pass until ``keep_differences`` is called."""
    write_atomically(directory / FILE, msgspec.json.encode(_Stored((_NOT_CHECKED,))))


def keep_differences(
    directory: Path, unmasked: Sequence[CheckResult], masked: Sequence[CheckResult], mask: Mask
) -> None:
    outcomes = {check.name: _outcome(check) for check in masked}
    changed = [masked_result(check, mask) for check in unmasked if _outcome(check) != outcomes.get(check.name)]
    void = outcomes.keys() - {check.name for check in unmasked}
    if not changed and not void:
        (directory / FILE).unlink(missing_ok=True)
        return
    checks = tuple(replace(check, summary=check.summary.rstrip(".") + _REMARK) for check in changed)
    write_atomically(directory / FILE, msgspec.json.encode(_Stored(checks, tuple(sorted(void)))))


def _outcome(check: CheckResult) -> tuple[object, ...]:
    violations = [(violation.rule, violation.time_ns, violation.agents) for violation in check.violations]
    excuses = [(excuse.rule, excuse.count) for excuse in check.excused]
    counts = check.coverage and replace(check.coverage, why="")
    return check.verdict, check.not_tested, violations, excuses, counts


def has_unmasked_checks(directory: Path) -> bool:
    return (directory / FILE).is_file()


def with_unmasked_checks(directory: Path, checks: Sequence[CheckResult]) -> tuple[CheckResult, ...]:
    """Replace the results that masking has changed. Raises UserError if the stored ones cannot be read."""
    if not has_unmasked_checks(directory):
        return tuple(checks)
    try:
        stored = msgspec.json.decode((directory / FILE).read_bytes(), type=_Stored)
    except msgspec.DecodeError as error:
        raise UserError(f"{directory / FILE} is damaged ({error}), so the run cannot be checked; repeat it") from None
    kept = {check.name: check for check in stored.checks}
    replaced = [kept.pop(check.name, check) for check in checks if check.name not in stored.void]
    return (*replaced, *kept.values())


def masked_result(check: CheckResult, mask: Mask) -> CheckResult:
    """Names and rule ids stay as they are."""
    return replace(
        check,
        summary=mask.message(check.summary),
        violations=tuple(_masked_violation(violation, mask) for violation in check.violations),
        stats=_masked_data(check.stats, mask),
        coverage=check.coverage and replace(check.coverage, why=mask.message(check.coverage.why)),
        excused=tuple(_masked_excuse(excuse, mask) for excuse in check.excused),
    )


def _masked_violation(violation: Violation, mask: Mask) -> Violation:
    return replace(
        violation,
        sentence=mask.message(violation.sentence),
        values=tuple(map(mask.quotation, violation.values)),
        because=tuple(map(mask.message, violation.because)),
        operations=tuple(_masked_data(violation.operations, mask)),
        details=_masked_data(violation.details, mask),
        events=tuple(_masked_data(violation.events, mask)),
    )


def _masked_excuse(excuse: Excuse, mask: Mask) -> Excuse:
    incidents = (
        replace(incident, symptom=mask.message(incident.symptom), example=mask.message(incident.example))
        for incident in excuse.incidents
    )
    return replace(excuse, example=mask.message(excuse.example), incidents=tuple(incidents))


def _masked_data(value: Any, mask: Mask) -> Any:
    """A checker may have parsed a secret as a number, as in the details of an assertion."""
    if isinstance(value, dict):
        keys = (mask.file_name(key) if isinstance(key, str) else key for key in value)
        return {key: _masked_data(item, mask) for key, item in zip(keys, value.values(), strict=True)}
    if isinstance(value, list | tuple):
        return [_masked_data(item, mask) for item in value]
    if isinstance(value, str):
        return mask.message(value)
    if type(value) is int and mask.text(str(value)) != str(value):
        return mask.text(str(value))
    return value
