"""Generated state machines, and edits to them. A ``Design`` is turned into source code, as a user would write it."""

import enum
import functools
import sys
import types
import zlib
from dataclasses import dataclass, replace
from datetime import datetime

from hypothesis import strategies as st

VALUES = {
    "int": ["0", "7", "2**70"],
    "float": ["0", "1.5"],
    "str": ["'1'", "'2.50'"],
    "bytes": ["b''", "b'1'"],
    "Decimal": ["Decimal(0)", "Decimal('2.50')"],
    "date": ["date.min", "date(2024, 2, 29)"],
    "datetime": ["datetime.min", "datetime(2026, 1, 1, 9, tzinfo=ZoneInfo('Australia/Sydney'))"],
    "tuple[int, ...]": ["()", "(2, 1, 2)"],
    "frozenset[int]": ["frozenset()", "frozenset({1, 2})"],
    "Status": ["Status.OPEN", "Status.DONE"],
}
"""Type -> values. The first is the default of a field."""
HEADS = {
    "dataclass": "@dataclass(frozen=True)\nclass {}:",
    "initialised dataclass": "@dataclass(frozen=True)\nclass {}:",
    "struct": "class {}(Struct, frozen=True, tag='item'):",
    "initialised struct": "class {}(Struct, frozen=True):",
    "positional struct": "class {}(Struct, frozen=True, array_like=True):",
    "positional tuple": "class {}(NamedTuple):",
}
CONTAINERS = {
    "list[Item | None] = []": ("{}.append(item)", "{}"),
    "dict[int, Item] = {}": ("{}[item.serial] = item", "{}.values()"),
    "dict[Item, bool] = {}": ("{}[item] = True", "{}"),
    "set[Item] = set()": ("{}.add(item)", "{}"),
}
"""Declaration -> how to add an item, and how to list them."""
SOURCE = """
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from enum import Enum
from typing import NamedTuple
from zoneinfo import ZoneInfo
from msgspec import Struct, structs
from paxos_impl import StateMachine, read_only

Status = Enum("Status", {design.members})

{head}
    serial: int
    {fields}
    {post_init}

Item = {design.record}

@dataclass
class Till:
    number: int
    {till_fields}

class Shop(StateMachine):
    code_version = {design.version}
    transient_attributes = ("_listed",)
    _listed: list = []
    {design.attribute}: {design.container}
    total: int = 0
    padding: bytes = b""
    tills: list[Till] = [Till(1)]
    {extras}

    def put(self, item: Item) -> Item:
        self._listed.clear()
        {add}
        return item

    def pay(self, {parameters}) -> None:
        self.total += plus - minus - {design.fee}
        {counting}

    def pad(self, size: int) -> None:
        self.padding = bytes(size)

    @read_only
    def content(self) -> tuple[list[Item], int]:
        self._listed = self._listed or sorted({items}, key=lambda item: item.serial)
        return self._listed, self.total
"""


@dataclass(frozen=True)
class Design:
    style: str
    container: str
    fields: tuple[tuple[str, str], ...]
    members: tuple[str, ...] = ("OPEN", "DONE")
    parameters: tuple[str, ...] = ("plus: int", "minus: int")
    record: str = "Thing"
    attribute: str = "items"
    extras: tuple[str, ...] = ()
    till_fields: tuple[str, ...] = ()
    counters: tuple[tuple[str, int], ...] = ()
    """The places in which ``pay`` counts its calls, each with the ``cluster_version`` from which it does."""
    fee: int = 0
    version: int = 1
    conversion: str = ""
    """The statements with which ``restore`` converts an older snapshot."""

    @property
    def is_positional(self):
        return self.style.startswith("positional")

    def source(self):
        add, items = (text.format(f"self.{self.attribute}") for text in CONTAINERS[self.container])
        setter = "structs.force_setattr" if "struct" in self.style else "object.__setattr__"
        post_init = f"def __post_init__(self): {setter}(self, 'serial', self.serial + 100)"
        source = SOURCE.format(
            design=self,
            head=HEADS[self.style].format(self.record),
            fields="; ".join(f"{name}: {kind} = {values_of(kind)[0]}" for name, kind in self.fields),
            post_init=post_init if self.style.startswith("initialised") else "",
            extras="; ".join(self.extras),
            till_fields="; ".join(self.till_fields),
            counting="; ".join(f"{place} += self.cluster_version >= {version}" for place, version in self.counters),
            parameters=", ".join(self.parameters),
            add=add,
            items=items,
        )
        if self.conversion:
            source += (
                f"    def restore(self, snapshot):\n        {self.conversion}\n        super().restore(snapshot)\n"
            )
        return source


