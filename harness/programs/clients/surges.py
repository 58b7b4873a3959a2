"""The surges that are active, and the requests that their clients send. ``black_box.py`` runs those clients.

The fault ``surge`` adds load, mostly writes. It starts one ``Surge`` on each of its nodes, all with the same key.
"""

from harness.programs.clients.client import Surge
from harness.programs.clients.ledger import observes
from harness.workloads.workload import Request, Workload
from nemesis.draws import Draw

SKIPPED_READS = 4
"""To send mostly writes, a surge client discards up to this many consecutive reads that the workload generates."""


class Surges:
    def __init__(self, workload: Workload, draw: Draw) -> None:
        self._workload = workload
        self._draw = draw
        self._active: dict[str, list[Surge]] = {}
        self.operations: dict[str, int] = {}
        """The number of operations so far, by key."""

    def add(self, surge: Surge) -> None:
        self._active.setdefault(surge.key, []).append(surge)

    def end(self, key: str) -> None:
        for surge in self._active.pop(key, ()):
            surge.max_clients = 0

    def next_request(self, surge: Surge, client_index: int, position: int) -> Request | None:
        """Generate and count a request for the node at ``position``. The caller holds the clients' lock."""
        self.operations[surge.key] += 1
        should_read = surge.reads_first or self._chooses_read(surge)
        surge.reads_first = False
        read = self._workload.probe(position) if should_read else None
        if read is not None:
            return read
        self._workload.padded_bytes = surge.value_bytes
        try:
            return self._next_write(client_index)
        finally:
            self._workload.padded_bytes = 0

    def _next_write(self, client_index: int) -> Request | None:
        request = self._workload.next(client_index)
        for _ in range(SKIPPED_READS):
            if request is not None and observes(self._workload, request):
                request = self._workload.next(client_index)
        return request

    def _chooses_read(self, surge: Surge) -> bool:
        if not surge.reads:
            return False
        # If writes block, the last free client keeps reading, because such a node may serve stale data.
        if surge.is_exhausted:
            return True
        return self._draw() < surge.reads
