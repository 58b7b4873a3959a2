"""Annotation: converts decoded values to an annotated type, and refuses to lose anything on the way."""

import reprlib
from functools import partial
from typing import Any, get_type_hints

import msgspec
from msgspec import inspect as types

from paxos_impl.errors import SetupError
from paxos_impl.library.classes import compares_classes
from paxos_impl.library.factories import with_equal_defaults
from paxos_impl.library.readers import Builder, ExactStateBuilder, FieldChecker, StateBuilder
from paxos_impl.library.schema import Catalogue
from paxos_impl.library.values import pack, unpack

_EXACT = (str, int, float, bool, bytes, type(None))
_SUPPORTED = "use dict, list, tuple, set, a dataclass, an enum, Decimal, UUID, a date or a built-in scalar"


def hints_of(owner: Any, name: str) -> dict[str, Any]:
    """The evaluated annotations of a class or a function. Raises SetupError."""
    try:
        return get_type_hints(owner, include_extras=True)
    except Exception as error:
        raise SetupError(
            f"cannot evaluate the annotations of {name}: {error}; define or import these types at the top of the module"
        ) from error


class Annotation:
    def __init__(self, hint: Any, name: str) -> None:
        """Raises SetupError if values of this type cannot be stored."""
        self.hint = hint
        self.name = name
        try:
            msgspec.msgpack.Decoder(hint)
            self.info = types.type_info(hint)
        except Exception as error:
            raise SetupError(f"{name} has a type that cannot be stored: {error}") from error
        self._catalogue = catalogue = Catalogue()
        try:
            self._type = catalogue.describe(self.info)
        except TypeError as error:
            raise SetupError(f"{name} uses the type {error}, which cannot be stored; {_SUPPORTED}") from None
        self.is_vague = catalogue.is_vague
        """Some part has no stated type, so only plain values come back from there."""
        self.has_records = any(hasattr(one, "fields") for one in catalogue.infos.values())
        self.is_native = catalogue.is_native and not self.is_vague
        self.trusts_equality = not catalogue.has_time and all(map(compares_classes, catalogue.classes.values()))
        """A decoded value that equals the original has lost nothing."""
        self.exact = hint if hint in _EXACT else None
        """Decoded values of this type need no conversion."""

    def convert(self, decoded: Any, builder: type[Builder] | None = None) -> Any:
        """Without a ``builder``, records are new objects. Raises ValueError if the value does not fit."""
        if type(decoded) is self.exact:
            return decoded
        try:
            if builder is not None and (self.has_records or builder is ExactStateBuilder):
                return builder(self._catalogue).read(decoded, self._type)
            convert = partial(msgspec.convert, decoded, self.hint, builtin_types=(bytes, bytearray))
            if not self.has_records:
                return convert()
            checker = FieldChecker(self._catalogue)
            checker.read(decoded, self._type)
            return with_equal_defaults(convert, checker.factories, self._catalogue.classes.values())
        except (msgspec.ValidationError, ValueError, TypeError, OverflowError) as error:
            raise ValueError(f"{self.name} does not fit its annotation: {error}") from None

    def check_round_trip(self, value: Any) -> Any:
        """Return the value as it would come back. Raises ValueError if that differs."""
        packed = pack(value)
        copy = self.convert(unpack(packed), StateBuilder)
        if copy != value and repr(copy) != repr(value):  # NaN differs from itself
            raise ValueError(
                f"{self.name} is {reprlib.repr(value)}, but would arrive as {reprlib.repr(copy)}; annotate its exact type"
            )
        return copy
