"""Carries an exception from a command to its caller, as names and plain values.

The caller looks the names up among the classes that it has already loaded. It imports nothing, and calls no constructor.
"""

import opcode
import signal
import sys
import traceback
from contextlib import suppress
from functools import cache, lru_cache
from types import FrameType, FunctionType, ModuleType
from typing import Any

import msgspec

from paxos_impl.errors import CallError, CommandFailed, NotExecuted, PaxosError
from paxos_impl.library.annotations import Annotation, hints_of
from paxos_impl.library.readers import ResultBuilder
from paxos_impl.library.results import encode_typed
from paxos_impl.library.values import SCALARS, unpack

ERROR_LENGTH_MAX = 1000
_VALUE_BYTES_MAX = 4096
_VALUES_MAX = 16
_KINDS = {kind.__name__: kind for kind in (*SCALARS, tuple, set, frozenset, frozendict)}
_NEVER_REBUILT = (PaxosError, StopIteration, StopAsyncIteration, BaseExceptionGroup)
"""The caller's code would take these for something else than a failed command."""

_Value = tuple[str, bytes]
"""The name of its type, and the packed value."""


class _Details(msgspec.Struct, omit_defaults=True):
    refused: bool = False
    classes: list[tuple[str, str]] = []
    """The module and name of the exception's class and its bases.

    The module of the command's method is "", because it may be ``__main__`` on one side only.
    """
    args: list[_Value] = []
    attributes: dict[str, _Value] = {}
    namesakes: list[tuple[str, str]] = []
    """Other classes of the node that have one of these names, and so cannot be the same class in a former module."""
    result: bytes | None = None
    """The command has not failed, but returned this."""


def failure(text: str, details: _Details | None = None) -> list[Any]:
    """The result of a command that has failed."""
    text = text[:ERROR_LENGTH_MAX].encode(errors="backslashreplace").decode()
    return [None, text] if details is None else [None, text, msgspec.msgpack.encode(details)]


def refusal(problem: str) -> list[Any]:
    """The result of a command that has not run any of its method."""
    return failure(f"the command was not executed: {problem}", _Details(refused=True))


def uncompared(command: str, encoded: bytes) -> list[Any]:
    """A result that replicas take for a failure."""
    return failure(f"{command} returned a result that needs a newer library in the client", _Details(result=encoded))


def uncompared_result(result: list[Any]) -> bytes | None:
    return _details_of(result).result


def _details_of(result: list[Any]) -> _Details:
    return msgspec.msgpack.decode(result[2], type=_Details) if len(result) > 2 else _Details()


def raised(command: str, error: BaseException, module: str) -> list[Any]:
    """The result of a command that has raised ``error``, in a method from ``module``."""
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    is_ours = frame.f_globals.get("__package__") == __package__
    where = "" if is_ours else f" at {frame.f_code.co_filename.rpartition('/')[2]}:{line}"
    text = f"{command} raised {type(error).__name__}{where}: {text_of(error)}"
    kind: Any = type(error)
    classes, namesakes = _names_of(kind, module)
    try:
        args = [_pack_value(value) for value in error.args[:_VALUES_MAX]]
        attributes = {name: _pack_value(value) for name, value in list(vars(error).items())[:_VALUES_MAX]}
        return failure(text, _Details(False, classes, args, attributes, namesakes))
    except Exception:
        return failure(text, _Details(False, classes, namesakes=namesakes))


def text_of(error: BaseException) -> str:
    try:
        return str(error)
    except BaseException as further:
        if is_from_signal(further):
            raise
        return "(its message cannot be printed)"


def is_from_signal(error: BaseException) -> bool:
    """Whether a signal has interrupted the command. That happens on one replica only, so it is not a result."""
    step = error.__traceback__
    if step is None or isinstance(error, Exception):
        return False
    while step.tb_next is not None:
        caller, step = step.tb_frame, step.tb_next
        if _is_given(step.tb_frame, caller) or _is_installed_handler(step.tb_frame):
            return True
    if not isinstance(error, KeyboardInterrupt):
        return False
    instruction = step.tb_frame.f_code.co_code[step.tb_lasti]  # Python's own handler has no frame
    return opcode.opname[instruction] != "RAISE_VARARGS"


def _is_given(frame: FrameType, caller: FrameType) -> bool:
    """A handler receives the frame that it interrupts, perhaps in ``*args``."""
    for value in frame.f_locals.values():
        last = value[-1] if type(value) is tuple and value else value
        if last is caller:
            return True
    return False


def _is_installed_handler(frame: FrameType) -> bool:
    handlers = map(signal.getsignal, (signal.SIGTERM, signal.SIGINT, signal.SIGHUP))
    return any(getattr(handler, "__code__", None) is frame.f_code for handler in handlers)


def _name_of(kind: type, module: str) -> tuple[str, str]:
    return "" if kind.__module__ == module else kind.__module__, kind.__qualname__


