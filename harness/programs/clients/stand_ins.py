"""Keeps a load going while all its clients are blocked, with as few further clients as possible.

A client may hang on a node that is cut off, although the others serve again. But it may also be retrying by itself, and
then each further client only adds to the cost of an outage. So *stand-ins* begin ever more rarely while nobody is served,
and each leaves as soon as another client has got an answer.
"""

import time
from collections.abc import Container

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.retries import patience_ns


class StandIns:
    def __init__(self, clients: BlackBoxClients) -> None:
        self._clients = clients
        self._is_on = clients.plan.workload.stand_ins and clients.workload.stateless_clients
        self._position = 0
        self._successes = 0
        self._served_ns = 0
        """When a request last succeeded."""

    def poll(self, absent: Container[int]) -> None:
        """``absent``: the positions of the nodes that are cut off or paused."""
        clients = self._clients
        now_ns = time.monotonic_ns()
        if clients.counts["ok"] != self._successes or not clients.is_sending:
            self._successes = clients.counts["ok"]
            self._served_ns = now_ns
        if self._is_on and clients.is_sending and clients.may_replace_clients and self._is_needed(now_ns):
            self._position = self._next_position(absent)
            clients.add_stand_in(self._position)

    def _is_needed(self, now_ns: int) -> bool:
        """The wait for the next one doubles during an outage."""
        began_ns = self._clients.blocked_since_ns()
        if not began_ns:
            return False
        return now_ns - began_ns > max(patience_ns(self._clients.ledger.mean_latency_ns), began_ns - self._served_ns)

    def _next_position(self, absent: Container[int]) -> int:
        count = len(self._clients.nodes)
        following = [(self._position + step) % count for step in range(1, count + 1)]
        return next((position for position in following if position not in absent), following[0])
