"""Checks that a snapshot is *faithful*: that a new machine restores the live state from it."""

import reprlib
import zlib
from collections.abc import Callable, Collection
from contextlib import suppress
from types import SimpleNamespace
from typing import Any

import msgspec

from paxos_impl.library.attributes import attributes_of as declarations_of
from paxos_impl.library.safety.differences import Comparison
from paxos_impl.library.safety.fingerprints import Fingerprint, sum_attributes, sum_without_order
from paxos_impl.library.safety.inputs import Inputs
from paxos_impl.library.safety.outside import OutsideVariables
from paxos_impl.library.safety.shapes import Shape, attributes_of, plain_attributes_of, shape_of
from paxos_impl.library.stores import STATE_KEY, CallStore, StateMachineError
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state_machine import has_typed_state

_SEARCH_DEPTH = 8


class Findings(msgspec.Struct, frozen=True):
    fault: str
    """Why a snapshot would lose data; empty if it would not."""
    fingerprint: Fingerprint | None = None
    size_bytes: int | None = None
    """The size of the snapshot, if one could be made."""
    keeps_tuples: bool = False
    """The ``CallStore.keeps_tuples`` with which it was made."""
    filled: tuple[str, ...] = ()
    """The fields that the cluster's schema lacks, and whose values ``restore`` cannot derive from the others."""


class Examiner:
    """Examines the state of ``store``, which must still be new when this is created."""

    def __init__(self, store: CallStore, make_store: Callable[[], CallStore]) -> None:
        self.store = store
        self._make_store = make_store
        self._is_typed = has_typed_state(type(store.machine))
        self.inputs = Inputs(type(store.machine))
        self.variables = OutsideVariables(type(store.machine), self.inputs.modules)
        make_store()
        self.variables.ignore_changed()  # by the constructor, such as a count of instances
        store.on_new_machine = self._note_initial
        self._note_initial()

    def _note_initial(self) -> None:
        self._initial = plain_attributes_of(self.store.machine)

    def examine(self) -> Findings:
        """A hand-written ``restore`` may need lists or tuples for the tuples in its snapshot, so both are tried."""
        store = self.store
        findings = self._examine()
        if not findings.fault or self._is_typed:
            return findings
        store.keeps_tuples = not findings.keeps_tuples
        other = self._examine()
        store.keeps_tuples = findings.keeps_tuples
        return findings if other.fault else other

    def _examine(self) -> Findings:
        fingerprint = None
        size_bytes = None
        filled: tuple[str, ...] = ()
        try:
            snapshot, fault = self._try_snapshot()
            outer = self._outer_state()
            unsaved = _unchanged(self.store.machine, self._initial) | outer.keys()
            fingerprint = self._fingerprint(snapshot, outer)
            copy = None
            if snapshot is not None:
                size_bytes = sum(map(len, snapshot.values()))
                try:
                    copy, fault, unsaved = self._try_restore(snapshot, outer)
                except StateMachineError as error:
                    fault = f"{error}{self._name_unencodable()}"
                filled = self._filled_fields(copy) if fault else ()
                fingerprint = msgspec.structs.replace(fingerprint, is_filled=bool(filled))
            unsaved &= fingerprint.attributes.keys()
            fingerprint = _with_unsaved(fingerprint, unsaved - _saved(copy or self._make_store(), unsaved))
        except Exception as error:  # from a user's __eq__ or __repr__, for example
            fault = f"it cannot be checked: {type(error).__name__}: {error}"
        return Findings(
            fault.encode(errors="backslashreplace").decode(), fingerprint, size_bytes, self.store.keeps_tuples, filled
        )

    def _filled_fields(self, copy: CallStore | None) -> tuple[str, ...]:
        transition = self.store.transition
        if transition is None or not transition.added:
            return ()
        live = transition.sum_new_values(self.store.machine)
        restored = transition.sum_new_values(copy.machine) if copy else {}
        return tuple(sorted({name for name, _ in live.items() ^ restored.items()}))

    def fingerprint(self) -> Fingerprint:
        return self._fingerprint(_snapshot_or_none(self.store), self._outer_state())

    def checksum(self) -> int:
        """A checksum that is equal on replicas with the same state and code."""
        try:
            return _sum_of(self.store.snapshot())
        except StateMachineError, msgspec.DecodeError, TypeError, RecursionError:
            return sum(self._fingerprint(None, {}).without_classes().values())

    def _try_snapshot(self) -> tuple[dict[str, Any] | None, str]:
        try:
            return self.store.snapshot(), ""
        except StateMachineError as error:
            return None, f"{error}{self._name_unencodable()}"

    def _outer_state(self) -> dict[str, Any]:
        return self.variables.values(self.variables.changed(), self.store.machine)

    def _fingerprint(self, snapshot: dict[str, Any] | None, outer: dict[str, Any]) -> Fingerprint:
        machine = self.store.machine
        checksum = None if snapshot is None else zlib.crc32(snapshot[STATE_KEY])
        return Fingerprint(sum_attributes(outer | attributes_of(machine), machine), checksum)

    def _try_restore(self, snapshot: dict[str, Any], outer: dict[str, Any]) -> tuple[CallStore, str, set[str]]:
        """Returns the copy, its fault, and the attributes that ``restore`` leaves alone. Raises StateMachineError."""
        live = self.store.machine
        with self.variables.reset(outer):
            copy = self._make_store()
            copy.use_schema(self.store.schema)
            copy.meaning = self.store.meaning
            machine = copy.machine
            machine.cluster_version = live.cluster_version
            copy_initial = plain_attributes_of(machine)
            new = self.variables.values(outer, machine) | attributes_of(machine)
            new_sums = {name: sum_attributes({name: value}, machine) for name, value in new.items()}
            copy.load(snapshot)
            restored_outer = self.variables.values(outer, machine)
        restored = restored_outer | attributes_of(machine)
        kept = [name for name, value in new.items() if restored.get(name) is value]
        unsaved = {name for name in kept if sum_attributes({name: new[name]}, machine) == new_sums[name]}
        unsaved |= attributes_of(live).keys() - restored.keys()
        return copy, self._find_fault(snapshot, copy, copy_initial) or _outer_fault(outer, restored_outer), unsaved

    def _find_fault(self, snapshot: dict[str, Any], copy: CallStore, copy_initial: dict[str, bytes]) -> str:
        live = self.store.machine
        # What neither a command nor restore has changed, such as a start time, is not state.
        constants = _unchanged(live, self._initial) & _unchanged(copy.machine, copy_initial)
        comparison = Comparison(live, copy.machine)
        either = attributes_of(live) | attributes_of(copy.machine)  # the live one may still use a default of its class
        names = [name for name in either if name not in constants and hasattr(live, name)]
        for name in names:
            if difference := comparison.difference_in(name):
                return difference
        if comparison.reordered and not isinstance(live, KeyValueStore):
            for name in sorted(_saved(copy, comparison.reordered)):  # an index that restore derives may have any order
                return comparison.reordered[name]
        if comparison.met_opaque or not names:
            again = copy.snapshot()
            if again != snapshot and _sum_of(again) != _sum_of(snapshot):
                return f"{type(live).__name__}.snapshot returns another state after restore than before"
        return ""

    def _name_unencodable(self) -> str:
        """Encoders do not say where a value is, so search the attributes for it."""
        machine = self.store.machine
        path, value = type(machine).__name__, machine
        for _ in range(_SEARCH_DEPTH):
            culprit = next((part for part in _parts_of(value) if not _is_encodable(part[1])), None)
            if culprit is None:
                break
            step, value = culprit
            path += step
        return "" if value is machine else f" (see {path}, which is {reprlib.repr(value)})"


