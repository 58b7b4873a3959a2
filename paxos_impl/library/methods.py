"""Method: an annotated method of a state machine, as a command."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from itertools import repeat
from types import GenericAlias
from typing import Any

import msgspec

from paxos_impl.errors import SetupError
from paxos_impl.library.annotations import Annotation, hints_of
from paxos_impl.library.arguments import (
    WIDEST,
    Description,
    describe_arguments,
    pack_arguments,
    unpack_arguments,
)
from paxos_impl.library.classes import describe_loss, name_of_class
from paxos_impl.library.readers import Builder
from paxos_impl.library.schema import Catalogue, Definition, Field, positions
from paxos_impl.storage.msgpack_headers import array_header

READ_ONLY_MARK = "_paxos_read_only"
_INVARIANT_MARK = "_torture_invariant"
"""Set by ``harness.invariant``. Such a method is part of a test, so no client may call it."""
_NOT_COMMANDS = ("apply", "snapshot", "restore")
_HELPER_ADVICE = "if it is not a command, begin its name with an underscore"
_encode = msgspec.msgpack.Encoder().encode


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
        self._positional_names = [one.name for one in parameters if one.kind <= one.VAR_POSITIONAL]
        self._counts = range(sum(one.default is one.empty for one in parameters), len(parameters) + 1)
        self._decoders: dict[int, Callable[[bytes], Any]] = {}
        """The first byte of positional arguments -> msgspec's decoder, which is trusted if it has changed nothing."""
        for count in self._counts if self._is_positional else ():
            passed = list(self._annotations.values())[:count]
            if all(one.is_native for one in passed):
                hint = GenericAlias(tuple, tuple(one.hint for one in passed))
                self._decoders[array_header(count)[0]] = msgspec.msgpack.Decoder(hint).decode
        self._takes_scalars = all(one.exact for one in self._annotations.values())
        self._vague = [name for name, annotation in self._annotations.items() if annotation.is_vague]
        self._trusts_equality = all(one.trusts_equality for one in self._annotations.values())
        self.usual_description = self._describe_annotations()
        """That of arguments which have exactly their annotated class, and hold only plain values."""
        self.result = Annotation(hints.get("return", Any), f"the result of {self.name}")

    def encode_arguments(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bytes:
        """Raises ValueError or TypeError if the method would not receive these arguments."""
        try:
            encoded = _encode(args)
            decoded = None if kwargs else self._decoders[encoded[0]](encoded)
            if decoded == args and (self._trusts_equality or repr(decoded) == repr(args)):
                return encoded
        except Exception:
            pass  # the general way succeeds, or says what is wrong
        encoded = pack_arguments(args, kwargs)
        received, named = self.decode_arguments(encoded)
        if self._vague:
            for name, value in self._bind(args, kwargs).arguments.items():
                if name in self._vague:
                    self._annotations[name].check_round_trip(value)
        if not self._trusts_equality or [*received, *named.values()] != [*args, *kwargs.values()]:
            self.check_classes(describe_arguments(args, kwargs), received, named, lambda name: False)
        return encoded

    def check_classes(
        self, sent: Description, args: Sequence[Any], kwargs: dict[str, Any], may_be_former_name: Callable[[str], bool]
    ) -> None:
        """Raises ValueError if the decoded arguments lack a class that was sent."""
        names = self._positional_names
        for place, counts in sent.items():
            if isinstance(place, int):
                name = names[min(place, len(names) - 1)]
                value = args[place]
            else:
                name = place
                value = kwargs[name] if name in kwargs else args[names.index(name)]
            if loss := describe_loss(counts, value, may_be_former_name):
                raise ValueError(f"the argument {name!r} of {self.name} {loss}. Convert it, or annotate its exact type")

    def decode_arguments(self, encoded: bytes, keeps_objects: bool = True) -> tuple[Sequence[Any], dict[str, Any]]:
        try:
            args = self._decoders[encoded[0]](encoded)
            if self._takes_scalars or _encode(args) == encoded:
                return args, {}
        except Exception:
            pass
        args, kwargs = unpack_arguments(encoded)
        builder = Builder if encoded.startswith(WIDEST) and keeps_objects else None
        if not kwargs and self._is_positional and len(args) in self._counts:
            return list(map(Annotation.convert, self._annotations.values(), args, repeat(builder))), kwargs
        bound = self._bind(args, kwargs)
        for name, value in bound.arguments.items():
            bound.arguments[name] = self._annotations[name].convert(value, builder)
        return bound.args, bound.kwargs

    def describe(self, catalogue: Catalogue) -> Definition:
        fields = {}
        for name, one in self._signature.parameters.items():
            is_required = one.default is one.empty and one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)
            fields[name] = Field(catalogue.describe(self._annotations[name].info), is_required, one.kind.name)
        positional = [name for name, field in fields.items() if "POSITIONAL" in field.passing]
        return Definition(fields, positions(positional), result=catalogue.describe(self.result.info))

    def _describe_annotations(self) -> Description:
        description: Description = {}
        for place, (name, annotation) in enumerate(self._annotations.items() if self._is_positional else ()):
            is_class = isinstance(annotation.hint, type) and not annotation.is_vague
            if is_class and (kind := name_of_class(annotation.hint)):
                description[place] = description[name] = [(kind, 1)]
        return description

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


@cache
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
