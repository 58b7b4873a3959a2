"""The encoding of a call's arguments, which is the same for every client.

They are a list, or ``{"args": [...], "kwargs": {...}}`` if some are passed by name. If they hold an object whose
``__post_init__`` has run, that list or map has MessagePack's widest header.

A client without the machine's class cannot tell whether more than plain values would arrive. So it sends the map with a
*description* of their classes, which the leader checks and removes.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import UTC, datetime, time
from functools import lru_cache
from typing import Any

import msgspec

from paxos_impl.library.classes import PLAIN, ZONED_DATETIME, ZONED_TIME, Counts, count_classes, name_of_class
from paxos_impl.library.values import SCALARS, children, pack, post_init_of, unpack
from paxos_impl.storage.msgpack_headers import array_header

WIDEST = WIDEST_ARRAY, WIDEST_MAP = b"\xdd", b"\xdf"
DESCRIBED = (b"\x83", WIDEST_MAP + (3).to_bytes(4))
"""How arguments with a description begin."""
Description = dict[int | str, Counts]
"""An argument's position or name -> its classes."""
_SIMPLE = SCALARS - {time}
"""The class of such a value is its whole description."""


class _Described(msgspec.Struct, forbid_unknown_fields=True):
    args: list[msgspec.Raw]
    kwargs: dict[str, msgspec.Raw]
    classes: Description


_encode = msgspec.msgpack.Encoder().encode
_decode_described = msgspec.msgpack.Decoder(_Described).decode


def pack_arguments(args: Sequence[Any], kwargs: Mapping[str, Any] | None) -> bytes:
    content = {"args": args, "kwargs": kwargs} if kwargs else args
    encoded = pack(content)
    return _widened(encoded, content) if _has_initialised_object(content) else encoded


def pack_described(args: Sequence[Any], kwargs: Mapping[str, Any] | None) -> bytes:
    """Plain values need no description, and msgspec alone encodes them as ``pack`` does."""
    try:
        if kwargs:
            if _are_plain((*args, *kwargs.values())):
                return _encode({"args": args, "kwargs": kwargs})
        elif PLAIN.issuperset(map(type, args)):
            return _encode(args)
        elif _SIMPLE.issuperset(map(type, args)):
            return _encode({"args": args, "kwargs": {}, "classes": _describe_simple(*map(type, args))})
        elif _are_plain(args):
            return _encode(args)
    except OverflowError:
        pass
    kwargs = kwargs or {}
    description = describe_arguments(args, kwargs)
    packed = pack(args)
    if not description and not kwargs and not _has_extension(packed):
        return packed
    content = {"args": msgspec.Raw(packed), "kwargs": kwargs and msgspec.Raw(pack(kwargs)), "classes": description}
    encoded = _encode(content)
    return _widened(encoded, content) if _has_initialised_object((*args, *kwargs.values())) else encoded


def pack_for_apply(args: Sequence[Any], kwargs: Mapping[str, Any] | None) -> bytes:
    """For a client that knows that the class has a hand-written ``apply``."""
    if not kwargs and (_SIMPLE.issuperset(map(type, args)) or _are_plain(args)):
        return _encode(args)
    return arguments_for_apply(pack_arguments(args, kwargs), describe_arguments(args, {}))


def describe_arguments(args: Sequence[Any], kwargs: Mapping[str, Any]) -> Description:
    description: Description = {}
    placed: list[tuple[int | str, Any]] = [*enumerate(args), *kwargs.items()]
    for place, value in placed:
        if type(value) not in PLAIN and (counts := count_classes(value)):
            description[place] = counts
    return description


@lru_cache(maxsize=256)
def _describe_simple(*kinds: Any) -> Description:
    names = {place: name_of_class(kind) for place, kind in enumerate(kinds) if kind not in PLAIN}
    return {place: [(name, 1)] for place, name in names.items() if name}


def split_description(encoded: bytes) -> tuple[bytes, Description]:
    """The arguments as ``pack_arguments`` encodes them, and their description."""
    described = _decode_described(encoded)
    content = {"args": described.args, "kwargs": described.kwargs} if described.kwargs else described.args
    bare = _encode(content)
    return _widened(bare, content) if encoded[:1] == WIDEST_MAP else bare, described.classes


def unpack_arguments(encoded: bytes) -> tuple[Sequence[Any], dict[str, Any]]:
    content = unpack(encoded)
    return (content["args"], content["kwargs"]) if type(content) is dict else (content, {})


def arguments_for_apply(encoded: bytes, description: Description) -> bytes:
    """A hand-written ``apply`` reads no extensions. Raises ValueError or OverflowError if the arguments need one."""
    args, kwargs = unpack_arguments(encoded)
    if kwargs:
        raise ValueError("a hand-written apply takes no arguments by name")
    for counts in description.values():
        for kind, _ in counts:
            if kind in (ZONED_DATETIME, ZONED_TIME):
                raise ValueError(f"a hand-written apply cannot receive a {kind.name}; send it in UTC, or as a string")
    return _encode(args)


def _are_plain(values: Collection[Any]) -> bool:
    for value in values:
        kind = type(value)
        if kind in PLAIN or (kind is datetime and value.tzinfo is UTC):
            continue
        if kind is dict:
            if not (PLAIN.issuperset(map(type, value)) and _are_plain(value.values())):
                return False
        elif (kind is not list and kind is not tuple) or not _are_plain(value):
            return False
    return True


def _has_extension(encoded: bytes) -> bool:
    codes: list[int] = []
    msgspec.msgpack.decode(encoded, ext_hook=lambda code, data: codes.append(code))
    return bool(codes)


def _widened(encoded: bytes, content: Collection[Any]) -> bytes:
    header = WIDEST_MAP if isinstance(content, dict) else WIDEST_ARRAY
    return header + len(content).to_bytes(4) + encoded[len(array_header(len(content))) :]


def _has_initialised_object(container: Any) -> bool:
    for value in children(container):
        if type(value) not in SCALARS and (post_init_of(value.__class__) or _has_initialised_object(value)):
            return True
    return False
