"""Annotation: converts decoded values to an annotated type, and refuses to lose anything on the way."""

import reprlib
from collections.abc import Iterable, Iterator
from typing import Any, get_type_hints

import msgspec
from msgspec import inspect as types

from paxos_impl.errors import SetupError
from paxos_impl.library.values import SCALARS, pack, unpack

_RECORDS = (types.DataclassType, types.StructType, types.TypedDictType)
_EXACT = (str, int, float, bool, bytes, type(None))
_CLOCKS = {"now", "utcnow", "today", "time", "time_ns", "monotonic"}
_RANDOM_SOURCES = {"uuid1", "uuid4", "uuid7", "random", "randint", "urandom", "token_hex", "token_urlsafe"}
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
            self._type = types.type_info(hint)
        except Exception as error:
            raise SetupError(f"{name} has a type that cannot be stored: {error}") from error
        parts = _all_parts(self._type)
        custom = [part.cls for part in parts if isinstance(part, types.CustomType)]
        for kind in custom:
            if kind is not object:
                kind_name = getattr(kind, "__name__", kind)
                raise SetupError(f"{name} uses the type {kind_name}, which cannot be stored; {_SUPPORTED}")
        self.is_vague = bool(custom) or any(isinstance(part, types.AnyType) for part in parts)
        """Some part has no stated type, so only plain values come back from there."""
        self.records = [part.cls for part in parts if isinstance(part, _RECORDS)]
        self.exact = hint if hint in _EXACT else None
        """Decoded values of this type need no conversion."""

    def convert(self, decoded: Any) -> Any:
        """Raises ValueError if the value does not fit."""
        if type(decoded) is self.exact:
            return decoded
        try:
            value = msgspec.convert(decoded, self.hint, builtin_types=(bytes, bytearray))
            if self.records:
                _refuse_unknown_fields([decoded], self._type)
        except (msgspec.ValidationError, OverflowError) as error:
            raise ValueError(f"{self.name} does not fit its annotation: {error}{self._name_entry(decoded)}") from None
        return value

    def _name_entry(self, decoded: Any) -> str:
        """msgspec does not say which entry of a dictionary is at fault."""
        if isinstance(self._type, types.DictType) and isinstance(decoded, dict):
            for key, item in decoded.items():
                try:
                    msgspec.convert({key: item}, self.hint, builtin_types=(bytes, bytearray))
                except (msgspec.ValidationError, OverflowError):
                    return f", in the entry {reprlib.repr({key: item})}"
        return ""

    def check_round_trip(self, value: Any) -> Any:
        """Return the value as it would come back. Raises ValueError if that differs."""
        packed = pack(value)
        copy = self.convert(unpack(packed))
        if copy != value and repr(copy) != repr(value):  # NaN differs from itself
            raise ValueError(
                f"{self.name} is {reprlib.repr(value)}, but would arrive as {reprlib.repr(copy)}; annotate its exact type"
            )
        return copy


def _all_parts(root: types.Type) -> list[types.Type]:
    """The types inside a type, which may be recursive."""
    found = [root]
    for part in found:
        for inner in _direct_parts(part):
            if not any(inner is known for known in found):
                found.append(inner)
    return found


def _direct_parts(kind: types.Type) -> Iterator[types.Type]:
    for name in ("type", "item_type", "key_type", "value_type"):
        if hasattr(kind, name):
            yield getattr(kind, name)
    yield from getattr(kind, "types", ())
    yield from getattr(kind, "item_types", ())
    yield from (field.type for field in getattr(kind, "fields", ()))


def _refuse_unknown_fields(values: list[Any], kind: types.Type) -> None:
    """msgspec ignores a field that the class lacks. That would drop the data of a subclass, or of older code.

    All decoded values of one type are checked together, which is much faster for a large state.
    """
    if SCALARS.issuperset(map(type, values)):
        return
    for inner_values, inner_kind in _contents(values, kind):
        _refuse_unknown_fields(inner_values, inner_kind)


def _contents(values: list[Any], kind: types.Type) -> Iterator[tuple[list[Any], types.Type]]:
    """What these containers hold, by type. A value of another shape belongs to another member of a union."""
    maps = [value for value in values if isinstance(value, dict)]
    arrays = [value for value in values if isinstance(value, (list, tuple))]
    match kind:
        case types.UnionType() | types.Metadata():
            for part in _direct_parts(kind):
                yield values, part
        case types.StructType(array_like=True):
            yield from _fields([_by_name(items, kind) for items in arrays], kind)
        case types.DataclassType() | types.StructType() | types.TypedDictType():
            yield from _fields(maps, kind)
        case types.DictType():
            yield [key for entries in maps for key in entries], kind.key_type
            yield [item for entries in maps for item in entries.values()], kind.value_type
        case types.CollectionType():
            yield [item for items in arrays for item in items], kind.item_type
        case types.TupleType() | types.NamedTupleType():
            for place, part in enumerate(_direct_parts(kind)):
                yield [items[place] for items in arrays if place < len(items)], part


def _by_name(items: Iterable[Any], struct: Any) -> dict[Any, Any]:
    names = [struct.tag_field] if struct.tag_field else []
    names += [field.encode_name for field in struct.fields]
    return {names[place] if place < len(names) else place: item for place, item in enumerate(items)}


def _varies(factory: Any) -> bool:
    """Whether a default factory evidently reads a clock or draws a random value."""
    if factory is msgspec.NODEFAULT:
        return False
    code = getattr(factory, "__code__", None)
    names = {getattr(factory, "__name__", ""), *(code.co_names if code else ())}
    return bool(names & _CLOCKS or names & _RANDOM_SOURCES)


def _fields(records: list[dict[Any, Any]], kind: Any) -> Iterator[tuple[list[Any], types.Type]]:
    known = {field.encode_name for field in kind.fields}
    if tag_field := getattr(kind, "tag_field", None):
        records = [record for record in records if record.get(tag_field, kind.tag) == kind.tag]
        known.add(tag_field)
    if unknown := set().union(*records) - known:
        name = min(map(repr, unknown))
        raise msgspec.ValidationError(f"{kind.cls.__name__} has no field {name}, so its value would be lost")
    for field in kind.fields:
        if _varies(field.default_factory) and not all(field.encode_name in record for record in records):
            raise msgspec.ValidationError(
                f"{kind.cls.__name__}.{field.name} is missing, and each replica would make another default; supply it"
            )
        yield [record.get(field.encode_name) for record in records], field.type
