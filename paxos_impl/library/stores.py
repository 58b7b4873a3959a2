"""The stores that execute calls on a user's state machine. Whatever a command does, it ends with a result."""

import copy
import sys
from collections.abc import Callable, Collection, MutableMapping
from contextlib import suppress
from typing import Any

import msgspec

from paxos_impl.errors import PaxosError, SetupError
from paxos_impl.library.arguments import Description, arguments_for_apply
from paxos_impl.library.attributes import attributes_of, state_builder
from paxos_impl.library.calls import AWAITS_UPGRADE, RESULT_BYTES_MAX, UNENCODABLE, decode, encode
from paxos_impl.library.failures import failure, is_from_signal, raised, refusal, text_of, uncompared
from paxos_impl.library.key_value import ADAPTED, apply_adapted
from paxos_impl.library.methods import commands_of, no_such_command
from paxos_impl.library.old_meanings import Meaning
from paxos_impl.library.readers import ExactStateBuilder, StateBuilder
from paxos_impl.library.results import encode_plain, encode_typed
from paxos_impl.library.transition import Transition, describe, transition_from
from paxos_impl.library.values import SCALARS, LosslessEncoder, UnsetField, find_tuples, pack, unpack, with_tuples
from paxos_impl.messages import Command
from paxos_impl.runtime.agent import ProtocolViolation
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state_machine import StateMachine, check_declarations, has_typed_commands, has_typed_state

STATE_KEY, SCHEMA_KEY, _TUPLES_KEY = "state", "schema", "tuples"
"""The entries of a snapshot. Only the first is always there."""
_PLAIN_RESULTS = frozenset({str, bytes, bool, float})
_pack_result = LosslessEncoder(refuses_unset=True).pack
_NONE = encode(None)
_decode_arguments = msgspec.msgpack.Decoder(list).decode


class StateMachineError(PaxosError):
    """A state machine cannot be created, saved or restored, so its replica cannot continue."""


class HistoryDiffers(ProtocolViolation):
    """This code would give the stored commands or values another meaning than they had."""