@lru_cache(maxsize=256)
def _names_of(kind: Any, module: str) -> tuple[list[tuple[str, str]], list[tuple[str, str]]]:
    """The ``classes`` and ``namesakes`` of the details. A class that the module imports also counts as its own."""
    classes = []
    namesakes = []
    for base in kind.__mro__[:-1]:
        home, name = _name_of(base, module)
        classes.append((home, name))
        namesakes += sorted(_name_of(other, module) for other in _visible(name, module) - {base})
        if home and _globals_of(module).get(name) is base:
            classes.append(("", name))
    return classes, namesakes


def _globals_of(module: str) -> dict[str, Any]:
    return getattr(sys.modules.get(module), "__dict__", {})


def _is_standard(module: str) -> bool:
    return module.partition(".")[0] in sys.stdlib_module_names


def _visible(name: str, module: str) -> set[type[Exception]]:
    """The exceptions of this name in the module, and in those from which it imports, except the standard library."""
    modules = {module}
    for value in list(_globals_of(module).values()):
        if isinstance(value, ModuleType):
            modules.add(value.__name__)
        elif isinstance(value, type | FunctionType):
            modules.add(value.__module__)
    values = [_globals_of(one).get(name) for one in modules]
    errors = [value for value in values if isinstance(value, type) and issubclass(value, Exception)]
    return {kind for kind in errors if not _is_standard(kind.__module__)}


def _pack_value(value: Any) -> _Value:
    with suppress(Exception):
        packed = encode_typed(value)
        if len(packed) <= _VALUE_BYTES_MAX:
            return type(value).__name__, packed
    return "str", encode_typed(f"<{type(value).__name__} that cannot be sent>")


def error_of(result: list[Any], module: str | None) -> CallError:
    """The exception for a failure. Given the method's ``module``, it is also an instance of the class that was raised."""
    text = result[1]
    details = _details_of(result)
    if details.refused:
        return NotExecuted(text)
    error = CommandFailed(text)
    if module is not None:
        with suppress(Exception):  # a class may refuse to be subclassed
            error = _rebuild(result, details, module) or error
    if details.classes:
        _, name = details.classes[0]
        vars(error)["exception_name"] = name.rpartition(".")[2]
    return error


def _rebuild(result: list[Any], details: _Details, module: str) -> CommandFailed | None:
    kind: Any = _closest_class(_with_moved(details, module), module)
    if kind is Exception or issubclass(kind, _NEVER_REBUILT):
        return None
    built_in: Any = next(base for base in kind.__mro__ if base.__module__ == "builtins")
    error: CommandFailed = built_in.__new__(_also_command_failed(kind))
    hints: dict[str, Any] = {}
    with suppress(PaxosError):
        hints = hints_of(kind.__init__, kind.__name__) | hints_of(kind, kind.__name__)
    error.args = tuple(_unpack_value(value, None) for value in details.args)
    vars(error).update({name: _unpack_value(value, hints.get(name)) for name, value in details.attributes.items()})
    vars(error)["_paxos_failure"] = (result, module)
    return error


def _with_moved(details: _Details, module: str) -> list[tuple[str, str]]:
    """The names under which this process knows the classes. The node may have one in another module."""
    names = []
    for home, name in details.classes:
        there = _globals_of(home or module).get(name)
        if isinstance(there, type) and issubclass(there, Exception):
            candidates = {_name_of(there, module)}
        elif _is_standard(home):
            candidates = set()
        else:
            candidates = {_name_of(kind, module) for kind in _visible(name, module)} - set(details.namesakes)
        names.append(candidates.pop() if len(candidates) == 1 else (home, name))
    return names


def _closest_class(names: list[tuple[str, str]], module: str) -> type[Exception]:
    """Descend from Exception as far as this process knows the classes. Of namesakes, the newest wins."""
    known: list[type[Exception]] = [Exception]
    for kind in known:
        known += [child for child in reversed(kind.__subclasses__()) if _name_of(child, module) in names]
    return min(known[1:], key=lambda kind: names.index(_name_of(kind, module)), default=Exception)


@cache
def _also_command_failed(kind: type[Exception]) -> type:
    def message(error: Any) -> str:
        (_, text, _), _ = error._paxos_failure
        return str(text)

    members = {
        "__module__": __name__,
        "__str__": message,
        "__setattr__": Exception.__setattr__,  # even a frozen dataclass must accept a traceback
        "__reduce__": lambda error: (error_of, error._paxos_failure),
    }
    return type(kind.__name__, (kind, CommandFailed), members)


def _unpack_value(value: _Value, hint: Any) -> Any:
    kind, packed = value
    decoded = unpack(packed)
    with suppress(ValueError, PaxosError):
        if hint is not None:
            return Annotation(hint, kind).convert(decoded, ResultBuilder)
    with suppress(msgspec.ValidationError):
        return msgspec.convert(decoded, _KINDS.get(kind, Any))
    return decoded
