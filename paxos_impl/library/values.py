"""Encodes values as MessagePack, with the same bytes on every replica.

msgspec writes a set in the order of its hashes, so sets are sorted first. ``pack`` also keeps what msgspec would
refuse or lose: integers beyond 64 bits, time zones, records as keys, and fields that begin with an underscore.
"""

import copy
import dataclasses
from collections.abc import Collection
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from functools import lru_cache
from typing import Any
from uuid import UUID
lazy from zoneinfo import ZoneInfo

import msgspec

_BIG_INTEGER, _ZONED_TIME, _COMPOUND_KEY = 113, 114, 115
"""MessagePack extension codes. They are stored in logs and snapshots."""
MAPPINGS = (dict, frozendict)
SCALARS = frozenset({type(None), bool, int, float, str, bytes, Decimal, UUID, date, time, timedelta})
LEAVES = {kind.__name__.lower().removesuffix("type"): kind for kind in (*SCALARS, datetime, bytearray, memoryview)}
"""The types without parts, by their name in a schema."""


class _Extension:
    """Unlike msgspec's ``Ext``, this can be a key."""

    def __init__(self, code: int, data: bytes) -> None:
        self.ext = msgspec.msgpack.Ext(code, data)


class _RecordKey(dict[str, Any]):
    """The fields of a record that is a key, until they are converted to its class."""

    __hash__ = object.__hash__  # type: ignore[assignment]


def _encode_extension(value: Any) -> msgspec.msgpack.Ext:
    if type(value) is not _Extension:
        raise TypeError(f"Encoding objects of type {type(value).__name__} is unsupported")
    return value.ext


def _decode_extension(code: int, data: memoryview) -> Any:
    if code == _BIG_INTEGER:
        return int.from_bytes(data, signed=True)
    if code == _COMPOUND_KEY:
        return _as_key(unpack(data))
    if code == _ZONED_TIME:
        return _zoned_time(*unpack(data))
    return msgspec.msgpack.Ext(code, bytes(data))


def _as_key(value: Any) -> Any:
    if type(value) is list:
        return tuple(map(_as_key, value))
    return _RecordKey(value) if type(value) is dict else value


def _zoned_time(text: str, zone: str | None, fold: int) -> datetime:
    moment = datetime.fromisoformat(text)
    return moment.replace(tzinfo=ZoneInfo(zone), fold=fold) if zone else moment


_encode = msgspec.msgpack.Encoder(enc_hook=_encode_extension).encode
unpack = msgspec.msgpack.Decoder(ext_hook=_decode_extension).decode


@lru_cache(maxsize=1024)
def field_names(kind: Any) -> tuple[str, ...]:
    """The fields of a dataclass, an attrs class or a Struct. Other types have none."""
    if dataclasses.is_dataclass(kind):
        return tuple(field.name for field in dataclasses.fields(kind))
    if issubclass(kind, msgspec.Struct):
        return tuple(kind.__struct_fields__)
    return tuple(field.name for field in getattr(kind, "__attrs_attrs__", ()))


@lru_cache(maxsize=1024)
def post_init_of(kind: Any) -> Any:
    return getattr(kind, "__post_init__", None) or getattr(kind, "__attrs_post_init__", None)


def children(value: Any) -> Collection[Any]:
    """The values directly inside a container or a record."""
    if isinstance(value, (list, tuple, set, frozenset)):
        return value
    if isinstance(value, MAPPINGS):
        return [*value, *value.values()]
    return [getattr(value, name, None) for name in field_names(value.__class__)]


