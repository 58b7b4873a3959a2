"""Durability for a specification. Only the specification knows what a change leaves behind, so its check decides.

That check covers the final reads like any other operation. This module counts the changes that those reads follow.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.linearizability.outcome import NAME as MODEL_CHECK
from harness.record.results import CheckResult, Coverage, Verdict
from harness.workloads.specified.values import error_of

UNIT = "acknowledged changes"
NAME = "durability"
UNDECIDED = f"only the specification can check the final reads; see {MODEL_CHECK}"


def compare(case: Case, final_ops: list[Call], since_ns: int) -> tuple[str, Coverage]:
    """The summary and the coverage, provided that the history passes the specification's check."""
    earlier = (call for call in case.calls if call.type == "ok" and call.call_ns < since_ns)
    changes = [call for call in earlier if not case.is_read(call) and not error_of(call.result)]
    read_keys = {call.key for call in final_ops}
    # A change without a key has created one, or belongs to a specification that has none.
    followed = sum(call.key in read_keys or (not call.key and bool(read_keys)) for call in changes)
    share = "all" if followed == len(changes) else f"{followed:,} of"
    summary = (
        f"{len(final_ops):,} final results are what the specification expects after {share} {len(changes):,} {UNIT}"
    )
    why = "" if followed == len(changes) else "some keys got no final read"
    return summary, Coverage(followed, len(changes), UNIT, why=why)


def confirmed(checks: Sequence[CheckResult]) -> list[CheckResult]:
    """The same results, except that durability cannot pass unless the specification's check has passed."""
    if any(check.name == MODEL_CHECK and check.verdict is Verdict.PASS for check in checks):
        return list(checks)
    return [_undecided(check) if _rests_on_model(check) else check for check in checks]


def _rests_on_model(check: CheckResult) -> bool:
    return (
        check.name == NAME
        and check.verdict is Verdict.PASS
        and check.coverage is not None
        and check.coverage.unit == UNIT
    )


def _undecided(check: CheckResult) -> CheckResult:
    return replace(check, summary=UNDECIDED, coverage=Coverage(0, 0, UNIT, why=UNDECIDED))
