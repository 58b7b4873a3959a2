"""Compares the calls of a single client with the specification, one after the other."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any

from harness.checkers.calls import Call
from harness.checkers.linearizability.history import NEVER, UNKNOWN, Op, freeze
from harness.errors import UserError
from harness.programs.servers.specifications.checking.invariants import first_broken
from harness.programs.servers.specifications.checking.invocations import Invocation, by_object
from harness.programs.servers.specifications.checking.runner import Applied, Runner
from harness.programs.servers.specifications.description import Description, place_of
from harness.programs.servers.specifications.states import Copier
from harness.workloads.equality.states import fingerprint
from harness.workloads.specified.calls import operation_name

STATES_MAX = 64
"""If hidden choices of the service leave more states possible, the key is left to the search."""
CALLS_SHOWN = 6


@dataclass(frozen=True)
class Step:
    """One call, and what the specification does with it."""

    call: Call
    invocation: Invocation
    applied: Applied
    changes_state: bool
    changes_before: tuple[Invocation, ...]
    """The earlier calls that changed the state of its key."""
    states_before: tuple[bytes, ...]
    """The state before each of them."""
    runner: Runner

    def story(self) -> list[str]:
        """The lines that lead to this call."""
        lines = [f"{one} {one.outcome}" for one in self.changes_before[-CALLS_SHOWN:]]
        left_out = len(self.changes_before) - len(lines)
        return [f"… {left_out} earlier changes", *lines] if left_out else lines


def sequential_calls(calls: Sequence[Call], queries: frozenset[str]) -> list[Call]:
    """The calls up to the first change that overlaps another call. At the end of a run, further clients join in."""
    busy_until_ns = 0
    changing_until_ns = 0
    for position, call in enumerate(calls):
        is_change = operation_name(call.f) not in queries
        if call.call_ns < (busy_until_ns if is_change else changing_until_ns):
            return [one for one in calls[:position] if (one.ret_ns or 0) <= call.call_ns]
        busy_until_ns = max(busy_until_ns, call.ret_ns or 0)
        if is_change:
            changing_until_ns = max(changing_until_ns, call.ret_ns or 0)
    return list(calls)


def invocations_by_key(description: Description, calls: Sequence[Call]) -> dict[str | None, list[Invocation]]:
    """The ``index`` of each ``op`` is the position in ``calls``."""
    ops = []
    for index, call in enumerate(calls):
        op = Op(index, call.process, call.f, call.key or None, freeze(call.value), UNKNOWN, call.call_ns, NEVER)
        if call.type == "ok" and call.ret_ns is not None:
            op.result = freeze(call.result)
            op.ret = call.ret_ns
        ops.append(op)
    return by_object(description, ops)


def compare(description: Description, calls: Sequence[Call]) -> list[Step]:
    """The steps of each key, for as long as its state is known. Raises UserError.

    An expiry at the wrong time is a finding, not a mistake, so it is left to the search.
    """
    copier = Copier(description)
    return [
        step
        for invocations in invocations_by_key(description, calls).values()
        for step in _steps(Runner(description, copier, invocations, is_timed=False), calls)
    ]


def _steps(runner: Runner, calls: Sequence[Call]) -> Iterator[Step]:
    states = [runner.save(runner.description.new_instance())]
    changes: list[Invocation] = []
    earlier_states: list[bytes] = []
    for invocation in runner.invocations:
        call = calls[invocation.op.index]
        if invocation.operation.stale and call.type == "ok":
            continue
        if call.type == "ok" and any(calls[change.op.index].node != call.node for change in changes):
            return  # a node that lags behind another is a finding, not a mistake
        outcomes = list(islice((one for state in states for one in runner.outcomes(state, invocation)), STATES_MAX**2))
        legal = [outcome for outcome in outcomes if outcome[0].is_legal]
        applied, instance = (legal or outcomes)[0]
        changes_state = _content(instance) != _content(runner.load(states[0]))
        if legal or len(outcomes) < STATES_MAX**2:
            yield Step(call, invocation, applied, changes_state, tuple(changes), tuple(earlier_states), runner)
        if call.type == "fail" or "connection refused" in str(call.error).lower():
            continue
        if not legal or (call.type == "info" and (changes_state or len(outcomes) > 1)):
            return
        if changes_state:
            changes.append(invocation)
            earlier_states.append(states[0])
        states = list({fingerprint(one, ordered=True): runner.save(one) for _, one in legal}.values())
        if len(states) > STATES_MAX:
            return
        if changes_state and len(states) == 1:
            _check_state(runner.description, instance, changes)


def _content(instance: Any) -> Any:
    return fingerprint(instance, skips_defaults=True)


def _check_state(description: Description, instance: Any, changes: Sequence[Invocation]) -> None:
    if broken := first_broken(description, description.state_invariants, instance):
        raise broken_invariant(description, broken.name, broken.reason, changes)


def broken_invariant(description: Description, name: str, reason: str, calls: Sequence[Invocation]) -> UserError:
    place = place_of(getattr(description.class_, name))
    lines = [f"{place} is broken with one client and no faults ({reason}):"]
    lines += [f"    {one} {one.outcome}" for one in calls[-CALLS_SHOWN:]]
    return UserError("\n".join([*lines, "  Either the invariant or the service is wrong."]))
