"""The stores that execute calls on a user's state machine. Whatever a command does, it ends with a result."""

from collections.abc import Callable, MutableMapping
from typing import Any

import msgspec

from paxos_impl.errors import PaxosError, SetupError
from paxos_impl.kv import KeyValueStore
from paxos_impl.library.attributes import attributes_of
from paxos_impl.library.calls import RESULT_BYTES_MAX, UNENCODABLE, decode, encode
from paxos_impl.library.failures import failure, is_from_signal, raised, refusal, text_of
from paxos_impl.library.key_value import ADAPTED, apply_adapted
from paxos_impl.library.methods import commands_of, no_such_command
from paxos_impl.library.read_guard import SMALL_STATE_BYTES, ReadGuard
from paxos_impl.library.results import encode_plain, encode_typed
from paxos_impl.library.values import SCALARS, pack, unpack
from paxos_impl.messages import Command
from paxos_impl.state_machine import StateMachine, check_declarations, has_typed_commands, has_typed_state

_STATE_KEY = "state"
_PLAIN_RESULTS = frozenset({str, bytes, bool, float})
_NONE = encode(None)
_decode_arguments = msgspec.msgpack.Decoder(list).decode


class StateMachineError(PaxosError):
    """A state machine cannot be created, saved or restored, so its replica cannot continue."""


class CallStore:
    """Gives a state machine the methods that sessions and snapshots use. Its snapshot is one entry, made in one step."""

    index_reads: frozenset[str] = frozenset()
    """The operations that a leader may give to ``read``."""

    def __init__(self, machine: StateMachine) -> None:
        self.machine = machine
        self.as_first_release = False
        """Give the results that a node of the first release gives, because one may execute the same commands."""
        self._name = type(machine).__name__
        self._adapted = ADAPTED if isinstance(machine, KeyValueStore) else frozenset()
        is_typed = has_typed_state(type(machine)) or has_typed_commands(type(machine))
        self._encode_state = pack if is_typed else encode
        self._decode_state = unpack if is_typed else decode

    def execute(self, command: Command) -> list[Any]:
        machine: Any = self.machine
        try:
            if command.key in self._adapted and not self.as_first_release:
                result = apply_adapted(machine, command.key, _decode_arguments(command.value))
            else:
                result = machine.apply(command.key, *_decode_arguments(command.value))
        except BaseException as error:
            if is_from_signal(error):
                raise
            return raised(self._describe(command), error, type(machine).__module__)
        return [_NONE] if result is None else self._returned(command, result)

    def read(self, command: Command) -> list[Any] | None:
        """Execute a command on this replica alone. Returns None if it must go through the log after all."""
        return self.execute(command)

    def _returned(self, command: Command, value: Any) -> list[Any]:
        try:
            kind = type(value)
            is_plain = kind in _PLAIN_RESULTS or (kind is int and value.bit_length() < 64)
            encoded = encode(value) if is_plain else self._encode_result(command, value)
        except BaseException as error:
            if is_from_signal(error):
                raise
            return failure(f"{self._describe(command)} returned a result that cannot be encoded: {text_of(error)}")
        size = len(encoded)
        if size > RESULT_BYTES_MAX:
            return failure(f"{self._describe(command)} returned {size:,} bytes, and the limit is {RESULT_BYTES_MAX:,}")
        return [encoded]

    def _encode_result(self, command: Command, value: Any) -> bytes:
        return encode(value) if type(value) in SCALARS else encode_plain(value, self.as_first_release)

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
            return {_STATE_KEY: self._encode_state(state)}
        except UNENCODABLE as error:
            raise StateMachineError(f"{self._name}.snapshot returned what cannot be encoded: {error}") from error

    def freeze(self) -> dict[str, Any]:
        return self.snapshot()

    def thaw(self) -> None:
        """A snapshot is a copy, so there is nothing to merge."""

    def restore(self, snapshot: dict[str, Any]) -> None:
        try:
            self.machine.restore(self._decode_state(snapshot[_STATE_KEY]))
        except Exception as error:
            raise StateMachineError(f"{self._name}.restore raised {type(error).__name__}: {error}") from error


class TypedStore(CallStore):
    """Executes the annotated methods of a machine that has no ``apply`` of its own."""

    def __init__(self, machine: StateMachine) -> None:
        super().__init__(machine)
        kind: type = type(machine)
        self._commands = commands_of(kind)
        classes = [kind, *attributes_of(kind).records] if has_typed_state(kind) else None
        self._guard = ReadGuard(self._commands, classes)
        self.index_reads = self._guard.index_reads()

    def execute(self, command: Command) -> list[Any]:
        method = self._commands.get(command.key)
        if method is None:
            return refusal(no_such_command(self._name, command.key, self._commands))
        args = None
        try:
            args, kwargs = method.decode_arguments(command.value)
            result = method.function(self.machine, *args, **kwargs)
        except BaseException as error:
            if is_from_signal(error):
                raise
            if args is None:
                return refusal(text_of(error))
            return raised(self._describe(command), error, method.function.__module__)
        return [_NONE] if result is None else self._returned(command, result)

    def read(self, command: Command) -> list[Any] | None:
        before = self._state_to_compare() if self._guard.is_comparison_due(command.key) else None
        if command.key not in self.index_reads:
            return None
        result = self.execute(command)
        if before is None or self._try_snapshot() == before:
            return result
        self._guard.distrust(command.key)
        problem = f"{self._describe(command)} is marked read_only, but changed the state"
        self.restore(before)
        if self._try_snapshot() != before:
            raise StateMachineError(f"{problem}, which cannot be undone; remove the mark, and restart this node")
        return failure(f"{problem}. The change was undone; remove it, or the mark")

    def _state_to_compare(self) -> dict[str, Any] | None:
        state = self._try_snapshot()
        if state is not None and len(state[_STATE_KEY]) <= SMALL_STATE_BYTES:
            return state
        self._guard.can_compare = False
        self.index_reads = self._guard.index_reads()
        return None

    def _try_snapshot(self) -> dict[str, Any] | None:
        try:
            return self.snapshot()
        except StateMachineError:
            return None

    def _encode_result(self, command: Command, value: Any) -> bytes:
        encoded = encode_typed(value)
        annotation = self._commands[command.key].result
        if annotation.is_vague:
            annotation.check_round_trip(value)
        return encoded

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
    return machine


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
        return KeyValueCallStore(machine)
    try:
        check_declarations(machine)
        return TypedStore(machine) if has_typed_commands(type(machine)) else CallStore(machine)
    except SetupError as error:
        raise StateMachineError(str(error)) from error.__cause__
