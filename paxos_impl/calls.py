"""Calls: the commands of a user's ``StateMachine``, and the store that executes them.

A call is a ``Command`` with the function ``call``, the operation as its key, and the encoded arguments as its value.
Its result is ``[encoded result]``, or ``[None, error]``. Both stay encoded inside the protocol, so the user's code
cannot change a command in the log or a result in a session.
"""

import reprlib
import traceback
from collections.abc import Callable, MutableMapping
from typing import Any

import msgspec

from paxos_impl.errors import PaxosError
from paxos_impl.kv import KeyValueStore
from paxos_impl.learning.applier import Applier
from paxos_impl.messages import Command
from paxos_impl.proposing.requests import Requests
from paxos_impl.state_machine import StateMachine

CALL = "call"
OPERATION_LENGTH_MAX = 256
ARGUMENT_BYTES_MAX = 1 << 17
RESULT_BYTES_MAX = 1 << 20
ERROR_LENGTH_MAX = 1000
UNENCODABLE = (msgspec.MsgspecError, TypeError, ValueError, OverflowError, RecursionError)

_SHALLOW_BYTES = 400
"""Shorter arguments cannot be nested deeply enough to overflow the stack."""
_EXTRA_NESTING = b"\x91" * 100
"""Wraps a value in 100 lists. What can be decoded inside them can be decoded on every replica's stack."""
_STATE_KEY = "state"

encode = msgspec.msgpack.Encoder().encode
decode = msgspec.msgpack.Decoder().decode
_decode_arguments = msgspec.msgpack.Decoder(list).decode


class StateMachineError(PaxosError):
    """A state machine cannot be created, saved or restored, so its replica cannot continue."""


def problem_with_call(operation: Any, arguments: Any) -> str | None:
    """Why no replica may execute this call, or None."""
    if type(operation) is not str or len(operation) > OPERATION_LENGTH_MAX:
        return f"an operation is a string of at most {OPERATION_LENGTH_MAX} characters, not {reprlib.repr(operation)}"
    if type(arguments) is not bytes:
        return "the arguments are not encoded"
    if len(arguments) > _SHALLOW_BYTES:
        if len(arguments) > ARGUMENT_BYTES_MAX:
            return f"the arguments take {len(arguments):,} bytes, and the limit is {ARGUMENT_BYTES_MAX:,}"
        try:
            decode(_EXTRA_NESTING + arguments)
        except UNENCODABLE as error:
            return f"the arguments cannot be decoded: {error}"
    return None


class CallRequests(Requests):
    """Accepts calls instead of the key-value store's commands."""

    def problem_with(self, command: Command) -> str | None:
        if command.f == "open" or command.seq < 1:
            return super().problem_with(command)
        if command.f != CALL or command.expected is not None:
            return f"unknown function {reprlib.repr(command.f)}"
        return problem_with_call(command.key, command.value)


class CallStore:
    """Gives a state machine the methods that sessions and snapshots use. Its snapshot is one entry, made in one step."""

    def __init__(self, machine: StateMachine) -> None:
        self.machine = machine
        self._name = type(machine).__name__

    def execute(self, command: Command) -> list[Any]:
        try:
            result = self.machine.apply(command.key, *_decode_arguments(command.value))
        except MemoryError:
            raise  # other replicas may have enough memory, so this is not the command's result
        except Exception as error:
            *_, (frame, line) = traceback.walk_tb(error.__traceback__)
            place = f"{frame.f_code.co_filename.rpartition('/')[2]}:{line}"
            where = "" if frame.f_code is CallStore.execute.__code__ else f" at {place}"
            return self._failure(command, f"raised {type(error).__name__}{where}: {error}")
        try:
            encoded = encode(result)
        except UNENCODABLE as error:
            return self._failure(command, f"returned a result that cannot be encoded: {error}")
        if len(encoded) > RESULT_BYTES_MAX:
            return self._failure(command, f"returned {len(encoded):,} bytes, and the limit is {RESULT_BYTES_MAX:,}")
        return [encoded]

    def _failure(self, command: Command, what: str) -> list[Any]:
        text = f"{self._name}.apply({command.key!r}) {what}"[:ERROR_LENGTH_MAX]
        return [None, text.encode(errors="backslashreplace").decode()]

    @property
    def data(self) -> MutableMapping[str, Any]:
        return self.snapshot()

    def snapshot(self) -> dict[str, Any]:
        try:
            state = self.machine.snapshot()
        except Exception as error:
            raise StateMachineError(f"{self._name}.snapshot raised {type(error).__name__}: {error}") from error
        try:
            return {_STATE_KEY: encode(state)}
        except UNENCODABLE as error:
            raise StateMachineError(f"{self._name}.snapshot returned what cannot be encoded: {error}") from error

    def freeze(self) -> dict[str, Any]:
        return self.snapshot()

    def thaw(self) -> None:
        """A snapshot is a copy, so there is nothing to merge."""

    def restore(self, snapshot: dict[str, Any]) -> None:
        try:
            self.machine.restore(decode(snapshot[_STATE_KEY]))
        except Exception as error:
            raise StateMachineError(f"{self._name}.restore raised {type(error).__name__}: {error}") from error


class KeyValueCallStore(CallStore):
    """The key-value store can be frozen, so its snapshots are made in small steps."""

    machine: KeyValueStore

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


class CallApplier(Applier):
    """Leaves the text of errors out of the checksum of results: it may differ between versions of Python or the code."""

    def note_outcomes(self, outcomes: list[Any]) -> None:
        compared: list[Any] = [
            None if type(outcome.result) is list and outcome.result[0] is None else outcome for outcome in outcomes
        ]
        super().note_outcomes(compared)


def make_store(make_machine: Callable[[], StateMachine]) -> CallStore:
    """Raises StateMachineError."""
    name = getattr(make_machine, "__name__", repr(make_machine))
    if isinstance(make_machine, StateMachine):
        raise StateMachineError(
            f"pass the class {type(make_machine).__name__}, not an instance: each replica makes its own"
        )
    try:
        machine = make_machine()
    except Exception as error:
        raise StateMachineError(f"{name}() raised {type(error).__name__}: {error}") from error
    if not isinstance(machine, StateMachine):
        raise StateMachineError(f"{name} must be a subclass of paxos_impl.StateMachine")
    if type(machine) is KeyValueStore:  # a subclass may change its values in place, which a frozen store forbids
        return KeyValueCallStore(machine)
    return CallStore(machine)
