"""The harness's part of an agent's process: it records the agent's steps, supplies its clock, and holds it at events.

The trace is written before messages are sent, so every step that a peer has seen is recorded.
"""

import os
import time
from typing import Any, Protocol

from harness.paxos.backends.processes.panel import WATCH_BITS, Panel, Word
from harness.paxos.backends.processes.trial_recovery import TrialRecoveries
from harness.paxos.backends.sent_kinds import SENT_KINDS
from paxos_impl.messages import AnyMessage, Ballot, PreVote, Value
from paxos_impl.process.host import EXIT_CRASHED, EXIT_STOPPED, EXIT_STORAGE, EXIT_VIOLATION
from paxos_impl.process.mailbox import Mailbox
from paxos_impl.process.monitor import LOG_LINES, Monitor, print_to_log
from paxos_impl.process.network import Network

MAX_HOLD_S = 5.0
"""The harness can hold an agent at chosen events, like breakpoints. If never released, it continues after this time."""

EXIT_RECORD = 12
EXIT_MEANINGS = {
    EXIT_STOPPED: "stopped cleanly",
    EXIT_CRASHED: "crashed; its log has the traceback",
    EXIT_STORAGE: "stopped by a storage fault",
    EXIT_VIOLATION: "detected a safety violation and stopped",
    EXIT_RECORD: "could not write its record; free space where the runs are stored",
}

_SENT_BITS = sum(WATCH_BITS[kind] for kind in SENT_KINDS.values())
_PANEL_KINDS = frozenset({"chosen", "applied", "installed", "leader", "members"})
"""The events that update the panel, the memory shared with the harness."""


class Recorder(Protocol):
    """Receives traced events. ``time_ns`` is CLOCK_MONOTONIC, whatever the agent's clock says."""

    def trace(
        self, time_ns: int, kind: str, ballot: Ballot | None, slot: int, value: Value | None, extra: Any, /
    ) -> None: ...

    def flush(self) -> None:
        """Hand everything traced so far to the kernel. May raise OSError."""


class RecordLost(Exception):
    """The trace cannot be written, so the agent must stop."""


class AgentMonitor(Monitor):
    def __init__(
        self, mailbox: Mailbox, panel: Panel, recorder: Recorder, trials: TrialRecoveries | None = None
    ) -> None:
        super().__init__()
        self._mailbox = mailbox
        self._recorder = recorder
        self._trials = trials
        self._panel = panel
        self._words = panel.words
        self.now_ns = panel.now_ns  # type: ignore[method-assign]
        self.real_ns = panel.real_ns  # type: ignore[method-assign]
        for word in (Word.LED_NS, Word.APPLIED, Word.CHOSEN):
            self._words[word] = 0

    def trace(
        self, kind: str, ballot: Ballot | None = None, slot: int = 0, value: Value | None = None, extra: Any = None, /
    ) -> None:
        """Record the event, show the agent's progress in the panel, and wait if the event is watched."""
        now_ns = time.monotonic_ns()
        self._recorder.trace(now_ns, kind, ballot, slot, value, extra)
        words = self._words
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
        elif kind in LOG_LINES:
            super().trace(kind, ballot, slot, value, extra)
        if kind == "step_down":
            words[Word.LED_NS] = 0
        if words[Word.WATCHED]:
            self._hold(kind, slot)

    def send(self, network: Network, outbox: list[tuple[int, AnyMessage]]) -> None:
        """Send the messages in order, and hold before each one that is watched."""
        if self._trials is not None and (problem := self._trials.try_if_due(outbox)) is not None:
            self._recorder.trace(time.monotonic_ns(), "trial_recovery", None, 0, None, problem)
        for _, message in outbox:
            if type(message) is PreVote:
                self._recorder.trace(time.monotonic_ns(), "pre_vote", message.ballot, 0, None, None)
                break
        self.on_idle()
        watched = self._words[Word.WATCHED] & _SENT_BITS
        if watched:
            sent = 0
            for place, (_, message) in enumerate(outbox):
                kind = SENT_KINDS.get(type(message))
                if kind is not None and WATCH_BITS[kind] & watched:
                    network.send_all(outbox[sent:place])
                    sent = place
                    self._hold(kind, getattr(message, "slot", 0))
            outbox = outbox[sent:]
        network.send_all(outbox)

    def on_ready(self) -> None:
        self.on_idle()
        self._mailbox.report("ready", self._mailbox.incarnation, os.getpid())

    def on_append(self) -> None:
        self._hold("appended", 0)

    def on_synced(self) -> None:
        if self._words[Word.WATCHED]:
            self._hold("synced", 0)

    def on_idle(self) -> None:
        """Write the trace."""
        if self._words[Word.CLOCK_VERSION]:
            self._check_clock()
        try:
            self._recorder.flush()
        except OSError as error:
            raise RecordLost(f"the record cannot be written: {error}; free space where the runs are stored") from error

    def _check_clock(self) -> None:
        """Tell the harness if its clock faults do not reach the agent."""
        version = self._words[Word.CLOCK_VERSION]
        agrees = self._panel.now_ns() <= self.now_ns() <= self._panel.now_ns()
        if not agrees and version == self._words[Word.CLOCK_VERSION]:
            self._words[Word.USES_OTHER_CLOCK] = 1

    def on_exit(self, code: int, error: Exception | None) -> int:
        if isinstance(error, RecordLost):
            return EXIT_RECORD
        if error is not None:
            cause = {"type": type(error).__name__, "error": str(error)}
            self._recorder.trace(time.monotonic_ns(), "stopped", None, 0, None, cause)
        try:
            self.on_idle()
        except RecordLost as lost:
            print_to_log(str(lost))
            return EXIT_RECORD
        return code

    def _hold(self, kind: str, slot: int) -> None:
        """If this event is watched, report it and wait. The harness may kill or pause the process meanwhile."""
        words = self._words
        bit = WATCH_BITS.get(kind, 0)
        if not words[Word.WATCHED] & bit:
            return
        words[Word.REPORTS] = number = words[Word.REPORTS] + 1
        self.on_idle()
        self._mailbox.report("event", kind, slot, number)
        until = time.monotonic() + MAX_HOLD_S
        while words[Word.GO] < number and words[Word.WATCHED] & bit and time.monotonic() < until:
            time.sleep(0.0002)
