"""Report the old keys that took no further change (``clients/rewrites.py``), for the check ``recovery``."""

from collections.abc import Iterator

import msgspec

from harness.checkers.case import Case
from harness.programs.checks.facts import note, notes
from harness.record.excuses import Excuse
from harness.record.results import Violation
from harness.record.rewrites import NOTE, Rejection, Rewritten
from harness.text.times import instant
from nemesis.recovery.deadline import STARVED

RULE = "recovery/key-unwritable"


def find(case: Case) -> tuple[list[Violation], list[Excuse]]:
    violations = []
    excused = []
    for time_ns, rejection in _rejections(case):
        text = (
            f"the key {rejection.key} takes no more changes: all {rejection.attempts} attempts at {rejection.function} "
            f"in {instant(rejection.waited_ns)} without faults failed, with `{rejection.error}`"
        )
        if rejection.may_be_answer:
            advice = "if that is an answer of the service, return a value, or use raises="
            excused.append(Excuse("outage/refused-key", f"{text}; {advice}"))
        else:
            details = {"operation": rejection.function, "error": rejection.error}
            proof = _proof(case, rejection, time_ns)
            violations.append(Violation(RULE, text, time_ns, key=rejection.key, operations=proof, details=details))
    return violations, excused


def mention(case: Case) -> str:
    """The end of a passed check's summary."""
    rewritten = msgspec.convert(note(case, NOTE), Rewritten)
    if not rewritten.keys:
        return ""
    return f"; {rewritten.accepted:,} of {rewritten.keys:,} old keys were changed again"


def _rejections(case: Case) -> Iterator[tuple[int, Rejection]]:
    for row in notes(case, NOTE):
        if STARVED not in row.evidence:
            yield from ((row.time_ns, one) for one in msgspec.convert(row.evidence, Rewritten).rejections)


def _proof(case: Case, rejection: Rejection, until_ns: int) -> tuple[dict[str, object], ...]:
    """The key's last successful change, and the first one after it with this error."""
    of_key = (call for call in case.calls if call.key == rejection.key and call.call_ns < until_ns)
    changes = [call for call in of_key if not case.is_read(call)]
    succeeded = [call for call in changes if call.type == "ok"][-1:]
    since_ns = succeeded[0].call_ns if succeeded else 0
    failed = [call for call in changes if call.call_ns > since_ns and call.error == rejection.error][:1]
    return tuple(call.as_dict() for call in succeeded + failed)
