"""Transition: how a node behaves while its schema is not yet the cluster's, which needs every member to have it.

Rules
* The node **refuses the calls** that the cluster's schema does not allow, as the members with that schema do.
* Its snapshots **leave out new fields**. They thus equal those of the old code, which can read them.
* Its results leave out new fields that have their default. Without a higher version, no command may fill a new field
  of the state yet, so the results that replicas compare always leave those out.
"""

import inspect
import zlib
from collections import Counter
from collections.abc import Callable, Iterator
from functools import cache
from typing import Any, NamedTuple

import msgspec

from paxos_impl.library.arguments import unpack_arguments
from paxos_impl.library.attributes import attributes_of
from paxos_impl.library.compatibility import STATE, Changes
from paxos_impl.library.methods import commands_of
from paxos_impl.library.readers import Validator
from paxos_impl.library.schema import OMITTED, Catalogue, Definition, Field, Schema, code_of_default, default_of
from paxos_impl.library.values import LosslessEncoder, UnsetField, pack, unpack
from paxos_impl.state_machine import StateMachine, has_typed_commands, has_typed_state


@cache
def describe(machine: Any) -> tuple[Schema, Catalogue]:
    catalogue = Catalogue()
    state = commands = None
    if has_typed_state(machine):
        annotations = attributes_of(machine).annotations
        state = Definition({name: Field(catalogue.describe(one.info)) for name, one in annotations.items()})
    if has_typed_commands(machine):
        commands = {name: method.describe(catalogue) for name, method in commands_of(machine).items()}
    return Schema(machine.code_version, state, commands, catalogue.definitions), catalogue


class _Layout(NamedTuple):
    """A record whose fields have changed."""

    name: str
    old: Definition
    own: Definition
    info: Any


class Transition:
    def __init__(self, stored: str, machine: Any) -> None:
        self._machine = machine
        own, catalogue = describe(machine)
        self._old = old = msgspec.json.decode(stored, type=Schema)
        self.changes = Changes(old, own)
        self.changes.moved[:0] = _changed_defaults(self.changes, catalogue)
        self.refusal = self.changes.refusal(has_restore=machine.restore is not StateMachine.restore)
        self.keeps_layout = not (self.changes.in_state or self.changes.is_refined)
        self.changed_commands = self.changes.narrowed | Changes(own, old).narrowed
        """The commands of which only one side can execute some calls."""
        self._layouts = {
            catalogue.classes[name]: _Layout(
                name, old.definitions[old_name], own.definitions[name], catalogue.infos[name]
            )
            for old_name, name in sorted(self.changes.pairs)
            if list(old.definitions[old_name].fields) != list(own.definitions[name].fields)
        }
        known = {(name, key) for old_name, name in self.changes.pairs for key in old.definitions[old_name].fields}
        self.added = self.changes.added - known if self.keeps_layout else set()
        """The fields that snapshots leave out."""
        self._hidden = self.added if own.version == old.version else set()

    def allows(self, operation: str, arguments: bytes) -> bool:
        """Whether the call fits the cluster's schema."""
        try:
            fields = (self._old.commands or {})[operation].fields
            args, kwargs = unpack_arguments(arguments)
            signature = inspect.Signature([_parameter(name, field) for name, field in fields.items()])
            for name, value in signature.bind(*args, **kwargs).arguments.items():
                Validator(self._old.definitions).read(value, fields[name].type)
        except Exception:
            return False
        return True

    def added_fields(self) -> list[str]:
        return sorted(self._name_of(*field) for field in self.added)

    def pack_state(self, state: Any) -> bytes:
        return self._pack_state(state, _OldEncoder(self._layouts, self.added))

    def result_packer(self, is_read_only: bool) -> Callable[[Any], bytes]:
        return _OldEncoder(self._layouts, set() if is_read_only else self._hidden, refuses_unset=True).pack

    def sum_new_values(self, machine: StateMachine) -> dict[str, int]:
        """A checksum for each added field that does not have its default everywhere."""
        encoder = _OldEncoder(self._layouts, self.added)
        self._pack_state(machine.snapshot(), encoder)
        return {self._name_of(*field): total for field, total in encoder.dropped_sums.items()}

    def _pack_state(self, state: Any, encoder: _OldEncoder) -> bytes:
        if self._old.state is not None and self.changes.new.state is not None:
            state = encoder.as_before(STATE, state, self._old.state, attributes_of(self._machine).default_of)
        return encoder.pack(state)

    def _name_of(self, owner: str, field: str) -> str:
        return f"{self._machine.__name__ if owner == STATE else owner}.{field}"


