"""The client of a ``surge`` with ``recent``. It reads the latest changes back, before others can overwrite a loss.

The usual load rests until the fault ends. The number of reads is reported once all of them have been answered.
"""

import threading
from contextlib import closing

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.courier import Courier
from harness.programs.clients.ledger import observes
from harness.workloads.workload import Request, is_specified
from nemesis.faults.clients import MAX_RECENT

RETRY_S = 0.05


class RecentReads:
    def __init__(self, clients: BlackBoxClients) -> None:
        self._clients = clients
        self._ends: dict[str, threading.Event] = {}
        """The key of each active fault -> an event that is set when it ends."""

    def begin(self, fault: str, node: int, changes: int) -> None:
        if fault in self._ends:
            return
        self._clients.hold()
        self._ends[fault] = threading.Event()
        arguments = (fault, node, self._reads(changes), self._ends[fault])
        threading.Thread(target=self._send, args=arguments, name="recent reads", daemon=True).start()

    def end(self, fault: str) -> None:
        if fault in self._ends:
            self._ends.pop(fault).set()
            if not self._ends:
                self._clients.release()

    def _reads(self, changes: int) -> list[Request]:
        """The final reads of those keys, as far as the load sends such reads too."""
        workload = self._clients.workload
        if not workload.stateless_clients:
            return []
        with self._clients.lock:
            keys = list(self._clients.ledger.changed_keys)[-changes:]
            reads = [request for request in workload.last(0) if request.key in keys]
            if is_specified(workload):
                return [request for request in reads if observes(workload, request)][:MAX_RECENT]
            reads = [request for request in reads if not request.arguments]
            return [request for request in reads if observes(workload, request) and workload.weights.get(request.f)]

    def _send(self, fault: str, node: int, reads: list[Request], ended: threading.Event) -> None:
        clients = self._clients
        with closing(Courier(clients)) as courier:
            courier.position = clients.position_of(node) % len(clients.numbers)
            for request in reads:
                while not ended.is_set() and courier.ask(request).type != "ok":
                    ended.wait(RETRY_S)
        if not ended.is_set():
            clients.surges.operations[fault] = len(reads)