class SortingEncoder:
    """Encodes like msgspec, but sorts every set."""

    def __init__(self) -> None:
        self._scalars = SCALARS

    def encode(self, value: Any) -> bytes:
        return _encode(self.prepare(value))

    def prepare(self, value: Any) -> Any:
        """What msgspec should encode in place of this value."""
        if type(value) in self._scalars:
            return value
        if isinstance(value, (list, tuple)):
            return value if self._are_scalars(value) else tuple(map(self.prepare, value))
        if isinstance(value, MAPPINGS):
            if self._are_scalars(value) and self._are_scalars(value.values()):
                return value
            return {self.prepare_key(key): self.prepare(item) for key, item in value.items()}
        if isinstance(value, (set, frozenset)):
            return self.prepare_set(value)
        if names := field_names(value.__class__):
            return self._prepare_record(value, names)
        return self.prepare_other(value)

    def prepare_key(self, key: Any) -> Any:
        return self.prepare(key)

    def prepare_set(self, members: Collection[Any]) -> tuple[Any, ...]:
        if set(map(type, members)) in ({str}, {int}):
            return tuple(self.prepare(sorted(members)))
        return tuple(sorted(map(self.prepare, members), key=_encode))

    def prepare_fields(self, record: Any, names: tuple[str, ...]) -> dict[str, Any]:
        return {name: self.prepare(getattr(record, name)) for name in names if not name.startswith("_")}

    def prepare_other(self, value: Any) -> Any:
        return value

    def _prepare_record(self, record: Any, names: tuple[str, ...]) -> Any:
        if not isinstance(record, msgspec.Struct):
            return self.prepare_fields(record, names)
        prepared = copy.copy(record)  # its class may have a tag, or rename its fields
        for name in names:
            msgspec.structs.force_setattr(prepared, name, self.prepare(getattr(record, name)))
        return prepared

    def _are_scalars(self, values: Collection[Any]) -> bool:
        return self._scalars.issuperset(map(type, values))


class UnsetField(TypeError):
    """A dataclass holds ``msgspec.UNSET``, which releases up to 0.6.0 cannot encode."""


class LosslessEncoder(SortingEncoder):
    def __init__(self, refuses_unset: bool = False) -> None:
        super().__init__()
        self.refuses_unset = refuses_unset

    def pack(self, value: Any) -> bytes:
        """Encode a value so that ``unpack`` and its annotation bring it back."""
        try:
            return _encode(self.prepare(value))
        except OverflowError:
            with_big_integers = copy.copy(self)
            with_big_integers._scalars = SCALARS - {int}
            return with_big_integers.encode(value)

    def prepare_key(self, key: Any) -> Any:
        if type(key) in self._scalars or (type(key) is tuple and self._are_scalars(key)):
            return key
        return _Extension(_COMPOUND_KEY, self.encode(key))

    def prepare_fields(self, record: Any, names: tuple[str, ...]) -> dict[str, Any]:
        fields = {}
        for name in names:
            value = getattr(record, name)
            if type(value) in self._scalars:
                fields[name] = value
            elif value is not msgspec.UNSET:
                fields[name] = self.prepare(value)
            elif self.refuses_unset:
                raise UnsetField(f"{type(record).__name__}.{name} is UNSET")
        return fields

    def prepare_other(self, value: Any) -> Any:
        if type(value) is int and value.bit_length() >= 64:
            return _Extension(_BIG_INTEGER, value.to_bytes(value.bit_length() // 8 + 1, signed=True))
        if isinstance(value, datetime) and value.tzinfo not in (None, UTC):
            zone = getattr(value.tzinfo, "key", None)
            return _Extension(_ZONED_TIME, _encode((value.isoformat(), zone, value.fold)))
        return value


pack = LosslessEncoder().pack


def find_tuples(value: Any) -> Any:
    """Where a plain value has tuples: whether it is one, and the same for its items by position. None if nowhere."""
    if not isinstance(value, (*MAPPINGS, list, tuple)):
        return None
    items = value.values() if isinstance(value, MAPPINGS) else value
    inside = {place: found for place, item in enumerate(items) if (found := find_tuples(item))}
    return (type(value) is tuple, inside) if inside or type(value) is tuple else None


def with_tuples(decoded: Any, found: Any) -> Any:
    is_tuple, inside = found
    keys = list(decoded) if isinstance(decoded, dict) else range(len(decoded))
    for place, inner in inside.items():
        decoded[keys[place]] = with_tuples(decoded[keys[place]], inner)
    return tuple(decoded) if is_tuple else decoded
