"""Reads a specification's class, and rejects the mistakes that show without running it."""

import dis
import inspect
import math
import traceback
import typing
from annotationlib import ForwardRef
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from enum import Enum
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import UserError
from harness.systems.own_code.introspection import loads_constant, signature
from harness.workloads.specified.declarations import INVARIANT_MARK, OPERATION_MARK, Earlier, Key, Specification, Unique
from nemesis.suggest import did_you_mean

OPTIONS = ("raises", "weight", "query", "stale")
SOURCES = "key(), unique(), earlier(...), a list of values or a Hypothesis strategy"


@dataclass(frozen=True)
class Choice:
    values: tuple[Any, ...] | range


@dataclass(frozen=True)
class Drawn:
    """Values from a Hypothesis strategy or, if that is None, from the one for the parameter's annotation."""

    strategy: Any = None


@dataclass(frozen=True)
class Guessed:
    """A parameter that is only annotated ``int`` or ``str``. It gets a mix of new and earlier values."""


Source = Key | Unique | Earlier | Choice | Drawn | Guessed


@dataclass(frozen=True)
class Parameter:
    name: str
    source: Source
    annotation: Any = None
    needs_keyword: bool = False
    """Whether it cannot be passed by position."""


@dataclass(frozen=True)
class Operation:
    name: str
    function: Callable[..., Any]
    parameters: tuple[Parameter, ...]
    raises: tuple[type[BaseException], ...] = ()
    weight: float = 1.0
    query: bool | None = None
    """None if the user has not said."""
    stale: bool = False
    has_result: bool = True
    """False if the method never returns a value. Whatever the client returns is then accepted."""

    @property
    def key(self) -> Parameter | None:
        return next((parameter for parameter in self.parameters if isinstance(parameter.source, Key)), None)

    @property
    def place(self) -> str:
        return place_of(self.function)


@dataclass(frozen=True, eq=False)
class Description:
    class_: type
    operations: dict[str, Operation]
    key: Key | None = None
    linearizable: bool = True
    state_invariants: tuple[Callable[..., Any], ...] = ()
    history_invariants: tuple[Callable[..., Any], ...] = ()
    create: Callable[[], Any] = field(default=object)
    """Returns an instance in the initial state."""

    @property
    def name(self) -> str:
        return self.class_.__name__

    @property
    def is_service(self) -> bool:
        """Whether the class is the code under test, as a state machine of the library is."""
        return not issubclass(self.class_, Specification)

    def new_instance(self) -> Any:
        """Raises UserError."""
        try:
            return self.create()
        except Exception as error:
            place = place_of_error(error, self) or place_of_class(self.class_)
            raise UserError(f"{place}: {self.name}() raised {type(error).__name__}: {error}") from error


def shown_path(file: str) -> str:
    path = Path(file)
    return str(path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path)


def place_of(function: Callable[..., Any]) -> str:
    """Such as ``hotel.py, line 12: Hotel.book``."""
    code = inspect.unwrap(function).__code__
    return f"{shown_path(code.co_filename)}, line {code.co_firstlineno}: {function.__qualname__}"


def place_of_class(class_: type) -> str:
    return shown_path(inspect.getfile(class_))


def own_files(description: Description) -> set[str]:
    return {inspect.unwrap(function).__code__.co_filename for _, function in methods_of(description.class_)}


def place_of_error(error: BaseException, description: Description) -> str:
    """The innermost line of the specification's files that the exception passed through, or ""."""
    files = own_files(description)
    own = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename in files]
    return f"{shown_path(own[-1].filename)}, line {own[-1].lineno}" if own else ""


def methods_of(class_: type) -> Iterator[tuple[str, Callable[..., Any]]]:
    """The user's methods, in the order of their first definition."""
    bases = [base for base in reversed(class_.__mro__) if base.__module__ != Key.__module__]
    for name in dict.fromkeys(name for base in bases for name in vars(base)):
        member = inspect.getattr_static(class_, name)
        if inspect.isfunction(member):
            yield name, member


