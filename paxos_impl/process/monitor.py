"""Monitor: lets the code that starts an agent's process follow what the agent does, and supply its clock."""

import sys
import time
from contextlib import suppress
from typing import Any

from paxos_impl.messages import AnyMessage, Ballot, Value
from paxos_impl.process.network import Network

LOG_LINES = {
    "state_damaged": "a majority has a different state after slot {slot}: this one is damaged and is being replaced",
    "state_doubted": "states differ after slot {slot}, and no majority agrees on one. "
    "Start the replicas that are down, or restart this one: its disk is not corrupted",
    "state_trusted": "the state matches the other replicas again, up to slot {slot}",
    "results_differ": "got other results than {extra}",
    "states_differ": "{extra}",
    "fields_filled": "{extra}",
    "fields_added": "has added {extra} in slot {slot}. Earlier commands are reflected there only if restore derives "
    "it. If they should be, recompute it with a new command",
    "command_hangs": "is still executing {extra}. If that never ends, make the command raise an exception for "
    "these arguments, and restart the nodes",
    "snapshot_unfaithful": "keeps its log, because a snapshot would lose data: {extra}. "
    "Correct the class, or list an attribute that is not state in its transient_attributes",
    "memory_lost": "will not vote until it is readmitted, because {extra}",
    "rejoined": "was readmitted, and votes from slot {slot} on",
    "checkpoint_failed": "could not write a snapshot, and will try again later: {extra}",
}
"""The events that are printed to the process's log."""


def print_to_log(text: str) -> None:
    """Print to the process's log. On a full disk this fails silently, and the exit code explains enough."""
    with suppress(OSError):
        print(text, file=sys.stderr, flush=True)


class Monitor:
    """The event loop calls these methods. This base class uses the real clock, and only prints ``log_lines``."""

    log_lines = LOG_LINES

    def __init__(self, name: str = "") -> None:
        self._prefix = f"{name}: " if name else ""

    def log(self, text: str) -> None:
        print_to_log(self._prefix + text)

    def now_ns(self) -> int:
        """The agent's clock."""
        return time.monotonic_ns()

    def real_ns(self, duration_ns: int) -> int:
        """Convert a duration on the agent's clock to real time."""
        return duration_ns

    def trace(
        self, kind: str, ballot: Ballot | None = None, slot: int = 0, value: Value | None = None, extra: Any = None, /
    ) -> None:
        """The agent has taken a step of the protocol."""
        if kind in self.log_lines:
            self.log(self.log_lines[kind].format(ballot=ballot, slot=slot, extra=extra))

    def on_unreadable(self, sender: int, problem: str) -> None:
        self.trace("unreadable", None, 0, None, [sender, problem])

    def send(self, network: Network, outbox: list[tuple[int, AnyMessage]]) -> None:
        """Pass the agent's messages to the network."""
        network.send_all(outbox)

    def on_ready(self) -> None:
        """The agent has recovered its state."""

    def on_synced(self) -> None:
        """The log was synced. The messages that waited for that have not been sent yet."""

    def on_idle(self) -> None:
        """A batch of events has been handled."""

    def on_exit(self, code: int, error: Exception | None) -> int:
        """The agent has stopped. Returns the exit code of its process."""
        return code