class CallStore:
    """Gives a state machine the methods that sessions and snapshots use. Its snapshot is made in one step."""

    index_reads: frozenset[str] = frozenset()
    """The operations that a leader may give to ``read``."""

    def __init__(self, machine: StateMachine, make_machine: Callable[[], StateMachine]) -> None:
        self.machine = machine
        self.on_new_machine: Callable[[], None] = lambda: None
        self.own_schema = msgspec.json.encode(describe(machine.__class__)[0]).decode()
        self.schema = ""
        """The cluster's."""
        self.meaning = Meaning()
        self.transition: Transition | None = None
        self.may_change_history = False
        self.keeps_tuples = False
        """Whether a hand-written ``restore`` gets tuples where ``snapshot`` had them, instead of lists."""
        self._make_machine = make_machine
        self._name = type(machine).__name__
        self._adapted = ADAPTED if isinstance(machine, KeyValueStore) else frozenset()
        is_typed = has_typed_state(type(machine)) or has_typed_commands(type(machine))
        self._encode_state = pack if is_typed else encode
        self._decode_state = unpack if is_typed else decode

    def use_schema(self, schema: str) -> None:
        """Raises HistoryDiffers."""
        self.transition = self.check_schema(schema)
        self.schema = schema

    def check_schema(self, schema: str) -> Transition | None:
        """Raises HistoryDiffers unless this code may continue data of that schema."""
        if schema in ("", self.own_schema):
            return None
        transition = transition_from(schema, self.machine.__class__)
        if transition.refusal and not self.may_change_history:
            raise HistoryDiffers(f"{self._name} does not fit the stored schema: {transition.refusal}")
        return transition

    def awaits_upgrade(self, command: Command) -> bool:
        """Whether this node and one with the cluster's schema disagree on whether the call is valid."""
        return False

    def admit(self, operation: str, arguments: bytes, description: Description) -> bytes:
        """The arguments for the log. Raises ValueError if they would not arrive as a client has described them."""
        return arguments_for_apply(arguments, description)

    def execute(self, command: Command) -> list[Any]:
        machine: Any = self.machine
        try:
            if command.key in self._adapted and self.meaning.hides_tombstones:
                result = apply_adapted(machine, command.key, _decode_arguments(command.value))
            else:
                result = machine.apply(command.key, *_decode_arguments(command.value))
        except BaseException as error:
            if is_from_signal(error):
                raise
            return raised(self._describe(command), error, type(machine).__module__)
        return [_NONE] if result is None else self._returned(command, result)

    def read(self, command: Command) -> list[Any]:
        """Execute a command on this replica alone."""
        return self.execute(command)

    def _returned(self, command: Command, value: Any) -> list[Any]:
        try:
            kind = type(value)
            is_plain = kind in _PLAIN_RESULTS or (kind is int and value.bit_length() < 64)
            encoded = encode(value) if is_plain else self._encode_result(command, value)
        except BaseException as error:
            if is_from_signal(error):
                raise
            return self._unencodable(command, value, error)
        size = len(encoded)
        if size > RESULT_BYTES_MAX:
            return failure(f"{self._describe(command)} returned {size:,} bytes, and the limit is {RESULT_BYTES_MAX:,}")
        return [encoded]

    def _unencodable(self, command: Command, value: Any, error: BaseException) -> list[Any]:
        return failure(f"{self._describe(command)} returned a result that cannot be encoded: {text_of(error)}")

    def _encode_result(self, command: Command, value: Any) -> bytes:
        return encode(value) if type(value) in SCALARS else encode_plain(value, self.meaning.encoder)

    def _describe(self, command: Command) -> str:
        return f"{self._name}.apply({command.key!r})"

    @property
    def data(self) -> MutableMapping[str, Any]:
        return self.snapshot()

    def snapshot(self) -> dict[str, Any]:
        try:
            state = self.machine.snapshot()
        except Exception as error:
            raise StateMachineError(f"{self._name}.snapshot raised {type(error).__name__}: {error}") from error
        try:
            if self.transition and self.transition.keeps_layout and self._encode_state is pack:
                entries = {STATE_KEY: self.transition.pack_state(state), SCHEMA_KEY: self.schema}
            else:
                entries = {STATE_KEY: self._encode_state(state), SCHEMA_KEY: self.own_schema}
            if self.keeps_tuples and (tuples := find_tuples(state)):
                entries[_TUPLES_KEY] = encode(tuples)
            return entries
        except UNENCODABLE as error:
            raise StateMachineError(f"{self._name}.snapshot returned what cannot be encoded: {error}") from error

    def freeze(self) -> dict[str, Any]:
        return self.snapshot()

    def thaw(self) -> None:
        """A snapshot is a copy, so there is nothing to merge."""

    def restore(self, snapshot: dict[str, Any]) -> None:
        """A new machine takes the state, so that nothing of the old one survives, not even a cache."""
        version = self.machine.cluster_version
        self.machine = _make_machine(self._make_machine)
        if version > 1:
            self.machine.cluster_version = version
        self.on_new_machine()
        self.load(snapshot)

    def load(self, snapshot: dict[str, Any]) -> None:
        written_with = snapshot.get(SCHEMA_KEY, "")
        transition = self.check_schema(written_with)
        builder = ExactStateBuilder if transition is None or not transition.changes.in_state else StateBuilder
        token = state_builder.set(builder if self.meaning.keeps_objects and written_with else None)
        try:
            state = self._decode_state(snapshot[STATE_KEY])
            self.machine.restore(
                with_tuples(state, decode(snapshot[_TUPLES_KEY])) if _TUPLES_KEY in snapshot else state
            )
        except Exception as error:
            raise StateMachineError(f"{self._name}.restore raised {type(error).__name__}: {error}") from error
        finally:
            state_builder.reset(token)


