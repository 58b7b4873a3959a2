"""Runs the ``@invariant`` methods of a specification."""

import linecache
import traceback
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN
from harness.checkers.linearizability.specified.invocations import Invocation
from harness.errors import UserError
from harness.workloads.specified.description import Description, place_of, place_of_error
from harness.workloads.specified.values import decode, error_of
from nemesis.suggest import did_you_mean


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

    def __iter__(self) -> Iterator[Call]:
        return iter(self._calls)

    def sent(self, operation: str) -> list[Call]:
        """The calls of this operation that may have happened, answered or not."""
        if operation not in self._operations:
            raise LookupError(f"there is no operation {operation!r}{did_you_mean(str(operation), self._operations)}")
        return [call for call in self._calls if call.name == operation]

    def returned(self, operation: str) -> list[Call]:
        """The calls of this operation that returned a result."""
        return [call for call in self.sent(operation) if call.is_answered and not call.error]

    def final(self, operation: str) -> list[Call]:
        """The final reads with this operation, which are sent after all faults and changes."""
        first_ns = self._final_from_ns
        return [call for call in self.returned(operation) if first_ns is not None and call.start_ns >= first_ns]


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