def declared_sources(class_: type, name: str) -> dict[str, Any] | None:
    """The keywords of ``@operation``. A method that overrides an operation inherits them."""
    for base in class_.__mro__:
        sources: dict[str, Any] | None = getattr(vars(base).get(name), OPERATION_MARK, None)
        if sources is not None:
            return sources
    return None


def is_invariant(class_: type, name: str) -> bool:
    """A method that overrides an invariant is one too."""
    return any(hasattr(vars(base).get(name), INVARIANT_MARK) for base in class_.__mro__)


def describe(class_: type) -> Description:
    """Describe a subclass of ``Specification``. Raises UserError."""
    return _cached_description(class_)


@cache
def _cached_description(class_: type) -> Description:
    operations = []
    for name, function in methods_of(class_):
        sources = declared_sources(class_, name)
        if sources is not None:
            operations.append(read_operation(name, function, sources))
    return assemble(class_, operations, create=class_)


def assemble(class_: type, operations: list[Operation], create: Callable[[], Any]) -> Description:
    """Add the class's invariants to its operations, and check that everything fits together. Raises UserError."""
    place = f"{place_of_class(class_)}: {class_.__name__}"
    if not operations:
        raise UserError(f"{place} has no operations; put @operation on each method that clients call")
    if not any(operation.weight for operation in operations):
        raise UserError(f"{place}: every operation has the weight 0; give one a positive weight")
    by_name = {operation.name: operation for operation in operations}
    invariants = [
        function for name, function in methods_of(class_) if is_invariant(class_, name) and name not in by_name
    ]
    for function in invariants:
        if _parameter_count(function) not in (1, 2):
            raise UserError(f"{place_of(function)}: an invariant takes (self) or (self, history)")
    for operation in operations:
        _check_references(operation, by_name)
    description = Description(
        class_,
        by_name,
        key=_common_key(operations),
        linearizable=bool(getattr(class_, "linearizable", True)),
        state_invariants=tuple(function for function in invariants if _parameter_count(function) == 1),
        history_invariants=tuple(function for function in invariants if _parameter_count(function) == 2),
        create=create,
    )
    if not description.linearizable and not description.history_invariants:
        raise UserError(
            f"{place} sets linearizable = False, so nothing checks its results; add an @invariant method (self, history)"
        )
    if not description.linearizable and description.state_invariants:
        raise UserError(
            f"{place_of(description.state_invariants[0])}: with linearizable = False there is no order of the "
            "operations, and so no state to check; take (self, history), and check the results"
        )
    _check_can_start(place, operations)
    return description


def _parameter_count(function: Callable[..., Any]) -> int:
    return len(signature(function).parameters)


def read_operation(name: str, function: Callable[..., Any], keywords: dict[str, Any]) -> Operation:
    """``keywords``: those of ``@operation``. Raises UserError."""
    place = place_of(function)
    if inspect.iscoroutinefunction(function) or inspect.isgeneratorfunction(function):
        raise UserError(f"{place} must be a plain method that returns its result; only the client may be async")
    if name == "close":
        raise UserError(f"{place}: the harness calls a client's close() to disconnect; rename the operation")
    declared = list(signature(function).parameters.values())
    if not declared or declared[0].name in keywords:
        raise UserError(f"{place} lacks the parameter self")
    names = [parameter.name for parameter in declared[1:]]
    for keyword in keywords:
        if keyword not in names and keyword not in OPTIONS:
            hint = did_you_mean(keyword, [*names, *OPTIONS])
            raise UserError(f"{place} has no parameter {keyword!r}{hint}; it has {', '.join(names) or 'none'}")
    options = {keyword: value for keyword, value in keywords.items() if keyword not in names}
    weight = options.get("weight", 1.0)
    if not isinstance(weight, int | float) or not 0 <= weight < math.inf:
        raise UserError(f"{place}: weight must be a number from 0 upwards, not {weight!r}")
    stale = bool(options.get("stale"))
    return Operation(
        name,
        function,
        tuple(_parameters(function, declared[1:], keywords)),
        raises=_expected_errors(place, options.get("raises", ())),
        weight=float(weight),
        query=True if stale else options.get("query"),
        stale=stale,
        has_result=_returns_value(function),
    )