def values_of(kind):
    return VALUES[kind.removesuffix(" | None")]


@functools.cache
def source_with_edition(design):
    """A constant stands in for the file's checksum."""
    return f"{design.source()}    EDITION = {zlib.crc32(design.source().encode())}\n"


def module_of(design):
    name = f"design_{zlib.crc32(design.source().encode())}"
    module = sys.modules[name] = types.ModuleType(name)
    exec(source_with_edition(design), vars(module))
    return module


def meaning_of(item, design):
    """The item's fields, in a form that does not depend on the design's classes."""
    fields = {name: getattr(item, name) for name in ("serial", *dict(design.fields))}
    return {name: _meaning_of_value(value) for name, value in fields.items()}


def _meaning_of_value(value):
    if isinstance(value, datetime):
        return repr(value)  # equality ignores the zone
    return value.name if isinstance(value, enum.Enum) else value


KINDS = st.sampled_from(list(VALUES))
DESIGNS = st.builds(
    Design,
    style=st.sampled_from(list(HEADS)),
    container=st.sampled_from(list(CONTAINERS)),
    fields=st.tuples(st.just(("status", "Status")), st.tuples(st.just("a"), KINDS), st.tuples(st.just("b"), KINDS)),
)


def safe_edits(design, name, kind):
    """The edits that need only a restart of each node. ``name`` is a new one."""
    *others, (last, last_kind) = design.fields
    edits = {
        "add field": replace(design, fields=(*design.fields, (name, kind))),
        "add attribute": replace(design, extras=(*design.extras, f"{name}: {kind} = {VALUES[kind][1]}")),
        "add member": replace(design, members=(*design.members, name)),
        "add parameter": replace(design, parameters=(*design.parameters, f"{name}: int = 0")),
        "allow None": replace(design, fields=(*others, (last, last_kind.removesuffix(" | None") + " | None"))),
        "rename record": replace(design, record=name.title()),
    }
    if not design.is_positional:
        edits["reorder fields"] = replace(design, fields=design.fields[::-1])
    return edits


def counting_edits(design, name, from_version):
    """The edits that let an old command fill something new."""
    declaration = f"{name}: int = 0"
    declared = {
        f"self.{name}": replace(design, extras=(*design.extras, declaration)),
        f"self.tills[0].{name}": replace(design, till_fields=(*design.till_fields, declaration)),
    }
    return [replace(new, counters=(*design.counters, (place, from_version))) for place, new in declared.items()]


def unsafe_edits(design, name, kind):
    """The edits that must be refused, or else keep the meaning of every value."""
    *others, (last, last_kind) = design.fields
    first, second, *optional = design.parameters
    return {
        "insert member": replace(design, members=(name, *design.members)),
        "reorder members": replace(design, members=design.members[::-1]),
        "reorder parameters": replace(design, parameters=(second, first, *optional)),
        "reorder fields": replace(design, fields=design.fields[::-1]),
        "remove field": replace(design, fields=tuple(others)),
        "rename field": replace(design, fields=(*others, (name, last_kind))),
        "retype field": replace(design, fields=(*others, (last, kind))),
        "rename attribute": replace(design, attribute=name),
    }
