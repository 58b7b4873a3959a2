"""Sends requests at the moments at which a replicated service is most likely to answer wrongly.

The harness reports each moment as ``aim MOMENT NODE``. The requests are ordinary operations of the history, and read
what was acknowledged last. Each has a new client that begins at that node.
"""

import threading
import time
from collections import Counter
from typing import Any

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.courier import Courier, dismiss
from harness.record.aimed_reads import Moment
from harness.workloads.workload import Request

READS_PER_ABSENCE = 4
"""So many may wait at a node that is away. The first changes during its absence may still be its own."""
PAUSES_S = (0.02, 0.05, 0.1, 0.2, 0.4)
"""A node that has just restarted may not listen yet, and one that was just elected may not know it."""


class AimedRequests:
    def __init__(self, clients: BlackBoxClients) -> None:
        self.sent: Counter[Moment] = Counter()
        """The reads, by moment."""
        self._clients = clients
        self._latest: tuple[Request, Any] | None = None
        """The change that was acknowledged last, and its answer."""
        self.absent: dict[int, int] = {}
        """The position of each node that is cut off or paused -> how many more reads it gets at once."""
        self._latest_threads: dict[tuple[int, Moment], threading.Thread] = {}
        """Of the reads, by position and moment."""
        self._single_changes = 0
        clients.on_change = self._read_at_absent_nodes

    def execute(self, moment: Moment, node: int) -> None:
        clients = self._clients
        if node not in clients.numbers or not clients.workload.can_probe():
            return
        position = clients.numbers.index(node)
        if moment is Moment.ABSENT:
            self.absent[position] = READS_PER_ABSENCE
            return
        self.absent.pop(position, None)
        if moment is not Moment.RESTARTED or not self._is_reading(position, moment):  # restarts can come in bursts
            self._read(position, moment)
        if moment is Moment.ELECTED:
            self._change(position)

    def change_once(self) -> None:
        """Send a single change, although the load is held. It goes to the next node only if one refuses it."""
        clients = self._clients
        if self._latest is None or not clients.workload.can_probe():
            return
        method = "write" if "write" in clients.workload.weights else self._latest[0].f
        with clients.lock:
            change = clients.workload.next_of(clients.plan.workload.clients, method)
        if change is not None:
            self._single_changes += 1
            arguments = (change, self._single_changes % len(clients.numbers))
            threading.Thread(target=self._deliver, args=arguments, name="aimed", daemon=True).start()

    def _deliver(self, change: Request, position: int) -> None:
        courier = Courier(self._clients)
        courier.position = position
        courier.ask(change)
        courier.close()

    def _read_at_absent_nodes(self, change: Request, answer: Any) -> None:
        """Further reads follow one by one, because an old reply may let the node answer at any time."""
        self._latest = change, answer
        for position, reads_left in list(self.absent.items()):
            if reads_left > 0:
                self.absent[position] = reads_left - 1
            if reads_left > 0 or not self._is_reading(position, Moment.ABSENT):
                self._read(position, Moment.ABSENT)

    def _is_reading(self, position: int, moment: Moment) -> bool:
        thread = self._latest_threads.get((position, moment))
        return thread is not None and thread.is_alive()

    def _read(self, position: int, moment: Moment) -> None:
        clients = self._clients
        if self._latest is None or not clients.is_sending:
            return
        with clients.lock:
            reads = clients.workload.reads_after(*self._latest)
            read = reads[0] if reads else clients.workload.probe(position)
        if read is not None:
            self.sent[moment] += 1
            pauses_s = () if moment in (Moment.ABSENT, Moment.BEHIND) else PAUSES_S
            self._latest_threads[position, moment] = self._send(position, read, pauses_s)

    def _change(self, position: int) -> None:
        """The usual clients may still be waiting for the old leader, whose state this change makes stale."""
        clients = self._clients
        if self._latest is None or not clients.is_sending:
            return
        with clients.lock:
            change = clients.workload.next_of(clients.plan.workload.clients + position, self._latest[0].f)
        if change is not None:
            self._send(position, change, pauses_s=())

    def _send(self, position: int, request: Request, pauses_s: tuple[float, ...]) -> threading.Thread:
        thread = threading.Thread(target=self._ask, args=(position, request, pauses_s), name="aimed", daemon=True)
        thread.start()
        return thread

    def _ask(self, position: int, request: Request, pauses_s: tuple[float, ...]) -> None:
        clients = self._clients
        probe = clients.probe_client(position)
        outcome = clients.ask(probe, request, time.monotonic_ns())
        for pause_s in pauses_s:
            if outcome.type == "ok" or probe.timed_out:
                break
            time.sleep(pause_s)
            if not clients.is_sending:
                break
            outcome = clients.ask(probe, request, time.monotonic_ns())
        dismiss(probe)
