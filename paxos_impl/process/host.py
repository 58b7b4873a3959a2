"""Host: the event loop that runs one agent in an operating-system process.

Rules
* Events are batched: all available frames are handled before the log is written and synced once.
* Received messages are handled before timers, and agents' messages before clients',
  because a busy machine may have a large backlog.
* Messages that need not wait for the sync (above all, a leader's Accepts) are sent before it.
  Postponed work comes last.
* The trace is written before the batch's messages are sent, so every step that a peer has seen is recorded.
* A storage fault or a safety violation ends the process with its own exit code, and its message is recorded.
* An undecodable request is refused, and any other undecodable message counts as lost.
* The process ends when its supervisor dies or its mailbox is closed.
"""

import os
import sys
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol

from paxos_impl.agent import Agent, Config, ProtocolViolation
from paxos_impl.ipc.frames import decode_control
from paxos_impl.learner import Learner
from paxos_impl.log import StorageFault
from paxos_impl.messages import (
    FIRST_CLIENT_ADDRESS,
    MALFORMED,
    Accept,
    Accepted,
    AnyMessage,
    Ballot,
    Prepare,
    Promise,
    Reply,
    Value,
)
from paxos_impl.node import Node
from paxos_impl.parts import CORRECT, Parts
from paxos_impl.process.files import RealFiles
from paxos_impl.process.mailbox import UNREADABLE, Mailbox, decode_frame, decode_readable, is_control, is_from_client
from paxos_impl.process.panel import WATCH_BITS, Panel, Word
from paxos_impl.replica import Replica

FRAMES_AT_ONCE = 512
MAX_HOLD_S = 5.0
"""The supervisor can hold an agent at chosen events, like breakpoints.

If never released, it continues after this time.
"""

EXIT_STOPPED = 0
EXIT_CRASHED = 1
EXIT_STORAGE = 10
EXIT_VIOLATION = 11
EXIT_RECORD = 12
EXIT_MEANINGS = {
    EXIT_STOPPED: "stopped cleanly",
    EXIT_CRASHED: "crashed; its log has the traceback",
    EXIT_STORAGE: "stopped by a storage fault",
    EXIT_VIOLATION: "detected a safety violation and stopped",
    EXIT_RECORD: "could not write its record; free space where the runs are stored",
}

SENT_KINDS: dict[type, str] = {
    Prepare: "sent_prepare",
    Promise: "sent_promise",
    Accept: "sent_accept",
    Accepted: "sent_accepted",
}
_PANEL_KINDS = frozenset({"chosen", "applied", "installed", "leader", "members"})
"""The events that update the panel, the memory shared with the supervisor."""
_LOG_LINES = {
    "state_damaged": "a majority has a different state after slot {slot}: this one is damaged and is being replaced",
    "state_doubted": "states differ after slot {slot}, and no majority agrees on one. "
    "Start the replicas that are down, or "
    "restart this one: its disk is not corrupted",
    "state_trusted": "the state matches the other replicas again, up to slot {slot}",
}
"""Events that are also printed to the process's log."""
_SENT_BITS = sum(WATCH_BITS[kind] for kind in SENT_KINDS.values())


class Recorder(Protocol):
    """Receives traced events. ``time_ns`` is CLOCK_MONOTONIC, whatever the agent's clock says."""

    def trace(
        self, time_ns: int, kind: str, ballot: Ballot | None, slot: int, value: Value | None, extra: Any, /
    ) -> None: ...

    def flush(self) -> None:
        """Hand everything traced so far to the kernel. May raise OSError."""


class RecordLost(Exception):
    """The trace cannot be written, so the agent must stop."""


def print_to_log(text: str) -> None:
    """Print to the process's log. On a full disk this fails silently, and the exit code explains enough."""
    with suppress(OSError):
        print(text, file=sys.stderr, flush=True)