def _unchanged(machine: Any, initial: dict[str, bytes]) -> set[str]:
    return {name for name, _ in plain_attributes_of(machine).items() & initial.items()}


def _saved(copy: CallStore, names: Collection[str]) -> set[str]:
    """The named attributes that are declared as state, or whose removal changes the copy's snapshot."""
    machine = copy.machine
    if has_typed_state(type(machine)):
        return declarations_of(machine.__class__).annotations.keys() & names
    values = {name: getattr(machine, name) for name in names if hasattr(machine, name)}
    whole = _snapshot_or_none(copy) if values else None
    is_steady = whole is None or _snapshot_or_none(copy) == whole  # it may hold the time, for example
    saved = set()
    for name, value in values.items():
        object.__setattr__(machine, name, object())
        without = _snapshot_or_none(copy)
        if without != whole and (is_steady or without is None):
            saved.add(name)
        object.__setattr__(machine, name, value)
    return saved


def _snapshot_or_none(store: CallStore) -> dict[str, Any] | None:
    with suppress(StateMachineError):
        return store.snapshot()
    return None


def _outer_fault(live: dict[str, Any], restored: dict[str, Any]) -> str:
    comparison = Comparison(SimpleNamespace(**live), SimpleNamespace(**restored), name="")
    for name in live:
        if difference := comparison.difference_in(name) or comparison.reordered.get(name):
            return f"commands have changed a class attribute or a global: {difference}"
    return ""


def _with_unsaved(fingerprint: Fingerprint, names: set[str]) -> Fingerprint:
    prefixes = tuple(name + step for name in names for step in ".[")
    paths = frozenset(path for path in fingerprint.attributes if path in names or path.startswith(prefixes))
    return msgspec.structs.replace(fingerprint, unsaved=paths)


def _sum_of(snapshot: dict[str, Any]) -> int:
    return sum_without_order([msgspec.msgpack.decode(snapshot[STATE_KEY])])


def _parts_of(value: Any) -> list[tuple[str, Any]]:
    shape = shape_of(value.__class__)
    if shape is Shape.OBJECT:
        attributes = attributes_of(value).items()
        return [(f".{name}", item) for name, item in attributes if shape_of(item.__class__) is not Shape.OPAQUE]
    if shape is Shape.MAPPING:
        return [(f"[{key!r:.60}]", item) for key, item in value.items()]
    if shape is Shape.SEQUENCE:
        return [(f"[{index}]", item) for index, item in enumerate(value)]
    return []


def _is_encodable(value: Any) -> bool:
    with suppress(Exception):
        msgspec.msgpack.decode(msgspec.msgpack.encode(value))
        return True
    return False
