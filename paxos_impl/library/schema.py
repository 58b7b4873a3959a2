"""Schema: the types of a machine's state and commands, as data. It is stored as JSON in logs and snapshots.

Members compare schemas byte by byte, so a schema holds nothing that varies between processes, such as a module's name.
A later release may add fields with defaults to these records, but must not change what the present ones mean.
"""

import enum
from typing import Any, get_origin

import msgspec
from msgspec import inspect as types

from paxos_impl.library.factories import CONSTANT_FACTORIES
from paxos_impl.library.values import LEAVES, pack, post_init_of

COLLECTIONS = {"list": list, "vartuple": tuple, "set": set, "frozenset": frozenset}
DICTIONARIES = {"dict": dict, "frozendict": frozendict}
RECORDS = ("record", "typeddict")
OMITTED = "omitted default"
_LIMITS = ("gt", "ge", "lt", "le", "multiple_of", "pattern", "min_length", "max_length", "tz")


class Type(msgspec.Struct, frozen=True, omit_defaults=True):
    kind: str
    """One of ``LEAVES``, ``COLLECTIONS``, ``DICTIONARIES`` or ``RECORDS``, or tuple, union, enum, literal or any."""
    parts: tuple[Type, ...] = ()
    name: str = ""
    """The key of a record's or an enum's ``Definition``."""
    limits: dict[str, Any] = {}
    """The arguments of ``msgspec.Meta``."""
    values: tuple[Any, ...] = ()
    """What a literal allows."""


class Field(msgspec.Struct, frozen=True, omit_defaults=True):
    type: Type
    is_required: bool = False
    passing: str = ""
    """A parameter's kind, as ``inspect`` names it."""


class Definition(msgspec.Struct, omit_defaults=True):
    """A record, an enum, a command, or the state."""

    fields: dict[str, Field] = {}
    codes: dict[str, Any] = {}
    """Name -> what the data holds in its place: an enum member's value, a position, or a default that is omitted."""
    form: str = ""
    """"array" for a record that is stored by position; "flag" or "open" for an enum that takes further values."""
    tag: tuple[str, Any] | None = None
    result: Type | None = None


class Schema(msgspec.Struct, frozen=True):
    version: int
    state: Definition | None
    """None if the class has its own ``snapshot``."""
    commands: dict[str, Definition] | None
    """None if the class has its own ``apply``."""
    definitions: dict[str, Definition]


class Catalogue:
    """Describes types, and collects the records and enums in them."""

    def __init__(self) -> None:
        self.definitions: dict[str, Definition] = {}
        self.infos: dict[str, Any] = {}
        """What ``msgspec.inspect`` knows about each definition."""
        self.classes: dict[str, Any] = {}
        self.is_vague = False
        self.has_time = False
        self.is_native = True
        """msgspec alone encodes these types as ``pack`` does, and decodes them without running the user's code."""

    def describe(self, info: Any) -> Type:
        """Raises TypeError for a class that cannot be stored."""
        kind = type(info).__name__.removesuffix("Type").lower()
        limits = {name: getattr(info, name) for name in _LIMITS if getattr(info, name, None) is not None}
        if kind == "metadata":
            return self.describe(info.type)
        if kind == "enum" or hasattr(info, "fields"):
            return Type(kind if kind in ("enum", "typeddict") else "record", name=self._define(info))
        if kind == "literal":
            return Type(kind, values=tuple(sorted(info.values, key=repr)))
        if kind == "union":
            return Type(kind, tuple(sorted(map(self.describe, info.types), key=msgspec.json.encode)))
        if kind in (*LEAVES, *COLLECTIONS, *DICTIONARIES, "tuple"):
            parts = [getattr(info, name) for name in ("item_type", "key_type", "value_type") if hasattr(info, name)]
            inner = tuple(map(self.describe, getattr(info, "item_types", parts)))
            if kind in ("set", "frozenset", "datetime") or (kind in DICTIONARIES and inner[0].kind not in LEAVES):
                self.is_native = False
            self.has_time |= kind == "time"
            return Type(kind, inner, limits=limits)
        named = getattr(info, "cls", kind)
        if named not in (object, "any", "raw", "ext"):
            raise TypeError(getattr(named, "__name__", named))
        self.is_vague = True
        return Type("any")

    def _define(self, info: Any) -> str:
        name: str = info.cls.__name__
        while self.infos.setdefault(name, info).cls != info.cls:
            name += "'"
        if name not in self.definitions:
            definition = self.definitions[name] = Definition()  # before its fields, which may refer to it
            kind = self.classes[name] = get_origin(info.cls) or info.cls
            if isinstance(info, types.EnumType):
                _define_enum(definition, kind)
            else:
                self._define_record(definition, info, kind)
        return name

    def _define_record(self, definition: Definition, info: Any, kind: Any) -> None:
        definition.fields = {one.encode_name: Field(self.describe(one.type), one.required) for one in info.fields}
        is_special = any(one.name[:1] == "_" or one.default_factory not in CONSTANT_FACTORIES for one in info.fields)
        if is_special or post_init_of(kind):
            self.is_native = False
        if getattr(info, "tag_field", None):
            definition.tag = (info.tag_field, info.tag)
        if issubclass(kind, tuple) or getattr(info, "array_like", False):
            definition.form = "array"
            definition.codes = positions(definition.fields)
        elif issubclass(kind, msgspec.Struct) and kind.__struct_config__.omit_defaults:
            for one in info.fields:
                if one.default is not msgspec.NODEFAULT or one.default_factory in (list, dict, set):
                    definition.codes[one.encode_name] = code_of_default(one)


def code_of_default(field: types.Field) -> str:
    default = default_of(field)
    return f"{OMITTED} {'unset' if default is msgspec.UNSET else pack(default).hex()}"


def _define_enum(definition: Definition, kind: Any) -> None:
    definition.codes = {member.name: member.value for _, member in sorted(kind.__members__.items())}
    if issubclass(kind, enum.Flag):
        definition.form = "flag"
    elif kind._missing_.__module__ != "enum":
        definition.form = "open"


def positions(names: Any) -> dict[str, str]:
    return {name: f"position {place}" for place, name in enumerate(names, 1)}


def default_of(field: types.Field) -> Any:
    if field.default_factory is not msgspec.NODEFAULT:
        return field.default_factory()
    return msgspec.UNSET if field.default is msgspec.NODEFAULT else field.default