class Host:
    def __init__(
        self,
        config: Config,
        mailbox: Mailbox,
        directory: Path,
        panel: Panel,
        recorder: Recorder,
        draw: Callable[[], float],
        parts: Parts = CORRECT,
    ) -> None:
        self.mailbox = mailbox
        self.panel = panel
        self.recorder = recorder
        self._words = panel.words
        self.files = RealFiles(directory, panel, on_append=self._on_append)
        self.node = Node(config, mailbox.incarnation, self.files, draw, self._trace, parts)

    def run(self) -> int:
        """Run until ordered to stop or the network is gone. Returns the exit code."""
        try:
            self._start()
            self._loop()
            self._stop()
        except EOFError:
            return EXIT_STOPPED
        except StorageFault as error:
            return self._give_up(EXIT_STORAGE, error)
        except ProtocolViolation as error:
            return self._give_up(EXIT_VIOLATION, error)
        except RecordLost as error:
            print_to_log(str(error))
            return EXIT_RECORD
        except Exception as error:
            return self._give_up(EXIT_CRASHED, error)
        finally:
            self.files.close()
        return EXIT_STOPPED

    # -- the loop -----------------------------------------------------------------------------------------------------

    def _start(self) -> None:
        for word in (Word.LED_NS, Word.APPLIED, Word.CHOSEN):
            self._words[word] = 0
        self.node.start(self.panel.now_ns())
        self.node.postpone_timers(self.panel.now_ns())
        self._flush_record()
        self.mailbox.report("ready", self.mailbox.incarnation, os.getpid())

    def _loop(self) -> None:
        """Handle one batch of frames per iteration. The outbox is sent after each stage, for low latency."""
        node = self.node
        mailbox = self.mailbox
        read_clock = self.panel.now_ns
        receive_all = mailbox.receive_all
        gate = node.gate
        now_ns, deadline_ns = read_clock(), node.deadline_ns()
        while True:
            frames = receive_all(FRAMES_AT_ONCE, self._timeout_ms(now_ns, deadline_ns))
            now_ns = read_clock()
            if not self._deliver(frames, now_ns):
                return
            if not frames or (deadline_ns is not None and deadline_ns <= now_ns):
                node.wake(now_ns)
            node.flush()
            if gate.outbox:
                self._send(node.take_outbox())
            node.settle()
            if gate.outbox:
                self._send(node.take_outbox())
            if node.wants_sync:
                node.begin_sync()
                if self._words[Word.WATCHED]:
                    self._hold("synced", 0)
                now_ns = read_clock()
                node.end_sync(now_ns)
                if gate.outbox:
                    self._send(node.take_outbox())
            node.rest()
            node.settle()
            self._flush_record()
            deadline_ns = node.deadline_ns()

    def _deliver(self, frames: list[bytes], now_ns: int) -> bool:
        """Pass the frames' messages to the node, those of its peers first. Returns False if the host must stop."""
        receive = self.node.receive
        if len(frames) > 1:
            frames.sort(key=is_from_client)
        for frame in frames:
            if is_control(frame):
                if decode_control(frame)[0] == "stop":
                    return False
                continue
            try:
                source, incarnation, messages = decode_frame(frame)
            except UNREADABLE:
                source, incarnation, messages = self._decode_damaged(frame)
            for message in messages:
                receive(source, incarnation, message, now_ns)
        return True

    def _decode_damaged(self, frame: bytes) -> tuple[int, int, list[AnyMessage]]:
        """Decode a damaged frame: refuse undecodable requests, and drop other undecodable messages."""
        source, incarnation, messages, unreadable = decode_readable(frame)
        for problem, asked_for in unreadable:
            self._trace("unreadable", None, 0, None, [source, problem])
            if asked_for is not None and source >= FIRST_CLIENT_ADDRESS:
                reply = Reply(*asked_for, MALFORMED, f"cannot be read: {problem}", self.node.id)
                self.mailbox.send_all([(source, reply)])
        return source, incarnation, messages

    def _timeout_ms(self, now_ns: int, deadline_ns: int | None) -> float | None:
        """How long to wait for the next frame. ``now_ns`` is the last clock reading."""
        if self.node.wants_sync:
            return 0
        if deadline_ns is None:
            return None
        return max(0.0, self.panel.real_ns(deadline_ns - now_ns) / 1e6)

    def _send(self, outbox: list[tuple[int, AnyMessage]]) -> None:
        """Send the messages in order, and hold before each one that is watched."""
        self._flush_record()
        watched = self._words[Word.WATCHED] & _SENT_BITS
        if watched:
            sent = 0
            for place, (_, message) in enumerate(outbox):
                kind = SENT_KINDS.get(type(message))
                if kind is not None and WATCH_BITS[kind] & watched:
                    self.mailbox.send_all(outbox[sent:place])
                    sent = place
                    self._hold(kind, getattr(message, "slot", 0))
            outbox = outbox[sent:]
        self.mailbox.send_all(outbox)

    # -- record -------------------------------------------------------------------------------------------------------

    def _trace(
        self, kind: str, ballot: Ballot | None = None, slot: int = 0, value: Value | None = None, extra: Any = None, /
    ) -> None:
        """Record one of the agent's events, show its progress in the panel, and wait if the event is watched."""
        now_ns = time.monotonic_ns()
        self.recorder.trace(now_ns, kind, ballot, slot, value, extra)
        words = self._words
        if kind in _LOG_LINES:
            print_to_log(_LOG_LINES[kind].format(slot=slot))
        if kind in _PANEL_KINDS:
            if kind == "chosen":
                if slot > words[Word.CHOSEN]:
                    words[Word.CHOSEN] = slot
            elif kind in ("applied", "installed"):
                words[Word.APPLIED] = slot
            elif kind == "leader":
                words[Word.LED_NS] = now_ns
            elif kind == "members":
                words[Word.MEMBERS] = sum(1 << member for member in extra)
                words[Word.MEMBERS_SINCE] = slot
        if words[Word.WATCHED]:
            self._hold(kind, slot)

    def _flush_record(self) -> None:
        try:
            self.recorder.flush()
        except OSError as error:
            raise RecordLost(f"the record cannot be written: {error}; free space where the runs are stored") from error

    # -- watched events -----------------------------------------------------------------------------------------------

    def _on_append(self) -> None:
        if self._words[Word.WATCHED]:
            self._hold("appended", 0)

    def _hold(self, kind: str, slot: int) -> None:
        """If this event is watched, report it and wait. The supervisor may kill or pause the process meanwhile."""
        words, bit = self._words, WATCH_BITS.get(kind, 0)
        if not words[Word.WATCHED] & bit:
            return
        words[Word.REPORTS] = number = words[Word.REPORTS] + 1
        self._flush_record()
        self.mailbox.report("event", kind, slot, number)
        until = time.monotonic() + MAX_HOLD_S
        while words[Word.GO] < number and words[Word.WATCHED] & bit and time.monotonic() < until:
            time.sleep(0.0002)

    # -- exiting ------------------------------------------------------------------------------------------------------

    def _stop(self) -> None:
        learner = learner_of(self.node.agent)
        extra: dict[str, Any] = {}
        if learner is not None:
            extra = {"commit": learner.applied_slot(), "state_digest": learner.state_digest()}
        self._trace("stopped", None, extra.get("commit", 0), None, extra)
        self._flush_record()

    def _give_up(self, code: int, error: Exception) -> int:
        name = type(error).__name__
        print_to_log(traceback.format_exc() if code == EXIT_CRASHED else f"{name}: {error}")
        try:
            self.recorder.trace(time.monotonic_ns(), "stopped", None, 0, None, {"type": name, "error": str(error)})
            self.recorder.flush()
        except OSError as lost:
            print_to_log(f"and its record cannot be written: {lost}")
            return EXIT_RECORD
        return code


def learner_of(agent: Agent) -> Learner | None:
    if isinstance(agent, Replica):
        return agent.learner
    return agent if isinstance(agent, Learner) else None
