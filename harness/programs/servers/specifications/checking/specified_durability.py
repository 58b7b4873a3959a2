"""Durability for a specification. Only the specification knows what a change leaves behind, so its check decides.

That check covers the final reads like any other operation. This module counts the changes that those reads can show.
"""

from collections.abc import Sequence
from contextlib import suppress

from msgspec.structs import replace

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.linearizability.choice import make_model
from harness.checkers.linearizability.outcome import NAME as MODEL_CHECK
from harness.checkers.linearizability.recorded import history_of
from harness.errors import UserError
from harness.programs.checks.facts import note
from harness.programs.servers.specifications.checking.invocations import by_object
from harness.programs.servers.specifications.checking.model import SpecifiedModel
from harness.programs.servers.specifications.checking.runner import Runner
from harness.programs.servers.specifications.checking.visibility import Visibility
from harness.programs.servers.specifications.states import Copier
from harness.record.results import CheckResult, Coverage, Verdict
from harness.systems.loading.from_plan import located_name
from harness.text.lists import joined
from harness.workloads.specified.calls import operation_name
from harness.workloads.specified.values import error_of

UNIT = "acknowledged changes"
NAME = "durability"
UNDECIDED = f"only the specification can check the final reads; see {MODEL_CHECK}"


def compare(case: Case, final_ops: list[Call], since_ns: int) -> tuple[str, Coverage]:
    """The summary and the coverage, provided that the history passes the specification's check."""
    coverage = read_back(case, final_ops, since_ns)
    share = "all" if coverage.checked == coverage.total else f"{coverage.checked:,} of"
    summary = (
        f"{len(final_ops):,} final results are what the specification expects after {share} {coverage.total:,} {UNIT}"
    )
    return summary, coverage


def read_back(case: Case, final_ops: list[Call], since_ns: int) -> Coverage:
    """How many of the changes before the final reads these reads could show."""
    earlier = (call for call in case.calls if call.type == "ok" and call.call_ns < since_ns)
    changes = [call for call in earlier if not case.is_read(call) and not error_of(call.result)]
    read_keys = {call.key for call in final_ops}
    # A change without a key has created one, or belongs to a specification that has none.
    followed = [call for call in changes if call.key in read_keys or (not call.key and read_keys)]
    reasons = []
    if len(followed) < len(changes):
        reasons.append("some keys got no final read")
    hidden = _hidden_operations(case, since_ns)
    if hidden:
        reasons.append(f"no final read shows what {joined(hidden, 'or')} changes; add a query that does")
    left_out = note(case, "unread").get("changes", 0)
    if left_out:
        reasons.append("a query has too many combinations of arguments; give it fewer values")
    checked = max(0, sum(operation_name(call.f) not in hidden for call in followed) - left_out)
    return Coverage(checked, len(changes), UNIT, why="; ".join(reasons), optional=bool(followed) and not checked)


def _hidden_operations(case: Case, since_ns: int) -> list[str]:
    workload = note(case, "workload")
    visibility = Visibility(since_ns, map(operation_name, workload.get("queries", ())))
    with suppress(UserError):  # the specification's check reports it
        model = make_model(located_name(workload["model"], case.plan), workload["init"])
        assert isinstance(model, SpecifiedModel)
        description = model.description
        copier = Copier(description)
        for invocations in by_object(description, history_of(case.operations).ops).values():
            visibility.try_key(Runner(description, copier, invocations))
    return visibility.hidden_operations()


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
