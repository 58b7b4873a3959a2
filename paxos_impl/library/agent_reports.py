"""What the agents of a ``Cluster`` report to the process that has started them."""

import mmap
import queue
import threading
import time
import warnings
from contextlib import suppress
from typing import Any

from paxos_impl.ipc.frames import COUNTS, decode_control
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.messages import Ballot, Value
from paxos_impl.process.mailbox import Mailbox
from paxos_impl.process.monitor import Monitor

_REPORTED_EVENTS = frozenset({"memory_lost", "rejoined", "snapshot_unfaithful", "states_differ", "command_hangs"})


class ReportingMonitor(Monitor):
    """The agent's side."""

    def __init__(self, name: str, mailbox: Mailbox, active_s: memoryview[float]) -> None:
        super().__init__(name)
        self._mailbox = mailbox
        self._active_s = active_s

    def trace(
        self, kind: str, ballot: Ballot | None = None, slot: int = 0, value: Value | None = None, extra: Any = None, /
    ) -> None:
        if kind in self.log_lines:
            super().trace(kind, ballot, slot, value, extra)
        if kind in _REPORTED_EVENTS:
            self._report(kind, str(extra))
        elif kind == "not_stuck":
            self._active_s[0] = time.monotonic()

    def on_ready(self) -> None:
        self._report("ready", "")

    def on_exit(self, code: int, error: Exception | None) -> int:
        if error is not None:
            self._report("failed", str(error) or type(error).__name__)
        return code

    def _report(self, kind: str, text: str) -> None:
        with suppress(EOFError):
            self._mailbox.report(kind, text)


class AgentReports:
    """The parent's side. Any of its threads may use it."""

    def __init__(self, control: SeqQueue, names: list[str]) -> None:
        self.ready: set[tuple[int, int]] = set()
        """(agent, incarnation) of the agents that have recovered."""
        self.failures: dict[str, str] = {}
        self.without_vote: set[str] = set()
        self.slow_commands: dict[str, str] = {}
        """Agent -> the last command that took it seconds."""
        self.active_s = memoryview(mmap.mmap(-1, 8)).cast("d")
        """When any agent was last seen outside a long command. It is shared memory, which outlasts the router."""
        self._warnings: dict[str, str] = {}
        self._control = control
        self._names = names
        self._lock = threading.RLock()

    def read(self) -> None:
        """Handle the reports that have arrived."""
        with self._lock, suppress(queue.Empty, EOFError, OSError, ValueError):  # the last three once it is closed
            while True:
                self._handle(self._control.get_nowait())

    def forget(self, name: str) -> None:
        self.read()
        self.failures.pop(name, None)
        self.slow_commands.pop(name, None)
        self.without_vote.discard(name)

    def describe_failures(self) -> str:
        """The first failure in full, because the others usually repeat it. Empty if there is none."""
        failures = list(self.failures.items())
        if not failures:
            return ""
        (name, reason), *others = failures
        also = f". Also stopped: {', '.join(other for other, _ in others)}" if others else ""
        return f"{name} has stopped: {reason}{also}"

    def warn(self) -> None:
        """The agents have printed this already, but a test runner shows only warnings."""
        if self.failures:
            self._warnings.pop("states_differ", None)
        while self._warnings:
            _, text = self._warnings.popitem()
            warnings.warn(text, RuntimeWarning, 3)

    def _handle(self, frame: bytes) -> None:
        agent, incarnation, *_ = COUNTS.unpack_from(frame)
        name = self._names[agent]
        kind, text = decode_control(frame)
        if kind == "ready":
            self.ready.add((agent, incarnation))
        elif kind == "failed":
            self.failures[name] = text
        elif kind == "memory_lost":
            self.without_vote.add(name)
        elif kind == "rejoined":
            self.without_vote.discard(name)
        elif kind == "snapshot_unfaithful":
            self._warnings[kind] = f"the log was kept, because a snapshot would lose data: {text}"
        elif kind == "states_differ":
            self._warnings[kind] = f"{name} {text}"
        elif kind == "command_hangs":
            self.slow_commands[name] = text