def _parameters(
    function: Callable[..., Any], declared: list[inspect.Parameter], sources: dict[str, Any]
) -> Iterator[Parameter]:
    """The parameters that get values. One with a default and without a source is left to its default."""
    place = place_of(function)
    has_skipped = False
    for parameter in declared:
        name = parameter.name
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            raise UserError(f"{place} takes {parameter}; name each parameter")
        annotation = _annotation(function, parameter)
        if name in sources:
            source = _given_source(f"{place}, {name}", sources[name])
        elif parameter.default is not parameter.empty:
            has_skipped = True
            continue
        elif annotation is None:
            raise UserError(
                f"{place}: nothing says which values {name} takes; annotate it, or write @operation({name}=...) with {SOURCES}"
            )
        else:
            source = _annotated_source(f"{place}, {name}", annotation)
        if typing.get_origin(annotation) is typing.Annotated and not isinstance(source, Drawn):
            annotation, *_ = typing.get_args(annotation)
        yield Parameter(name, source, annotation, needs_keyword=has_skipped or parameter.kind is parameter.KEYWORD_ONLY)


def _annotation(function: Callable[..., Any], parameter: inspect.Parameter) -> Any:
    """The parameter's type, or None if it has none that can be resolved."""
    annotation = parameter.annotation
    if isinstance(annotation, ForwardRef):
        return None
    if isinstance(annotation, str):
        try:
            annotation = eval(annotation, inspect.unwrap(function).__globals__)
        except Exception:
            return None
    return None if annotation in (parameter.empty, Any) else annotation


def _given_source(place: str, given: Any) -> Source:
    if isinstance(given, Key):
        if not all(type(value) in (str, int) for value in given.values):
            raise UserError(f"{place}: key() takes strings or integers, or one earlier(...)")
        return given
    if isinstance(given, Unique | Earlier):
        return given
    if isinstance(given, set | frozenset):
        given = sorted(given, key=repr)
    if isinstance(given, list | tuple | range | dict):
        if not given:
            raise UserError(f"{place}: the list of values is empty")
        return Choice(given if isinstance(given, range) else tuple(given))
    if _is_strategy(given):
        return Drawn(given)
    if isinstance(given, type) and issubclass(given, Enum):
        return Choice(tuple(given))
    if isinstance(given, type):
        raise UserError(f"{place}: {given.__name__} is a type; write it as the parameter's annotation")
    if callable(given):
        name = getattr(given, "__name__", "the function")
        raise UserError(f"{place}: expected {SOURCES}; did you mean to call {name}()?")
    raise UserError(f"{place}: expected {SOURCES}, not {given!r:.60}; for one fixed value, write [{given!r:.60}]")


def _is_strategy(value: Any) -> bool:
    """This avoids importing Hypothesis, which is slow."""
    return any(base.__name__ == "SearchStrategy" for base in type(value).__mro__)


def _annotated_source(place: str, annotation: Any) -> Source:
    if annotation in (int, str):
        return Guessed()
    if annotation is bool:
        return Choice((False, True))
    if isinstance(annotation, type) and issubclass(annotation, Enum):
        return Choice(tuple(annotation))
    if typing.get_origin(annotation) is typing.Literal:
        return Choice(typing.get_args(annotation))
    if typing.get_origin(annotation) is typing.Annotated:
        base, *notes = typing.get_args(annotation)
        given = [note for note in notes if isinstance(note, Key | Unique | Earlier) or _is_strategy(note)]
        if given:
            return _given_source(place, given[0])
        if not any(isinstance(note, msgspec.Meta) for note in notes):
            return _annotated_source(place, base)
    return Drawn()