class TypedStore(CallStore):
    """Executes the annotated methods of a machine that has no ``apply`` of its own."""

    def __init__(self, machine: StateMachine, make_machine: Callable[[], StateMachine]) -> None:
        super().__init__(machine, make_machine)
        kind: type = type(machine)
        self._commands = commands_of(kind)
        self._attributes = list(attributes_of(kind).annotations) if has_typed_state(kind) else []
        self.index_reads = frozenset(name for name, method in self._commands.items() if method.is_read_only)

    def awaits_upgrade(self, command: Command) -> bool:
        if self.transition is None or command.key not in self.transition.changed_commands:
            return False
        is_allowed = self.transition.allows(command.key, command.value)
        try:
            self._commands[command.key].decode_arguments(command.value)
        except Exception:
            return is_allowed and command.key in self.transition.changes.narrowed
        return not is_allowed

    def admit(self, operation: str, arguments: bytes, description: Description) -> bytes:
        try:
            method = self._commands[operation]
            if description.items() <= method.usual_description.items():
                return arguments
            args, kwargs = method.decode_arguments(arguments)
        except BaseException as error:
            if is_from_signal(error):
                raise
            return arguments  # every replica refuses them
        method.check_classes(description, args, kwargs, self._is_unknown_class)
        return arguments

    def _is_unknown_class(self, name: str) -> bool:
        _, catalogue = describe(self.machine.__class__)
        namesake = getattr(sys.modules.get(type(self.machine).__module__), name, None)
        return name not in catalogue.classes and getattr(namesake, "__name__", None) != name

    def execute(self, command: Command, is_logged: bool = True) -> list[Any]:
        if self.transition is not None and is_logged and self.awaits_upgrade(command):
            if self.transition.allows(command.key, command.value) and not self.may_change_history:
                raise HistoryDiffers(
                    f"the cluster has accepted a call of {command.key!r} that this code cannot execute. Start the "
                    "earlier code, and upgrade with a stop and a higher code_version"
                )
            return refusal(AWAITS_UPGRADE)
        method = self._commands.get(command.key)
        if method is None:
            return refusal(no_such_command(self._name, command.key, self._commands))
        has_begun = False
        try:
            args, kwargs = method.decode_arguments(command.value, self.meaning.keeps_objects)
            has_begun = True
            result = method.function(self.machine, *args, **kwargs) if kwargs else method.function(self.machine, *args)
        except BaseException as error:
            if is_from_signal(error):
                raise
            if not has_begun:
                return refusal(text_of(error))
            return raised(self._describe(command), error, method.function.__module__)
        return [_NONE] if result is None else self._returned(command, result)

    def read(self, command: Command) -> list[Any]:
        """An assignment to an attribute is undone. Only an examination of the whole state finds a deeper change."""
        before = {name: getattr(self.machine, name, None) for name in self._attributes}
        result = self.execute(command, is_logged=False)
        for name, value in before.items():
            if (now := getattr(self.machine, name, None)) is not value and now != value:
                setattr(self.machine, name, value)
                problem = f"{self._describe(command)} is marked read_only, but changed the state"
                result = failure(f"{problem}. The assignment to {name} was undone; remove it, or the mark")
        return result

    def _encode_result(self, command: Command, value: Any) -> bytes:
        method = self._commands[command.key]
        packer = self.transition.result_packer(method.is_read_only) if self.transition else _pack_result
        encoded = encode_typed(value, packer)
        if method.result.is_vague:
            method.result.check_round_trip(value)
        return encoded

    def _unencodable(self, command: Command, value: Any, error: BaseException) -> list[Any]:
        """The checksum of results counts one with UNSET as a failure, but its client gets it."""
        if isinstance(error, UnsetField):
            with suppress(*UNENCODABLE):
                self._commands[command.key].result.check_round_trip(value)
                if len(encoded := pack(value)) <= RESULT_BYTES_MAX:
                    return uncompared(self._describe(command), encoded)
        return super()._unencodable(command, value, error)

    def _describe(self, command: Command) -> str:
        return f"{self._name}.{command.key}"


class KeyValueCallStore(CallStore):
    """The key-value store can be frozen, so its snapshots are made in small steps."""

    machine: KeyValueStore
    index_reads = frozenset({"read"})

    @property
    def data(self) -> MutableMapping[str, Any]:
        return self.machine.data

    def snapshot(self) -> dict[str, Any]:
        return self.machine.snapshot()

    def freeze(self) -> dict[str, Any]:
        return self.machine.freeze()

    def thaw(self) -> None:
        self.machine.thaw()

    def restore(self, snapshot: dict[str, Any]) -> None:
        self.machine.restore(snapshot)


def _make_machine(make_machine: Callable[[], StateMachine]) -> StateMachine:
    name = getattr(make_machine, "__name__", repr(make_machine))
    if isinstance(make_machine, StateMachine):
        raise StateMachineError(
            f"pass the class {type(make_machine).__name__}, not an instance: each replica makes its own"
        )
    try:
        machine = make_machine()
    except SetupError as error:
        raise StateMachineError(str(error)) from error.__cause__
    except Exception as error:
        raise StateMachineError(f"{name}() raised {type(error).__name__}: {error}") from error
    if not isinstance(machine, StateMachine):
        raise StateMachineError(f"{name} must be a subclass of paxos_impl.StateMachine")
    _copy_transient_defaults(machine)
    return machine


def _copy_transient_defaults(machine: StateMachine) -> None:
    """A cache that all instances share would outlive the state from which it was filled."""
    names = machine.transient_attributes
    for name in names if isinstance(names, Collection) else ():
        with suppress(Exception):  # it may have no default, or one that cannot be copied
            default = getattr(type(machine), name)
            if getattr(machine, name) is default:
                setattr(machine, name, copy.deepcopy(default))


def class_of(make_machine: Any) -> type[StateMachine]:
    """The class itself, or that of a factory's machines. Raises SetupError."""
    if isinstance(make_machine, type) and issubclass(make_machine, StateMachine):
        return make_machine
    try:
        return type(_make_machine(make_machine))
    except StateMachineError as error:
        raise SetupError(str(error)) from error.__cause__


def make_store(make_machine: Callable[[], StateMachine]) -> CallStore:
    """Raises StateMachineError."""
    machine = _make_machine(make_machine)
    if type(machine) is KeyValueStore:  # a subclass may change its values in place, which a frozen store forbids
        return KeyValueCallStore(machine, make_machine)
    try:
        check_declarations(machine)
        store = TypedStore if has_typed_commands(type(machine)) else CallStore
        return store(machine, make_machine)
    except SetupError as error:
        raise StateMachineError(str(error)) from error.__cause__
