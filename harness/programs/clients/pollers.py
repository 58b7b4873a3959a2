"""The threads of the probe process (``processes.run_probe``), which call ``setup``, ``ready`` and ``leader``.

Each call has its own thread, so that one that hangs delays no other, and so that we can say where it hangs.
"""

import queue
import sys
import threading
import time
from contextlib import suppress
from typing import Any

import msgspec

from harness.programs.clients.caller import describe_exception
from harness.programs.clients.follower_errors import declines
from harness.record.redaction.masking import cut
from harness.systems.loading.find import describe_error, file_of
from harness.systems.loading.hooks import SETUP, SETUP_IS_WRONG
from harness.systems.own_code.calls import attempt
from harness.systems.system import Cluster, Node, System
from paxos_impl.ipc.seq_queue import SeqQueue

POLL_S = 0.1
LEADER_S = 0.25
"""The interval at which the leader is polled."""
NO_LEADER_S = 0.05
"""The polling interval while there is no leader, and for ``UNSETTLED_S`` after a leader change."""
PRECISION = 0.1
"""While there is no leader, the polling interval grows to this fraction of the time since the last leader change."""
UNSETTLED_S = 0.5
LAZY_S = 1.0
"""The interval if the harness polls the leader on demand.

Frequent polls would be a third of a virtual-time run's cost.
"""
HANGS_S = 5.0
"""A client call that has not returned after this many seconds is reported as hanging."""


class ReadinessPoller:
    """Calls ``ready`` for one node until it succeeds."""

    def __init__(self, system: System, node: Node, cluster: Cluster) -> None:
        self._state = "no client has tried it yet"
        self._file = file_of(system)
        self.error = ""
        self.stopped = False
        """Set once the cluster serves clients.

        It ends the polling, which would go on forever for a node that refuses.
        """
        self._since_s = time.monotonic()
        """When the latest poll began."""
        self._thread = threading.Thread(target=self._poll, args=(system, node, cluster), daemon=True)
        self._thread.start()

    def state(self) -> str:
        """Return "ready", "refuses", or why the node is not ready."""
        waited_s = time.monotonic() - self._since_s
        if self._state == "ready" or self.stopped or waited_s < HANGS_S:
            return self._state
        return f"its client has been blocked for {waited_s:.0f} s{_location(self._thread, self._file)}"

    def _poll(self, system: System, node: Node, cluster: Cluster) -> None:
        while self._state != "ready" and not self.stopped:
            self._since_s = time.monotonic()
            try:
                self._state = "ready" if attempt(system.ready, node, cluster) else "ready() says no"
            except BaseException as error:
                self.error = describe_exception(error)
                self._state = "refuses" if declines(error) else self.error
            time.sleep(POLL_S)


def _location(thread: threading.Thread, file: str) -> str:
    """Describe the function and line of ``file`` that the thread is executing.

    It is "" if its stack has no frame in ``file``.
    """
    frame = sys._current_frames().get(thread.ident or 0)
    while frame is not None:
        if frame.f_code.co_filename == file:
            return f": it waits in {frame.f_code.co_name}, {file}, line {frame.f_lineno}"
        frame = frame.f_back
    return ""


class LeaderPoller:
    """Polls for the leader, and sets ``changed`` when it changes.

    Each message in ``commands`` causes a poll at once, and says whether to poll lazily from then on.
    """

    def __init__(self, system: System, cluster: Cluster, changed: threading.Event, commands: SeqQueue) -> None:
        self.names: list[str] = []
        threading.Thread(target=self._poll, args=(system, cluster, changed, commands), daemon=True).start()

    def _poll(self, system: System, cluster: Cluster, changed: threading.Event, commands: SeqQueue) -> None:
        changed_s = time.monotonic()
        lazy = False
        while True:
            asked_s = time.monotonic()
            before = self.names
            with suppress(Exception):
                self.names = _names(attempt(system.leader, cluster, yields=[]))
            now_s = time.monotonic()
            if self.names != before:
                changed_s = now_s
                changed.set()
            wait_s = LAZY_S if lazy else self._interval_s(asked_s, now_s, changed_s)
            try:
                lazy = msgspec.msgpack.decode(commands.get(timeout=wait_s))
                while not commands.empty():
                    lazy = msgspec.msgpack.decode(commands.get())
            except queue.Empty:
                pass
            except EOFError:
                return

    def _interval_s(self, asked_s: float, now_s: float, changed_s: float) -> float:
        if self.names and now_s >= changed_s + UNSETTLED_S:
            return LEADER_S
        poll_took_s = now_s - asked_s  # an expensive poll must not add much load
        soon_s = max(NO_LEADER_S, poll_took_s, PRECISION * (now_s - changed_s))
        return min(soon_s, LEADER_S)


def _names(answer: Any) -> list[str]:
    """Normalize the result of ``leader``: None, a node or its name, several of them, or a map from shards to them."""
    many = [answer] if answer is None or isinstance(answer, str | Node) else answer
    many = many.values() if isinstance(many, dict) else many
    return sorted({one.name if isinstance(one, Node) else str(one) for one in many if one is not None})


class SetupCall:
    """Calls ``setup`` until it succeeds, or fails in a way that no retry can mend."""

    def __init__(self, system: System, cluster: Cluster) -> None:
        self.done = threading.Event()
        self._failure = f"{SETUP} has not returned"
        self._file = file_of(system)
        self._since_s = time.monotonic()
        self._thread = threading.Thread(target=self._call, args=(system, cluster), daemon=True)
        self._thread.start()

    def state(self) -> str:
        waited_s = time.monotonic() - self._since_s
        if waited_s < HANGS_S or not self._thread.is_alive():
            return self._failure
        return f"{SETUP} has not returned for {waited_s:.0f} s{_location(self._thread, self._file)}"

    def _call(self, system: System, cluster: Cluster) -> None:
        while not self.done.is_set():
            self._since_s = time.monotonic()
            try:
                attempt(system.setup, cluster)
                self.done.set()
            except (NameError, ImportError) as error:
                self._failure = f"{SETUP_IS_WRONG}: {describe_error(system, error)}"
                return
            except BaseException as error:
                self._failure = f"{SETUP} raised at {cut(describe_error(system, error), 600)}"
                time.sleep(POLL_S)
