"""Finds what the ``restore`` of a higher version has lost. No checksum shows that, because a conversion may change values.

Rule: an attribute or a field that held data, and that the class still has, must not **fall back to its default**.
To reset one on purpose, ``restore`` passes its new value to ``super().restore``.
"""

from collections import Counter, defaultdict
from typing import Any

import msgspec

from paxos_impl.library.readers import Validator
from paxos_impl.library.safety.fingerprints import Fingerprint, attribute_of, sum_attributes
from paxos_impl.library.safety.shapes import attributes_of
from paxos_impl.library.schema import Schema, Type, default_of
from paxos_impl.library.stores import SCHEMA_KEY, STATE_KEY
from paxos_impl.library.transition import describe, transition_from
from paxos_impl.library.values import pack, unpack
from paxos_impl.state_machine import StateMachine, has_typed_state

_EMPTY_SUMS = {sum_attributes({"": value}, None)[""] for value in (None, False, 0, 0.0, "", b"", ())}


def lost_attributes(recorded: Fingerprint, machine: StateMachine, new: StateMachine, given: dict[str, Any]) -> set[str]:
    """``machine`` has restored the recorded state, and has ``given`` these attributes to ``super().restore``."""
    old = {path: total for path, total in recorded.without_classes().items() if path not in recorded.unsaved}
    initial, now = (sum_attributes(attributes_of(one), one) for one in (new, machine))
    kept = {attribute_of(path) for path in now if now[path] != initial.get(path)} | given.keys()
    lost = {attribute_of(path) for path in old.keys() & initial.keys() if old[path] != initial[path]}
    added = attributes_of(machine).keys() - recorded.attributes.keys() if has_typed_state(type(machine)) else set()
    if not kept or (added and not given and kept.isdisjoint(added)):  # a renamed attribute has not arrived
        removed = (set(map(attribute_of, old)) & old.keys()) - now.keys()
        lost |= {name for name in removed if old[name] not in {*_EMPTY_SUMS, *initial.values()}}
    return lost - kept


def lost_fields(snapshot: dict[str, Any], machine: StateMachine, given: dict[str, Any]) -> set[str]:
    """The fields that have kept their type, and now have their default in every record."""
    if SCHEMA_KEY not in snapshot or not has_typed_state(type(machine)):
        return set()
    changes = transition_from(snapshot[SCHEMA_KEY], machine.__class__).changes
    _, catalogue = describe(machine.__class__)
    before = _Census(changes.old, unpack(snapshot[STATE_KEY]))
    after = _Census(changes.new, unpack(pack(machine.snapshot())))
    stated = _Census(changes.new, given)
    lost = set()
    for old_name, name in changes.pairs | {(name, name) for name in after.records}:
        if not 0 < before.records[old_name] <= after.records[name]:
            continue  # the records with other values may have been removed
        old_fields, fields = changes.old.definitions[old_name].fields, changes.new.definitions[name].fields
        for field in catalogue.infos[name].fields:
            key = field.encode_name
            if field.required or key not in old_fields or old_fields[key].type != fields[key].type:
                continue
            default = default_of(field)
            has_vanished = before.has_data(old_name, key, default) and not after.has_data(name, key, default)
            if has_vanished and not stated.samples[name, key]:
                lost.add(f"{name}.{key}")
    return lost


class _Census(Validator):
    """Counts the records of a decoded state, and keeps up to two different values of each field."""

    def __init__(self, schema: Schema, state: Any) -> None:
        super().__init__(schema.definitions)
        self.records: Counter[str] = Counter()
        self.samples: defaultdict[tuple[str, str], list[Any]] = defaultdict(list)
        for name, field in schema.state.fields.items() if schema.state else ():
            self.read(state.get(name), field.type)

    def has_data(self, name: str, key: str, default: Any) -> bool:
        return any(default is msgspec.UNSET or value != unpack(pack(default)) for value in self.samples[name, key])

    def read_record(self, fields: dict[Any, Any], name: str) -> None:
        self.records[name] += 1
        for key, field in self._definitions[name].fields.items():
            if key in fields:
                samples = self.samples[name, key]
                if len(samples) < 2 and fields[key] not in samples:
                    samples.append(fields[key])
                self.read(fields[key], field.type)

    def read_single(self, value: Any, members: tuple[Type, ...]) -> None:
        """It holds no record."""
