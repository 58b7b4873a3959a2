"""Readers walk a decoded value along its ``Type``. They raise ValueError or TypeError if it does not fit."""

import operator
import reprlib
from contextlib import suppress
from functools import cache, reduce
from typing import Annotated, Any

import msgspec

from paxos_impl.library.factories import CONSTANT_FACTORIES, with_equal_defaults
from paxos_impl.library.schema import COLLECTIONS, DICTIONARIES, RECORDS, Catalogue, Definition, Type, default_of
from paxos_impl.library.values import LEAVES, MAPPINGS, pack, post_init_of, unpack

_ARRAYS = (list, tuple, set, frozenset)


class Validator:
    """Needs only the schema, so it can tell what other code would accept."""

    drops_unknown_fields = False

    def __init__(self, definitions: dict[str, Definition]) -> None:
        self._definitions = definitions

    def read(self, value: Any, kind: Type) -> Any:
        if type(value) is LEAVES.get(kind.kind) and not kind.limits:
            return value
        for member in kind.parts if kind.kind == "union" else (kind,):
            if member.kind in RECORDS:
                if (fields := self._fields_in(value, member.name)) is not None:
                    return self.read_record(fields, member.name)
            elif member.kind in DICTIONARIES and isinstance(value, MAPPINGS):
                keys, items = map(self._read_all, (_within(member, value), value.values()), member.parts, strict=False)
                return self.collect(DICTIONARIES[member.kind], zip(keys, items, strict=True))
            elif member.kind in COLLECTIONS and isinstance(value, _ARRAYS):
                return self.collect(COLLECTIONS[member.kind], self._read_all(_within(member, value), *member.parts))
            elif member.kind == "tuple" and isinstance(value, _ARRAYS) and len(value) == len(member.parts):
                return tuple(map(self.read, value, member.parts, strict=False))
        return self.read_single(value, kind.parts if kind.kind == "union" else (kind,))

    def collect(self, container: Any, items: Any) -> Any:
        """Only a ``Builder`` needs the container."""

    def read_record(self, fields: dict[Any, Any], name: str) -> Any:
        values = {}
        declared = self._definitions[name].fields
        for key, field in declared.items():
            if key in fields:
                try:
                    values[key] = self.read(fields[key], field.type)
                except ValueError as error:
                    raise ValueError(f"{error}, in {name}.{key}") from None
            elif field.is_required:
                raise ValueError(f"{name}.{key} is missing")
        if len(values) < len(fields) and not self.drops_unknown_fields:
            raise ValueError(
                f"{name} has no field {min(map(repr, fields.keys() - declared))}, so its value would be lost"
            )
        return values

    def read_single(self, value: Any, members: tuple[Type, ...]) -> Any:
        if len(members) > 1:  # an integer becomes a float only if nothing else takes it
            members = tuple(sorted(members, key=lambda member: (member.kind == "decimal", member.kind == "float")))
        for member in members:
            if member.kind == "any" or any(value == one and type(value) is type(one) for one in member.values):
                return value
            try:
                if member.name:
                    return self.read_named(value, member)
                hint: Any = LEAVES[member.kind]
                hint = Annotated[hint, msgspec.Meta(**member.limits)] if member.limits else hint
                return msgspec.convert(value, hint, builtin_types=(bytes, bytearray))
            except msgspec.ValidationError, KeyError:
                continue
        expected = " or ".join(f"{member.name or member.kind} {member.limits or ''}".strip() for member in members)
        raise ValueError(f"{reprlib.repr(value)} is not a valid {expected}")

    def read_named(self, value: Any, kind: Type) -> Any:
        definition = self._definitions[kind.name]
        known = definition.codes.values()
        is_flags = definition.form == "flag" and type(value) is int and not value & ~reduce(operator.or_, known, 0)
        if kind.kind != "enum" or not (value in known or is_flags or definition.form == "open"):
            raise KeyError(value)

    def _read_all(self, values: Any, kind: Type) -> Any:
        if not kind.limits and {LEAVES.get(kind.kind)}.issuperset(map(type, values)):
            return values
        return [self.read(value, kind) for value in values]

    def _fields_in(self, value: Any, name: str) -> dict[Any, Any] | None:
        """None if the value has another shape or tag than this record."""
        definition = self._definitions[name]
        if not isinstance(value, (list, tuple) if definition.form == "array" else dict):
            return None
        fields: Any = value
        if definition.form == "array":
            keys = [*(definition.tag or ())[:1], *definition.fields]
            fields = dict(zip([*keys, *range(len(keys), len(fields))], fields, strict=False))
        if definition.tag:
            key, tag = definition.tag
            fields = dict(fields)
            return fields if fields.pop(key, tag) == tag else None
        return fields  # type: ignore[no-any-return]


