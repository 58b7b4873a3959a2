"""What a user writes to specify a service. See ``docs/guides/specify.md``."""

import inspect
import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import update_wrapper
from types import FunctionType
from typing import Any, ClassVar, Final, Protocol, overload

from harness.workloads.specified.timers import Timer, duration_bounds_ns

OPERATION_MARK = "_torture_operation"
INVARIANT_MARK = "_torture_invariant"
CHOOSER = "_chooser"
"""The attribute of an instance that holds a ``Chooser`` while an operation runs."""


class Chooser(Protocol):
    """Makes the choices that a specification leaves to the service."""

    def new_id(self) -> Any: ...

    def any_of(self, options: list[Any]) -> Any: ...

    def start_timer(self, shortest_ns: float, longest_ns: float) -> Timer: ...

    def has_expired(self, timer: Timer) -> bool: ...


class Specification:
    """What a single correct copy of your service would do. Its attributes are the state."""

    linearizable: ClassVar[bool] = True
    """If false, results are not compared with those of the methods, and only the invariants check them."""

    def new_id(self) -> Any:
        """The id that the service chooses here: a string or an integer that it has never issued before."""
        return self._choices().new_id()

    def any_of[Option](self, options: Iterable[Option]) -> Option:
        """The option that the service chooses here. Each of them is correct."""
        chosen: Option = self._choices().any_of(list(options))
        return chosen

    def start_timer(self, seconds: float, *, early_s: float | None = None, late_s: float = math.inf) -> Timer:
        """A timer that starts during this call. Keep it in the state, and pass it to ``has_expired``.

        The service may let it expire ``early_s`` too soon (by default a tenth of ``seconds``), or ``late_s`` too late.
        """
        return self._choices().start_timer(*duration_bounds_ns(seconds, early_s, late_s))

    def has_expired(self, timer: Timer) -> bool:
        """Whether the timer has run out. If the times of the calls allow both answers, the service chooses."""
        if not isinstance(timer, Timer):
            raise TypeError(f"has_expired() takes what start_timer() has returned, not {timer!r:.60}")
        return self._choices().has_expired(timer)

    def _choices(self) -> Chooser:
        chooser: Chooser | None = vars(self).get(CHOOSER)
        if chooser is None:
            raise RuntimeError("new_id(), any_of() and timers work only in an operation that the harness calls")
        return chooser


class Anything:
    """The type of ``ANY``."""

    def __repr__(self) -> str:
        return "ANY"

    def __reduce__(self) -> str:
        return "ANY"


ANY: Final = Anything()
"""In a result of a specification, it matches every value."""


@dataclass(frozen=True)
class Unique:
    prefix: str


@dataclass(frozen=True)
class Earlier:
    operation: str
    field: str | int | None


@dataclass(frozen=True)
class Key:
    """Fixed ``values``, the ids that an operation has ``created``, or neither, if the harness invents the keys."""

    values: tuple[Any, ...] = ()
    created: Earlier | None = None


def unique(prefix: str = "v") -> Unique:
    """A value that no other call uses, such as ``"v0017"``. It is an integer if the parameter is annotated ``int``."""
    return Unique(prefix)


def earlier(operation: str | Callable[..., Any], field: str | int | None = None) -> Earlier:
    """A value from an earlier call of ``operation`` on the same key.

    ``field`` names one of that call's arguments, or a field or position in its result. Without it, the value is the
    result itself. If the result is a list, each of its items counts as a result.
    """
    return Earlier(operation if isinstance(operation, str) else operation.__name__, field)


def key(*values: Any) -> Key:
    """The argument that names an independent object. Each key gets its own instance of the specification.

    ``key()`` keeps inventing new keys, ``key("red", "blue")`` uses only those, and ``key(earlier("create"))`` uses the
    ids that ``create`` has returned.
    """
    if len(values) == 1 and isinstance(values[0], Earlier):
        return Key(created=values[0])
    if len(values) == 1 and isinstance(values[0], list | tuple | range):
        return Key(tuple(values[0]))
    if len(values) == 1 and isinstance(values[0], set | frozenset):
        return Key(tuple(sorted(values[0], key=repr)))
    return Key(values)


@overload
def operation[Function: Callable[..., Any]](function: Function, /) -> Function: ...
@overload
def operation[Function: Callable[..., Any]](**sources: Any) -> Callable[[Function], Function]: ...
def operation(function: Any = None, /, **sources: Any) -> Any:
    """Mark a method as an operation. The client needs a method with the same name and parameters.

    Each keyword says where the values of a parameter come from: ``key()``, ``unique()``, ``earlier(...)``, a list or
    range to choose from, or a Hypothesis strategy. For other parameters, the annotation decides.

    These keywords are options, unless the method has a parameter of that name. ``raises``: the exception class, or a
    tuple of them, that counts as an answer. ``weight``: how often it is called (default 1). ``query``: whether it leaves
    the state unchanged, which is otherwise found by trying it. ``stale``: it is a query whose result may be out of date
    until the final reads.
    """

    def mark(method: Any) -> Any:
        if not inspect.isfunction(method):
            raise TypeError("@operation goes on a plain method, and takes only keywords: @operation(guest=unique())")
        marked = _copy_of(method)  # a subclass may mark a method of its base
        setattr(marked, OPERATION_MARK, sources)
        return marked

    return mark if function is None else mark(function)


def _copy_of(function: FunctionType) -> FunctionType:
    copy = FunctionType(function.__code__, function.__globals__, None, function.__defaults__, function.__closure__)
    copy.__kwdefaults__ = function.__kwdefaults__
    update_wrapper(copy, function)
    return copy


def invariant[Function: Callable[..., Any]](function: Function) -> Function:
    """Mark a method as a rule that must always hold. It fails an ``assert``, or returns False, if the rule is broken.

    With only ``self``, it checks the state after an operation. With a second parameter, it checks the history of one key.
    """
    if not inspect.isfunction(function):
        raise TypeError("@invariant goes on a plain method, and takes no arguments")
    setattr(function, INVARIANT_MARK, True)
    return function