class _OldEncoder(LosslessEncoder):
    """Writes records as the old code does."""

    def __init__(
        self, layouts: dict[type, _Layout], dropped: set[tuple[str, str]], refuses_unset: bool = False
    ) -> None:
        super().__init__(refuses_unset)
        self._layouts = layouts
        self._dropped = dropped
        self.dropped_sums: Counter[tuple[str, str]] = Counter()

    def prepare(self, value: Any) -> Any:
        if type(value) not in self._layouts:
            return super().prepare(value)
        owner, old, own, info = self._layouts[type(value)]
        declared = {field.encode_name: field for field in info.fields}
        fields = {name: getattr(value, field.name) for name, field in declared.items()}
        kept = self.as_before(owner, fields, old, lambda name: default_of(declared[name]))
        if own.form == "array":
            is_prefix = list(kept) == list(fields)[: len(kept)]
            return super().prepare((*(own.tag or ())[1:], *kept.values()) if is_prefix else value)
        if isinstance(value, msgspec.Struct):  # it may omit further fields
            written = unpack(pack(value))
            kept = {name: item for name, item in kept.items() if name in written}
        for name in [name for name, item in kept.items() if item is msgspec.UNSET]:
            if self.refuses_unset:
                raise UnsetField(f"{owner}.{name} is UNSET")
            del kept[name]
        return super().prepare(dict([own.tag] if own.tag else []) | kept)

    def as_before(
        self, owner: str, fields: dict[str, Any], old: Definition, default: Callable[[str], Any]
    ) -> dict[str, Any]:
        """The old fields in their old order, and the new ones that differ from their default and are not dropped."""
        kept = {name: fields[name] for name in old.fields if name in fields}
        for name, value in fields.items():
            if name in kept or value is (first := default(name)):
                continue
            if type(value) is type(first) and pack(value) == pack(first):
                continue
            if (owner, name) in self._dropped:
                self.dropped_sums[owner, name] += zlib.crc32(pack(value))
            else:
                kept[name] = value
        return kept


def _changed_defaults(changes: Changes, catalogue: Catalogue) -> Iterator[str]:
    """An omitted value is read as the present default. A schema does not say what a factory makes."""
    namesakes = {(name, name) for name in changes.old.definitions.keys() & catalogue.infos.keys()}
    paired = {name for name, _ in changes.pairs}
    for old_name, name in sorted(changes.pairs | {pair for pair in namesakes if pair[0] not in paired}):
        codes = changes.old.definitions[old_name].codes
        for field in getattr(catalogue.infos[name], "fields", ()):
            code = str(codes.get(field.encode_name))
            if code.startswith(OMITTED) and not field.required and code != code_of_default(field):
                before = unpack(bytes.fromhex(code.removeprefix(OMITTED)))
                yield f"the {OMITTED} of {name}.{field.name} has changed from {before!r} to {default_of(field)!r}"


def _parameter(name: str, field: Field) -> inspect.Parameter:
    has_default = not field.is_required and not field.passing.startswith("VAR_")
    kind = getattr(inspect.Parameter, field.passing)
    return inspect.Parameter(name, kind, default=None if has_default else inspect.Parameter.empty)


transition_from = cache(Transition)