def _within(kind: Type, container: Any) -> Any:
    size = len(container)
    if kind.limits and not kind.limits.get("min_length", 0) <= size <= kind.limits.get("max_length", size):
        raise ValueError(f"{size} items are not within {kind.limits}")
    return container


class FieldChecker(Validator):
    """Checks what msgspec is about to convert, because it drops unknown fields, and fills in any default."""

    def __init__(self, catalogue: Catalogue) -> None:
        super().__init__(catalogue.definitions)
        self._catalogue = catalogue
        self.factories: dict[str, Any] = {}
        """The default factory of each missing field."""

    def read_single(self, value: Any, members: tuple[Type, ...]) -> Any:
        return value

    def read_record(self, fields: dict[Any, Any], name: str) -> None:
        super().read_record(fields, name)
        for one in self._catalogue.infos[name].fields:
            if one.encode_name not in fields and one.default_factory not in CONSTANT_FACTORIES:
                self.factories[f"{name}.{one.encode_name}"] = one.default_factory


class Builder(Validator):
    """Rebuilds objects that have existed before. Unlike msgspec, it lets no ``__post_init__`` change their fields."""

    ignored_errors: tuple[type[Exception], ...] = ()
    """What ``__post_init__`` may raise."""

    def __init__(self, catalogue: Catalogue) -> None:
        super().__init__(catalogue.definitions)
        self._catalogue = catalogue

    def collect(self, container: Any, items: Any) -> Any:
        return container(items)

    def read_named(self, value: Any, kind: Type) -> Any:
        return msgspec.convert(value, self._catalogue.classes[kind.name])

    def read_record(self, fields: dict[Any, Any], name: str) -> Any:
        kind = self._catalogue.classes[name]
        values = super().read_record(fields, name)
        if issubclass(kind, dict):
            return {key: values[key] for key in fields if key in values}
        declared = self._catalogue.infos[name].fields
        named = {
            one.name: values[one.encode_name] if one.encode_name in values else _default(name, one) for one in declared
        }
        record = _construct(kind, named)
        if post_init := post_init_of(kind):  # it may derive other attributes
            before = {one.name: pack(named[one.name]) for one in declared if one.encode_name in values}
            with suppress(*self.ignored_errors):
                post_init(record)
            for one in declared:
                if one.name in before and pack(getattr(record, one.name)) != before[one.name]:
                    field = self._definitions[name].fields[one.encode_name]
                    _set_field(record, one.name, self.read(unpack(before[one.name]), field.type))
        return record


class StateBuilder(Builder):
    """Commands may have given a record values that its ``__post_init__`` refuses."""

    ignored_errors = (Exception,)


class ResultBuilder(StateBuilder):
    """The cluster may have newer code than its client."""

    drops_unknown_fields = True


class ExactStateBuilder(StateBuilder):
    """A number keeps its class, as in ``weight: float = 0``."""

    def read_single(self, value: Any, members: tuple[Type, ...]) -> Any:
        if type(value) in (bool, int, float):
            kinds = {member.kind for member in members}
            if kinds & {"int", "float", "decimal"} and "enum" not in kinds:
                return value
        return super().read_single(value, members)


def _default(record: str, field: Any) -> Any:
    if field.default_factory in CONSTANT_FACTORIES:
        return default_of(field)
    return with_equal_defaults(field.default_factory, {f"{record}.{field.encode_name}": field.default_factory})


def _construct(kind: Any, fields: dict[str, Any]) -> Any:
    if issubclass(kind, tuple):
        return tuple.__new__(kind, fields.values())
    if not issubclass(kind, msgspec.Struct):
        record = object.__new__(kind)
        for name, value in fields.items():
            object.__setattr__(record, name, value)
        return record
    if not post_init_of(kind):
        return kind(**fields)
    record = _without_post_init(kind)(**fields)
    vars(object)["__class__"].__set__(record, kind)
    return record


@cache
def _without_post_init(struct: Any) -> Any:
    return type(struct)(struct.__name__, (struct,), {"__post_init__": lambda _: None})


def _set_field(record: Any, name: str, value: Any) -> None:
    setter = msgspec.structs.force_setattr if isinstance(record, msgspec.Struct) else object.__setattr__
    setter(record, name, value)
