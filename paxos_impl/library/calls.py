"""Calls: the commands of a user's ``StateMachine``, and the parts of the protocol that handle them.

A call is a ``Command`` with the function ``call``, the operation as its key, and the encoded arguments as its value.
Arguments and results stay encoded inside the protocol, so the user's code cannot change a command in the log or a
result in a session. A result is one of:

* ``[encoded result]``
* ``[None, error]`` or ``[None, error, encoded details]`` (``failures.py``)
"""

import reprlib
from collections.abc import Iterable
from functools import cached_property
from typing import Any

import msgspec

from paxos_impl.extensions.reads import IN_LOG, Reads, WaitingRead
from paxos_impl.learning.applier import Applier
from paxos_impl.library.arguments import DESCRIBED, split_description
from paxos_impl.library.values import unpack
from paxos_impl.messages import OK, Command, Value
from paxos_impl.proposing.requests import Requests
from paxos_impl.state.sessions import APPLIED, CLOSE, Outcome, StateMachine

CALL = "call"
OPERATION_LENGTH_MAX = 256
ARGUMENT_BYTES_MAX = 1 << 17
RESULT_BYTES_MAX = 1 << 20
AWAITS_UPGRADE = "this call must wait until every member runs the same code"
UNENCODABLE = (msgspec.MsgspecError, TypeError, ValueError, OverflowError, RecursionError)

_SHALLOW_BYTES = 400
"""Shorter arguments cannot be nested deeply enough to overflow the stack."""
_EXTRA_NESTING = b"\x91" * 100
"""Wraps a value in 100 lists. What can be decoded inside them can be decoded on every replica's stack."""

encode = msgspec.msgpack.Encoder().encode
decode = msgspec.msgpack.Decoder().decode


def has_calls(values: Iterable[Value]) -> bool:
    return any(command.f == CALL for value in values for command in value)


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
            unpack(_EXTRA_NESTING + arguments)
        except Exception as error:
            return f"the arguments cannot be decoded: {error}"
    return None


class CallRequests(Requests):
    """Accepts calls instead of the key-value store's commands."""

    def problem_with(self, command: Command) -> str | None:
        if command.f != CALL or command.seq < 1 or command.expected is not None:
            return self.problem_with_other(command)
        problem = problem_with_call(command.key, command.value)
        if problem is None and command.value.startswith(DESCRIBED):
            return self.take_description(command)
        return problem

    def problem_with_other(self, command: Command) -> str | None:
        if command.f == "open" or command.seq < 1:
            return super().problem_with(command)
        is_bare = not command.key and command.value is None and command.expected is None
        if command.f == CLOSE and is_bare:
            return None
        return f"unknown function {reprlib.repr(command.f)}"

    def take_description(self, command: Command) -> str | None:
        """Check and remove the description of the arguments. Returns why they would not arrive as they were sent."""
        replica: Any = self.local
        try:
            arguments = replica.learner.machine.store.admit(command.key, *split_description(command.value))
        except Exception as error:  # a client can send any description
            return str(error)
        msgspec.structs.force_setattr(command, "value", arguments)
        return None


class CallReads(Reads):
    """Answers read-only calls without the log. The leader's store says which these are, so clients need not know."""

    @cached_property
    def store(self) -> Any:
        replica: Any = self.local
        return replica.learner.machine.store

    def skips_log(self, command: Command) -> bool:
        if self.config.reads == IN_LOG or command.key not in self.store.index_reads:
            return False
        return command.f == CALL and self.follows_nothing(command)

    def answer_read(self, read: WaitingRead) -> None:
        self.requests.reply(read.command, OK, self.store.read(read.command))


class CallSessions(StateMachine):
    """Takes a short path for the usual command, a new call. That pays for the library's other checks."""

    def execute(self, slot: int, place: int, command: Command) -> Outcome:
        sessions = self.sessions
        client = command.client
        session = sessions.get(client)
        if command.f != CALL or session is None or session.id != command.session or command.seq <= session.seq:
            return super().execute(slot, place, command)
        result = session.result = self.store.execute(command)
        session.seq = command.seq
        del sessions[client]
        sessions[client] = session  # now the most recently used
        return Outcome(APPLIED, OK, result)


class CallApplier(Applier):
    """Leaves the text of errors out of the checksum of results: it may differ between versions of Python or the code."""

    def note_outcomes(self, outcomes: list[Any]) -> None:
        compared: list[Any] = [
            None if type(outcome.result) is list and outcome.result[0] is None else outcome for outcome in outcomes
        ]
        super().note_outcomes(compared)
