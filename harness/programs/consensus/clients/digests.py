"""The verification of a system without clients, which only compares the nodes' digests. The load rests meanwhile."""

import threading

import msgspec

from harness.programs.clients.digests import DigestComparison
from harness.systems.system import Cluster, System
from nemesis.plan import SECOND
from nemesis.recovery.verification import Order, Report


class Digests:
    def __init__(self, system: System, cluster: Cluster) -> None:
        self.report = Report(stage="done")
        self._comparison = DigestComparison(system, cluster)
        self._lock = threading.Lock()

    @property
    def is_comparing(self) -> bool:
        return self.report.stage != "done"

    def begin(self, encoded_order: str) -> None:
        order = msgspec.json.decode(encoded_order, type=Order)
        with self._lock:
            self.report = Report(order.number, "digests")
        threading.Thread(target=self._compare, args=(order,), name="digests", daemon=True).start()

    def end(self) -> None:
        with self._lock:
            self.report = Report(stage="done")

    def _compare(self, order: Order) -> None:
        for agreed, evidence in self._comparison.rounds(order.nodes, (order.limit_ns or 0) / SECOND):
            with self._lock:
                if self.report.number != order.number:
                    return
                self.report = Report(order.number, "done" if agreed else "digests", digests=evidence)
            if agreed:
                return
