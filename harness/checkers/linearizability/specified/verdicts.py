"""Puts the outcome of a check against a specification into words."""

from collections.abc import Sequence

from harness.checkers.linearizability.explain import MAX_OPERATIONS
from harness.checkers.linearizability.result import SPECIFICATION, Result
from harness.checkers.linearizability.specified.invariants import Broken
from harness.checkers.linearizability.specified.invocations import Invocation
from harness.checkers.linearizability.specified.repairs import DeadEnd, Step
from harness.checkers.linearizability.specified.runner import Runner
from harness.workloads.specified.calls import show_result
from harness.workloads.specified.description import Description


def _mismatch(description: Description, dead_end: DeadEnd) -> str:
    failed = dead_end.invocation
    return f"{failed} {failed.outcome}, but {description.name} {show_result(dead_end.expected)}"


def illegal(runner: Runner, key: str | None, order: Sequence[Step], dead_end: DeadEnd) -> Result:
    """No order is legal. ``order`` is the longest legal one that was found."""
    earlier = [step.invocation for step in order][-(MAX_OPERATIONS - 1) :]
    return Result(
        legal=False,
        sentence=_mismatch(runner.description, dead_end),
        engine=SPECIFICATION,
        rule="no-state-left",
        key=key,
        ops=tuple(invocation.op for invocation in (dead_end.invocation, *earlier)),
        because=tuple(f"{invocation} {invocation.outcome}" for invocation in earlier),
    )


def too_large(runner: Runner, key: str | None, dead_end: DeadEnd, queries: set[str], limit: int) -> Result:
    """No legal order was found, and the limit ended the proof that there is none."""
    description = runner.description
    before = [one for one in runner.invocations if one.call <= dead_end.deadline]
    unanswered = sum(one.is_pending and one.operation.name not in queries for one in before)
    if description.key is None:
        advice = "mark the argument that names an independent object with key(), or use shorter runs"
    elif description.key.values:
        advice = "use key() without values, so that the harness can move on to fresh keys, or use shorter runs"
    else:
        advice = "use fewer clients, or keep less in the state"
    sentence = (
        f"the check reached its limit of {limit:,} steps after {len(before):,} calls, of which {unanswered} changes got "
        f"no answer. In the best order that it found, {_mismatch(description, dead_end)}, so this may be a bug. "
        f"To split the check, {advice}"
    )
    stats = {"suspect": dead_end.invocation.operation.name, "suspect_ns": dead_end.deadline}
    return Result(None, sentence, SPECIFICATION, rule="budget", key=key, ops=(dead_end.invocation.op,), stats=stats)


def broken_invariant(key: str | None, broken: Broken, invocations: Sequence[Invocation]) -> Result:
    """``invocations``: the calls that show it, the decisive one last."""
    shown = invocations[-MAX_OPERATIONS:]
    after = f", after {shown[-1]} {shown[-1].outcome}" if shown else ""
    return Result(
        legal=False,
        sentence=f"the invariant {broken.name} is broken ({broken.reason}){after}",
        engine=SPECIFICATION,
        rule="broken-invariant",
        key=key,
        ops=tuple(invocation.op for invocation in reversed(shown)),
        because=tuple(f"{invocation} {invocation.outcome}" for invocation in shown[:-1]),
    )
