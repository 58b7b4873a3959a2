"""How the checks see a live Python object: as a container, as named attributes, as a plain value, or not at all."""

import enum
import functools
import io
import itertools
import queue
import random
import sys
import types
from collections import ChainMap, UserDict, UserList, deque
from typing import Any

from paxos_impl.state_machine import StateMachine


class Shape(enum.Enum):
    VALUE = enum.auto()
    MAPPING = enum.auto()
    SEQUENCE = enum.auto()
    SET = enum.auto()
    OBJECT = enum.auto()
    OPAQUE = enum.auto()
    """A lock, a logger, a file, a function or the like."""


_SHAPES: list[tuple[tuple[type, ...], Shape]] = [
    ((types.NoneType, int, float, str, bytes, enum.Enum), Shape.VALUE),
    ((random.SystemRandom, type, types.MethodType, types.BuiltinFunctionType), Shape.OPAQUE),
    ((random.Random, itertools.count, io.BytesIO, io.StringIO), Shape.VALUE),
    ((dict, frozendict, UserDict, ChainMap, types.MappingProxyType), Shape.MAPPING),
    ((list, tuple, deque, UserList), Shape.SEQUENCE),
    ((set, frozenset), Shape.SET),
    ((StateMachine, types.SimpleNamespace, queue.Queue), Shape.OBJECT),
]


@functools.cache
def shape_of(kind: Any) -> Shape:
    for bases, shape in _SHAPES:
        if issubclass(kind, bases):
            return shape
    if hasattr(kind, "tobytes"):
        return Shape.VALUE
    if hasattr(kind, "__dataclass_fields__"):
        return Shape.OBJECT
    package, _, _ = kind.__module__.partition(".")
    if package not in sys.stdlib_module_names:
        return Shape.OBJECT
    is_comparable = kind.__eq__ is not object.__eq__ and kind.__repr__ is not object.__repr__
    return Shape.VALUE if is_comparable and package != "weakref" else Shape.OPAQUE


def content_of(value: Any) -> bytes:
    """What a plain value holds. It is the same in every process."""
    kind = type(value)
    if kind is int:
        return b"%x" % value  # Python limits the length of decimal numbers
    if kind is str:
        return b"'" + str.encode(value, errors="surrogatepass")
    if kind is bytes:
        return b"b'%b" % value
    if isinstance(value, enum.Enum):
        value = value.name
    elif isinstance(value, random.Random):
        value = value.getstate()
    elif isinstance(value, io.BytesIO | io.StringIO):
        value = value.getvalue()
    elif hasattr(value, "tobytes"):
        value = value.tobytes()
    return ascii(value).encode()


def attributes_of(value: Any) -> dict[str, Any]:
    """An object's attributes, without those that its class declares as transient or as cached properties."""
    kind: Any = type(value)
    slots, ignored = _layout_of(kind)
    found = {name: getattr(value, name) for name in slots if hasattr(value, name)}
    found.update(getattr(value, "__dict__", {}))
    for name in ignored:
        found.pop(name, None)
    return found


def plain_attributes_of(machine: StateMachine) -> dict[str, bytes]:
    """The content of each attribute that holds a plain value."""
    attributes = attributes_of(machine).items()
    return {name: content_of(value) for name, value in attributes if shape_of(value.__class__) is Shape.VALUE}


@functools.cache
def is_mutable(kind: Any) -> bool:
    options = getattr(kind, "__dataclass_params__", None) or getattr(kind, "__struct_config__", None)
    return not issubclass(kind, tuple | frozenset | frozendict) and not getattr(options, "frozen", False)


@functools.cache
def _layout_of(kind: Any) -> tuple[list[str], list[str]]:
    """The names of a class's slots, and of the attributes that are not state."""
    members = [member for base in kind.__mro__ for member in vars(base).items()]
    slots = [name for name, member in members if isinstance(member, types.MemberDescriptorType)]
    ignored = [name for name, member in members if isinstance(member, functools.cached_property)]
    ignored += ["__dict__", "__orig_class__", *getattr(kind, "transient_attributes", ())]
    if issubclass(kind, StateMachine):
        ignored.append("cluster_version")
    return slots, ignored