def _expected_errors(place: str, given: Any) -> tuple[type[BaseException], ...]:
    errors = tuple(given) if isinstance(given, list | tuple | set) else (given,)
    for error in errors:
        if not isinstance(error, type) or not issubclass(error, Exception):
            raise UserError(f"{place}: raises takes an exception class or a tuple of them, not {error!r:.60}")
        if issubclass(ConnectionError, error) or issubclass(error, ConnectionError | TimeoutError):
            raise UserError(
                f"{place}: raises={error.__name__} would count a lost connection as an answer; "
                "define an exception of your own, and raise it in both the specification and the client"
            )
    return errors


def _returns_value(function: Callable[..., Any]) -> bool:
    """Whether some path returns anything but the constant None."""
    instructions = list(dis.get_instructions(inspect.unwrap(function)))
    for before, instruction in pairwise(instructions):
        returns_none = loads_constant(before, None) and not instruction.is_jump_target
        if instruction.opname == "RETURN_VALUE" and not returns_none:
            return True
    return False


def reference_of(parameter: Parameter) -> Earlier | None:
    """The earlier call from which the parameter takes its values, if any."""
    source = parameter.source
    if isinstance(source, Key):
        return source.created
    return source if isinstance(source, Earlier) else None


def _check_references(operation: Operation, operations: dict[str, Operation]) -> None:
    for parameter in operation.parameters:
        reference = reference_of(parameter)
        if reference is None:
            continue
        place = f"{operation.place}, {parameter.name}"
        origin = operations.get(reference.operation)
        if origin is None:
            hint = did_you_mean(reference.operation, operations)
            raise UserError(
                f"{place}: there is no operation {reference.operation!r}{hint}; there are {', '.join(operations)}"
            )
        names = [one.name for one in origin.parameters]
        if not origin.has_result and reference.field not in names:
            raise UserError(
                f"{place}: {origin.name} returns nothing, so name one of its arguments ({', '.join(names) or 'none'}): "
                f'earlier("{origin.name}", "NAME")'
            )


def _common_key(operations: list[Operation]) -> Key | None:
    keyed = [operation for operation in operations if operation.key is not None]
    if not keyed:
        return None
    first = keyed[0]
    key = next(parameter.source for parameter in first.parameters if isinstance(parameter.source, Key))
    for operation in operations:
        keys = [parameter.source for parameter in operation.parameters if isinstance(parameter.source, Key)]
        creates = key.created is not None and key.created.operation == operation.name
        if len(keys) > 1:
            raise UserError(
                f"{operation.place} has two keys, so the keys are not independent; "
                "replace key(...) by a list of values in all operations"
            )
        if creates and keys:
            raise UserError(f"{operation.place} creates the keys, so it cannot take one")
        if not keys and not creates:
            raise UserError(
                f"{operation.place} has no key(), but {first.name} has one. Each key is checked alone, so give every "
                "operation a key, or leave this one out, or replace key(...) by a list of values everywhere"
            )
        if keys and keys[0] != key:
            raise UserError(f"{operation.place}: its key(...) differs from that of {first.name}; use the same in both")
    return key


def _check_can_start(place: str, operations: list[Operation]) -> None:
    """Each operation must be reachable from one that needs no earlier call."""
    reached: set[str] = set()
    waiting = [operation for operation in operations if operation.weight]
    while waiting:
        ready = [operation for operation in waiting if _origins(operation) <= reached]
        if not ready:
            needed = ", ".join(sorted(_origins(waiting[0]) - reached))
            raise UserError(
                f"{place}: {waiting[0].name} can never be called, because it needs an earlier {needed}, "
                "which is never called either; give one of them another source of values"
            )
        reached |= {operation.name for operation in ready}
        waiting = [operation for operation in waiting if operation.name not in reached]


def _origins(operation: Operation) -> set[str]:
    references = map(reference_of, operation.parameters)
    return {reference.operation for reference in references if reference is not None}
