"""Method: an annotated method of a state machine, as a command.

Its arguments are encoded as a list, or as ``{"args": [...], "kwargs": {...}}`` if some are passed by name.
"""

import inspect
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import Any

from paxos_impl.errors import SetupError
from paxos_impl.library.annotations import Annotation, hints_of
from paxos_impl.library.values import pack, unpack

READ_ONLY_MARK = "_paxos_read_only"
_INVARIANT_MARK = "_torture_invariant"
"""Set by ``harness.invariant``. Such a method is part of a test, so no client may call it."""
_NOT_COMMANDS = ("apply", "snapshot", "restore")
_HELPER_ADVICE = "if it is not a command, begin its name with an underscore"


def pack_arguments(args: Sequence[Any], kwargs: Mapping[str, Any] | None) -> bytes:
    return pack({"args": args, "kwargs": kwargs} if kwargs else args)


class Method:
    def __init__(self, function: Callable[..., Any]) -> None:
        """Raises SetupError if the function cannot be a command."""
        self.function = function
        self.name = function.__qualname__.rpartition("<locals>.")[2]
        self.is_read_only: bool = getattr(function, READ_ONLY_MARK, False)
        deferring = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
        if any(test(function) for test in deferring):
            raise SetupError(f"{self.name} must return its result, without async or yield; {_HELPER_ADVICE}")
        hints = hints_of(function, self.name)
        parameters = list(inspect.signature(function).parameters.values())[1:]
        self._signature = inspect.Signature(parameters)
        self._annotations = {one.name: self._annotation_of(one, hints) for one in parameters}
        self._is_positional = all(one.kind <= one.POSITIONAL_OR_KEYWORD for one in parameters)
        self._exact_types = [annotation.exact for annotation in self._annotations.values()]
        self._vague = [name for name, annotation in self._annotations.items() if annotation.is_vague]
        self.result = Annotation(hints.get("return", Any), f"the result of {self.name}")

    def encode_arguments(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bytes:
        """Raises ValueError or TypeError if the method would not receive these arguments."""
        encoded = pack_arguments(args, kwargs)
        self.decode_arguments(encoded)
        if self._vague:
            for name, value in self._bind(args, kwargs).arguments.items():
                if name in self._vague:
                    self._annotations[name].check_round_trip(value)
        return encoded

    def decode_arguments(self, encoded: bytes) -> tuple[Sequence[Any], dict[str, Any]]:
        args, kwargs = unpack(encoded), {}
        if type(args) is dict:
            args, kwargs = args["args"], args["kwargs"]
        elif self._is_positional and len(args) == len(self._annotations):
            if [*map(type, args)] == self._exact_types:
                return args, kwargs
            return list(map(Annotation.convert, self._annotations.values(), args)), kwargs
        bound = self._bind(args, kwargs)
        for name, value in bound.arguments.items():
            bound.arguments[name] = self._annotations[name].convert(value)
        return bound.args, bound.kwargs

    def _bind(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> inspect.BoundArguments:
        try:
            return self._signature.bind(*args, **kwargs)
        except TypeError as error:
            raise ValueError(f"{self.name}({', '.join(self._annotations)}): {error}") from None

    def _annotation_of(self, parameter: inspect.Parameter, hints: dict[str, Any]) -> Annotation:
        if parameter.name not in hints:
            raise SetupError(f"{self.name} needs an annotation for {parameter.name!r}; {_HELPER_ADVICE}")
        hint = hints[parameter.name]
        if parameter.kind == parameter.VAR_POSITIONAL:
            hint = tuple[hint, ...]  # type: ignore[valid-type]
        elif parameter.kind == parameter.VAR_KEYWORD:
            hint = dict[str, hint]  # type: ignore[valid-type]
        return Annotation(hint, f"the argument {parameter.name!r} of {self.name}")


method_of = cache(Method)


def command_functions(machine: type) -> dict[str, Callable[..., Any]]:
    """The public methods of a class."""
    return {
        name: function
        for name, function in inspect.getmembers_static(machine, inspect.isfunction)
        if name[0] != "_" and name not in _NOT_COMMANDS and not hasattr(function, _INVARIANT_MARK)
    }


def commands_of(machine: type) -> dict[str, Method]:
    """Raises SetupError."""
    return {name: method_of(function) for name, function in command_functions(machine).items()}


def no_such_command(machine: str, operation: str, commands: Mapping[str, Method]) -> str:
    return f"{machine} has no command {operation!r}; it has {', '.join(commands)}"
