"""Checksums of a state that are the same in every process, whatever its hash seed."""

import hashlib
import zlib
from collections import Counter
from collections.abc import Collection, Mapping
from typing import Any

import msgspec

from paxos_impl.library.safety.shapes import Shape, attributes_of, content_of, is_mutable, shape_of
from paxos_impl.library.values import SCALARS

_SUM_BYTES = 6
_MODULUS = 1 << 8 * _SUM_BYTES
_PATH_LENGTH_MAX = 100
_PATHS_MAX = 200
_PATHS_SENT = 300
_CLASS = ".__class__"


class Fingerprint(msgspec.Struct, frozen=True, array_like=True):
    """Describes a state twice, so that new code can change either its attributes or its snapshots."""

    attributes: dict[str, int]
    """A path such as ``accounts[].balance`` -> the checksum of all values there."""
    snapshot: int | None
    """The checksum of the snapshot; None if none could be made."""
    unsaved: frozenset[str] = frozenset()
    """The paths that ``restore`` left alone. Those of which both states say so, such as a start time, do not count."""
    is_filled: bool = False
    """New fields hold values that the snapshot leaves out (``rollout.py``)."""

    def changed_path(self, later: Fingerprint) -> str | None:
        """Where the later state differs. Attributes and fields that only the later one has do not count."""
        if self._has_snapshot_of(later):
            return None
        missing = self.attributes.keys() - later.attributes.keys() - self.unsaved
        return self.differing_path(later) or min(missing, default=None)

    def differing_path(self, other: Fingerprint) -> str | None:
        """Where the states differ, among the attributes and fields that both have."""
        if self._has_snapshot_of(other):
            return None
        compared = (self.attributes.keys() & other.attributes.keys()) - (self.unsaved & other.unsaved)
        return min((path for path in compared if self.attributes[path] != other.attributes[path]), default=None)

    def reinterpreted_path(self, later: Fingerprint, names: Collection[str]) -> str | None:
        """Where these attributes of the later state have other values, even if they are stored alike."""
        sums = {path: total for path, total in self.without_classes().items() if attribute_of(path) in names}
        return Fingerprint(sums, None).differing_path(later)

    def without_classes(self) -> dict[str, int]:
        return {path: total for path, total in self.attributes.items() if not path.endswith(_CLASS)}

    def abridged(self) -> Fingerprint:
        """Only the shortest paths, so that it fits in a message."""
        paths = sorted(self.attributes, key=lambda path: (len(path), path))[:_PATHS_SENT]
        attributes = {path: self.attributes[path] for path in paths}
        return Fingerprint(attributes, self.snapshot, self.unsaved.intersection(paths), self.is_filled)

    def _has_snapshot_of(self, other: Fingerprint) -> bool:
        return self.snapshot is not None and self.snapshot == other.snapshot


def attribute_of(path: str) -> str:
    return path.partition(".")[0].partition("[")[0]


def sum_attributes(attributes: Mapping[str, Any], owner: object) -> dict[str, int]:
    """The checksums by path. References back to ``owner`` are not followed."""
    sums = {}
    for name, value in attributes.items():
        sums.update(_sum_by_path(name, value, {id(owner)}))
    return sums


def sum_without_order(value: Any, keeps_lists: bool = False) -> int:
    """The checksum of a decoded value. By default it ignores even the order of lists, which may have been sets."""
    if isinstance(value, dict) or (keeps_lists and isinstance(value, list | tuple)):
        entries = value.items() if isinstance(value, dict) else enumerate(value)
        parts = [b"%d:%d" % tuple(sum_without_order(one, keeps_lists) for one in entry) for entry in entries]
    elif isinstance(value, list | tuple):
        parts = [b"%d" % sum_without_order(item) for item in value]
    elif isinstance(value, msgspec.msgpack.Ext):
        parts = [bytes(value.data)]
    else:
        parts = [content_of(value)]
    return int.from_bytes(_hash(b",".join(sorted(parts))))


def _sum_by_path(name: str, root: Any, seen: set[int], is_key: bool = False) -> dict[str, int]:
    """Each value is hashed with its *place*, the keys and indexes that lead to it, and added to its path's sum."""
    sums: Counter[str] = Counter()
    classes: Counter[str] = Counter()
    pending = [(name, b"", root)]
    while pending:
        path, place, value = pending.pop()
        shape = shape_of(value.__class__)
        if shape is Shape.VALUE:
            sums[path] += int.from_bytes(_hash(place + b"=" + content_of(value)))
            continue
        if shape is Shape.OPAQUE or id(value) in seen:
            continue
        if is_mutable(value.__class__):
            seen.add(id(value))
        place = _hash(place)
        if shape is Shape.OBJECT or hasattr(value, "_field_defaults"):
            sums[path] += int.from_bytes(place)
            classes[path] += _sum_of_class(place, value)
            has_room = len(path) < _PATH_LENGTH_MAX and len(sums) < _PATHS_MAX  # a tree has a path for each node
            for field, item in _fields(value, is_key).items():
                pending.append((f"{path}.{field}" if has_room else path, place + content_of(field), item))
        else:
            sums[path] += int.from_bytes(_hash(b"%b#%d" % (place, len(value))))
            inner = f"{path}[]"[:_PATH_LENGTH_MAX]
            entries = _entries(value, shape, seen)
            pending += [(inner, place + key, item) for key, item in entries]
            if shape is not Shape.SEQUENCE and not SCALARS.issuperset(map(type, value)):
                classes[path] += sum(map(_sum_of_class, (place + key for key, _ in entries), value, strict=False))
    if not is_key:
        sums.update({path + _CLASS: total for path, total in classes.items() if total})
    return {path: total % _MODULUS for path, total in sums.items()}


def _sum_of_class(place: bytes, record: Any) -> int:
    """A tag stands for its class, which may be renamed."""
    kind = record.__class__
    if shape_of(kind) is not Shape.OBJECT and not hasattr(kind, "_field_defaults"):
        return 0
    tag = kind.__struct_config__.tag if isinstance(record, msgspec.Struct) else None
    return zlib.crc32(content_of(kind.__name__ if tag is None else tag)) * int.from_bytes(_hash(place))


def _fields(record: Any, is_key: bool) -> dict[str, Any]:
    """A key has one sum for all its fields. Those at their default are left out, so that an upgrade can add one."""
    is_named_tuple = hasattr(type(record), "_field_defaults")
    fields: dict[str, Any] = record._asdict() if is_named_tuple else attributes_of(record)
    if not is_key:
        return fields
    declared = getattr(record, "__dataclass_fields__", {})
    defaults = record._field_defaults if is_named_tuple else {name: field.default for name, field in declared.items()}
    return {name: item for name, item in fields.items() if name not in defaults or item != defaults[name]}


def _entries(container: Any, shape: Shape, seen: set[int]) -> list[tuple[bytes, Any]]:
    if shape is Shape.SEQUENCE:
        return [(b"%d" % index, item) for index, item in enumerate(container)]
    if shape is Shape.SET:
        return [(_key_content(item, seen), None) for item in container]
    return [(_key_content(key, seen), item) for key, item in container.items()]


def _key_content(key: Any, seen: set[int]) -> bytes:
    if shape_of(key.__class__) is Shape.VALUE:
        return content_of(key)
    return b"%d" % sum(_sum_by_path("", key, seen, is_key=True).values())


def _hash(data: bytes) -> bytes:
    return hashlib.blake2s(data, digest_size=_SUM_BYTES).digest()
