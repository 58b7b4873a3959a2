"""Transition: how a node behaves while its schema is not yet the cluster's, which needs every member to have it.

Rules
* The node **refuses the calls** that the cluster's schema does not allow, as the members with that schema do.
* Its snapshots and results **leave out new fields** that have their default. They thus equal those of the old code,
  which can read them.
"""

import inspect
from collections.abc import Callable
from functools import cache
from typing import Any

import msgspec

from paxos_impl.library.attributes import attributes_of
from paxos_impl.library.compatibility import Changes
from paxos_impl.library.methods import commands_of, unpack_arguments
from paxos_impl.library.readers import Validator
from paxos_impl.library.schema import Catalogue, Definition, Field, Schema, default_of
from paxos_impl.library.values import LosslessEncoder, pack, unpack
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


class Transition(LosslessEncoder):
    def __init__(self, stored: str, machine: Any) -> None:
        super().__init__()
        own, catalogue = describe(machine)
        self._old = old = msgspec.json.decode(stored, type=Schema)
        self.changes = Changes(old, own)
        self.refusal = self.changes.refusal(has_restore=machine.restore is not StateMachine.restore)
        self.keeps_layout = not (self.changes.in_state or self.changes.is_refined)
        self.changed_commands = self.changes.narrowed | Changes(own, old).narrowed
        """The commands of which only one side can execute some calls."""
        self._layouts = {
            catalogue.classes[name]: (old.definitions[old_name], own.definitions[name], catalogue.infos[name])
            for old_name, name in sorted(self.changes.pairs)
            if list(old.definitions[old_name].fields) != list(own.definitions[name].fields)
        }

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

    def pack_state(self, state: Any, machine: type) -> bytes:
        if self._old.state is not None and self.changes.new.state is not None:
            state = _as_before(state, self._old.state, attributes_of(machine).default_of)
        return self.pack(state)

    def prepare(self, value: Any) -> Any:
        if type(value) not in self._layouts:
            return super().prepare(value)
        old, own, info = self._layouts[type(value)]
        declared = {field.encode_name: field for field in info.fields}
        fields = {name: getattr(value, field.name) for name, field in declared.items()}
        kept = _as_before(fields, old, lambda name: default_of(declared[name]))
        if own.form == "array":
            is_prefix = list(kept) == list(fields)[: len(kept)]
            return super().prepare((*(own.tag or ())[1:], *kept.values()) if is_prefix else value)
        if isinstance(value, msgspec.Struct):  # it may omit further fields
            written = unpack(pack(value))
            kept = {name: item for name, item in kept.items() if name in written}
        return super().prepare(dict([own.tag] if own.tag else []) | kept)


def _as_before(fields: dict[str, Any], old: Definition, default: Callable[[str], Any]) -> dict[str, Any]:
    """The old fields in their old order, and the new ones that differ from their default."""
    kept = {name: fields[name] for name in old.fields if name in fields}
    for name, value in fields.items():
        if name in kept or value is (first := default(name)):
            continue
        if type(value) is not type(first) or pack(value) != pack(first):
            kept[name] = value
    return kept


def _parameter(name: str, field: Field) -> inspect.Parameter:
    has_default = not field.is_required and not field.passing.startswith("VAR_")
    kind = getattr(inspect.Parameter, field.passing)
    return inspect.Parameter(name, kind, default=None if has_default else inspect.Parameter.empty)


transition_from = cache(Transition)
