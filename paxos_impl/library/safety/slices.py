"""SlicingApplier: pauses between slow commands, so that a batch of them does not delay heartbeats."""

import zlib
from contextlib import suppress
from time import monotonic_ns
from typing import Any

import msgspec

from paxos_impl.learning.applier import FORGET_EVERY
from paxos_impl.library.calls import UNENCODABLE, CallApplier, decode, encode
from paxos_impl.library.safety.fingerprints import sum_without_order
from paxos_impl.library.safety.versions import VersionedState
from paxos_impl.library.safety.watchdog import running_time
from paxos_impl.library.values import unpack
from paxos_impl.messages import Value
from paxos_impl.runtime.context import Context
from paxos_impl.state.sessions import Outcome, StateMachine

_CONTAINERS = frozenset({*range(0x81, 0xA0), *range(0xDC, 0xE0)})
"""The first bytes of MessagePack's maps and arrays."""
_encode_sorted = msgspec.msgpack.Encoder(order="sorted").encode


class SlicingApplier(CallApplier):
    machine: VersionedState

    def __init__(self, context: Context, machine: StateMachine) -> None:
        super().__init__(context, machine)
        self.unfinished: list[Outcome] = []
        """The outcomes so far of the slot after ``applied``. While there are any, no snapshot may be taken."""
        self.is_changing = False
        """Stays set if a signal interrupts a command, which leaves a state that must not be saved."""
        self._slice_ns = self.config.heartbeat_ns // 2
        self._event_ns = -1
        self._pause_at_ns = 0
        self._running_since_ns = 0

    def execute_some(self, slot: int, value: Value, answers_clients: bool, may_pause: bool) -> bool:
        """Execute the slot's next commands. Returns whether it is finished."""
        if self._event_ns != self.context.now_ns:
            self.begin_slice()
        outcomes = self.unfinished
        self.is_changing = True
        execute = self.machine.execute
        pause_at_ns = self._pause_at_ns
        remaining = value[len(outcomes) :] if outcomes else value
        for command in remaining:
            if may_pause and monotonic_ns() > pause_at_ns:
                self.is_changing = False
                self._note_if_slow()
                return False
            outcome = execute(slot, len(outcomes), command)
            outcomes.append(outcome)
            if answers_clients:
                self.answer(command, outcome)
        if slot % FORGET_EVERY == 0:
            self.machine.forget_long_results()
        self.applied = slot
        if outcomes:
            self.note_outcomes(outcomes)
            self.unfinished = []
        self.is_changing = False
        if may_pause and monotonic_ns() > pause_at_ns:  # not during recovery, which is one long event
            self._note_if_slow()
        return True

    def note_outcomes(self, outcomes: list[Any]) -> None:
        """Dictionaries that differ only in their order are the same result."""
        compared = []
        for outcome in outcomes:
            if type(outcome.result) is list:
                encoded = outcome.result[0]
                if encoded is None:
                    outcome = None
                elif encoded[0] in _CONTAINERS and self.machine.store.meaning.sorts_results:
                    outcome = _sorted(encoded)
            compared.append(outcome)
        self.outcomes = zlib.crc32(encode(compared), self.outcomes)

    def _note_if_slow(self) -> None:
        """A single command cannot be sliced, so the election timeouts must allow for it, but not for a SIGSTOP."""
        elapsed_ns = monotonic_ns() - self._pause_at_ns + self._slice_ns
        worked_ns = min(elapsed_ns, running_time.read_ns() - self._running_since_ns)
        if worked_ns > 2 * self._slice_ns:
            self.context.timing.on_slow_work(worked_ns)

    def begin_slice(self) -> None:
        self._event_ns = self.context.now_ns
        self._pause_at_ns = monotonic_ns() + self._slice_ns
        self._running_since_ns = running_time.read_ns()

    def load(self, data: bytes) -> None:
        self.is_changing = True
        self.unfinished = []
        super().load(data)
        self.is_changing = False

    def state_digest(self) -> None:
        """Only the harness reads this digest, and computing it would call the user's ``snapshot``."""


def _sorted(encoded: bytes) -> Any:
    """The same for equal results. msgspec sorts only maps whose keys are strings."""
    try:
        return _encode_sorted(decode(encoded))
    except UNENCODABLE:
        with suppress(*UNENCODABLE):
            return sum_without_order(unpack(encoded), keeps_lists=True)
    return encoded
