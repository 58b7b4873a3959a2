"""Measure what share of a limited resource a simulated cluster uses."""

from collections import Counter
from collections.abc import Sequence
from typing import Any

import msgspec

from harness.paxos.backends.simulated.cluster import SimulatedCluster
from harness.record.periods import Period
from nemesis.plan import SECOND
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, AnyMessage

SAMPLES = 997
"""A prime, so that the samples do not keep step with a timer."""


class Utilization:
    """Watches the cluster during ``period``. Create it before the run."""

    def __init__(self, cluster: SimulatedCluster, resource: str, period: Period) -> None:
        self._cluster = cluster
        self._busy_ns: Counter[object] = Counter()
        """A link or a node -> how long it was busy."""
        begin_ns, end_ns = period
        self._period = range(begin_ns, end_ns)
        self._step_ns = len(self._period) // SAMPLES
        if resource in ("messages", "bytes"):
            cluster.network.on_message = self._count_message
        else:
            for at_ns in self._period[:: self._step_ns]:
                cluster.loop.at(at_ns, self._sample_nodes)

    @property
    def share(self) -> float:
        """The share of the time for which the busiest link, disk or processor was busy."""
        return max(self._busy_ns.values(), default=0) / len(self._period)

    def _count_message(self, source: int, target: int, message: AnyMessage, arrivals: Sequence[int]) -> None:
        if self._cluster.loop.now_ns not in self._period:
            return
        plan = self._cluster.plan
        if plan.costs is not None:
            size = len(msgspec.msgpack.encode(message))
            self._busy_ns[source, target] += size * SECOND // plan.costs.link_bytes_per_second
        elif max(source, target) < FIRST_CLIENT_ADDRESS:
            throttle = plan.faults[0]
            self._busy_ns[source, target] += SECOND // int(throttle.params["per_second"])

    def _sample_nodes(self, *_unused: Any) -> None:
        for process in self._cluster.processes:
            if process.processor is None:
                is_busy = process.disk.is_syncing
            else:
                is_busy = process.processor.free_ns > self._cluster.loop.now_ns
            if is_busy:
                self._busy_ns[process.id] += self._step_ns
