"""Runs the ``@invariant`` methods of a specification."""

import linecache
import traceback
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN
from harness.errors import UserError
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.description import Description, place_of, place_of_error
from harness.workloads.specified.values import decode, error_of
from nemesis.suggest import did_you_mean

Lookups = dict[tuple[str, str], bool]
"""(method of the history, operation) -> whether it has ever returned a call."""


@dataclass(frozen=True, eq=False, repr=False)
class Call:
    """One call in a key's history, as passed to an invariant."""

    name: str
    """The name of the operation."""
    arguments: dict[str, Any]
    """The arguments, by parameter name."""
    result: Any
    """The client's result, as plain values. None if it raised an error, or got no answer."""
    error: str
    """The class name of the expected error that the client raised, or an empty string."""
    is_answered: bool
    """If false, the call may or may not have happened."""
    start_ns: int
    """When it was sent."""
    end_ns: float
    """When it was answered; infinite if it was not."""
    _invocation: Invocation = field(compare=False)

    def __repr__(self) -> str:
        return f"{self._invocation} {self._invocation.outcome}"


class KeyHistory:
    """The calls of one key, in the order in which they were sent. Refused calls are left out."""

    def __init__(self, description: Description, invocations: Sequence[Invocation], final_from_ns: int | None) -> None:
        self._operations = description.operations
        self._final_from_ns = final_from_ns
        self._calls = [_call_of(description, one) for one in sorted(invocations, key=lambda one: one.call)]
        self._lookups: Lookups = {}

    def __iter__(self) -> Iterator[Call]:
        return iter(self._noted("__iter__", "", self._calls))

    def _noted(self, method: str, operation: str, calls: list[Call]) -> list[Call]:
        self._lookups[method, operation] = self._lookups.get((method, operation), False) or bool(calls)
        return calls

    def _sent(self, operation: str) -> list[Call]:
        if operation not in self._operations:
            raise LookupError(f"there is no operation {operation!r}{did_you_mean(str(operation), self._operations)}")
        return [call for call in self._calls if call.name == operation]

    def _returned(self, operation: str) -> list[Call]:
        return [call for call in self._sent(operation) if call.is_answered and not call.error]

    def sent(self, operation: str) -> list[Call]:
        """The calls of this operation that may have happened, answered or not."""
        return self._noted("sent", operation, self._sent(operation))

    def returned(self, operation: str) -> list[Call]:
        """The calls of this operation that returned a result."""
        return self._noted("returned", operation, self._returned(operation))

    def final(self, operation: str) -> list[Call]:
        """The final reads with this operation, which are sent after all faults and changes."""
        first_ns = self._final_from_ns
        calls = [call for call in self._returned(operation) if first_ns is not None and call.start_ns >= first_ns]
        return self._noted("final", operation, calls)


def _call_of(description: Description, invocation: Invocation) -> Call:
    error = error_of(invocation.result)
    return Call(
        name=invocation.operation.name,
        arguments=decode(invocation.arguments, description.class_),
        result=None if error or invocation.result is UNKNOWN else invocation.result,
        error=error,
        is_answered=not invocation.is_pending,
        start_ns=invocation.call,
        end_ns=float("inf") if invocation.is_pending else invocation.ret,
        _invocation=invocation,
    )


class Broken(NamedTuple):
    name: str
    """The name of the invariant."""
    reason: str
    """The message of the failed ``assert``, or else its source line."""
    invocations: tuple[Invocation, ...]
    """The calls in the message of the ``assert``, or else those in the local variables at that point."""


def first_broken(description: Description, invariants: Sequence[Callable[..., Any]], *arguments: Any) -> Broken | None:
    """Run the invariants, and return the first that fails. Raises UserError if one crashes or returns a wrong type."""
    for invariant in invariants:
        try:
            returned = invariant(*arguments)
        except AssertionError as error:
            return _broken(invariant, error)
        except Exception as error:
            place = place_of_error(error, description) or place_of(invariant)
            raise UserError(
                f"{place}: the invariant {invariant.__name__} raised {type(error).__name__}: {error}"
            ) from error
        if returned is not None and returned is not True and returned is not False:
            raise UserError(f"{place_of(invariant)} returned {returned!r:.60}; use assert, or return True or False")
        if returned is False:
            return Broken(invariant.__name__, "it returned False", ())
    return None


class HistoryInvariants:
    """Runs the invariants on the history of each key, and watches what they get to see."""

    def __init__(self, description: Description) -> None:
        self._description = description
        self._lookups: dict[Callable[..., Any], Lookups] = {one: {} for one in description.history_invariants}

    def first_broken(self, invocations: Sequence[Invocation], final_from_ns: int | None) -> Broken | None:
        """Raises UserError."""
        if not self._lookups:
            return None
        history = KeyHistory(self._description, invocations, final_from_ns)
        instance = self._description.new_instance()
        for invariant, lookups in self._lookups.items():
            history._lookups = lookups
            if broken := first_broken(self._description, [invariant], instance, history):
                return broken
        return None

    def idle(self) -> list[str]:
        """A message for each invariant that got no call at all, or none of the final reads that it asked for."""
        reasons = {invariant.__name__: _why_idle(lookups) for invariant, lookups in self._lookups.items()}
        return [f"the invariant {name} had nothing to check: {why}" for name, why in reasons.items() if why]


def _why_idle(lookups: Lookups) -> str:
    empty = [lookup for lookup, has_found in lookups.items() if not has_found]
    for method, operation in empty:
        if method == "final":
            return f'history.final("{operation}") was always empty; the final reads use only operations that change nothing'
    if not lookups:
        return "it never looked at the history"
    if len(empty) < len(lookups):
        return ""
    method, operation = empty[0]
    return f'history.{method}("{operation}") was always empty'


def _broken(invariant: Callable[..., Any], error: AssertionError) -> Broken:
    frame, line = list(traceback.walk_tb(error.__traceback__))[-1]
    message = error.args[0] if error.args else None
    named = list(message) if isinstance(message, list | tuple) else [message]
    calls = [one for one in named if isinstance(one, Call)] or [
        one for one in frame.f_locals.values() if isinstance(one, Call)
    ]
    source = linecache.getline(frame.f_code.co_filename, line).strip() or f"the assertion in line {line} failed"
    reason = source if message is None or any(isinstance(one, Call) for one in named) else str(message)
    return Broken(invariant.__name__, reason, tuple(dict.fromkeys(call._invocation for call in calls)))
