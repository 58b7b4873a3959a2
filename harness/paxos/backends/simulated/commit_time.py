"""How soon the simulated cluster could commit a write under the faults that are active now.

The time comes from the plan and from the injected faults, never from what a node has measured. A write travels from the
clients to a proposer, to a quorum of acceptors, through their disks, to a learner and back. The result is that of the
best proposer, quorum and learner, with every random delay at its maximum. Only direct links count.
"""

from collections.abc import Iterable
from math import inf
from typing import NamedTuple

from harness.paxos.backends.simulated.cluster import SimulatedCluster
from harness.paxos.backends.simulated.processor import KB
from harness.paxos.backends.simulated.stutters import Stutters
from harness.paxos.system import agents_playing
from nemesis.faults.delay import Delay
from nemesis.faults.drop import Drop
from nemesis.faults.duplicate import Duplicate
from nemesis.faults.messages import CLIENTS
from nemesis.faults.reorder import Reorder
from nemesis.faults.throttle import Throttle
from nemesis.plan import SECOND

LEAST_DELIVERED = 0.5
"""A link that delivers a smaller share of its messages counts as cut."""


class Route(NamedTuple):
    time_ns: float
    """Infinite if one of the agents or links does not work."""
    agents: frozenset[int]


class CommitTime:
    def __init__(self, cluster: SimulatedCluster, stutters: Stutters) -> None:
        self._cluster = cluster
        self._stutters = stutters
        self._plan = cluster.plan

    def fastest_route(self) -> Route:
        return min(self._routes(), key=lambda route: route.time_ns, default=Route(inf, frozenset()))

    def _routes(self) -> Iterable[Route]:
        if self._plan.cluster.deployment == "collapsed":
            members = self._cluster.observer.oracles.electorate.latest.agents
            return [self._route(replica, replica) for replica in members]
        learners = agents_playing(self._plan, "learner")
        proposers = agents_playing(self._plan, "proposer")
        return [self._route(proposer, learner) for proposer in proposers for learner in learners]

    def _route(self, proposer: int, learner: int) -> Route:
        """Any of the agents may have to sync. A separate learner must be able to ask the proposer for missing values."""
        quorum = self._fastest_quorum(proposer, learner)
        slowest_ns = max(quorum.time_ns, self._agent_ns(proposer), self._exchange_ns(proposer, learner))
        clients_ns = self._link_ns(CLIENTS, proposer) + self._link_ns(learner, CLIENTS)
        return Route(slowest_ns + clients_ns, quorum.agents | {proposer, learner})

    def _fastest_quorum(self, proposer: int, learner: int) -> Route:
        """While the members change, it takes a quorum of each membership that the learner has yet to pass."""
        oracles = self._cluster.observer.oracles
        _, applied = oracles.positions().get(learner, (0, 0))
        current = oracles.electorate.at(applied + 1)
        votes: list[tuple[float, int]] = []
        for term in oracles.electorate.terms:
            if term.first >= current.first:
                times = sorted((self._exchange_ns(proposer, acceptor), acceptor) for acceptor in term.agents)
                votes += times[: term.quorum]
        return Route(max(time_ns for time_ns, _ in votes), frozenset(acceptor for _, acceptor in votes))

    def _exchange_ns(self, source: int, target: int) -> float:
        return self._link_ns(source, target) + self._agent_ns(target) + self._link_ns(target, source)

    def _agent_ns(self, agent: int) -> float:
        """The time to handle one message from each agent and client, and to sync."""
        process = self._cluster.processes[agent]
        has_lost_disk = agent in self._cluster.observer.ledger.without_disk
        if not process.up or self._stutters.is_held(process) or process.disk_faults or has_lost_disk:
            return inf
        sync_ns = self._plan.disk.sync_ns + self._plan.disk.jitter_ns + sum(process.sync_extras_ns.values())
        step_ns = max(process.step_costs_ns.values(), default=0) + self._work_ns()
        senders = len(self._cluster.processes) + self._plan.workload.clients
        return sync_ns + senders * step_ns + self._stutters.stopped_ns(process)

    def _work_ns(self) -> float:
        costs = self._plan.costs
        if costs is None:
            return 0
        per_kb_ns = costs.coding_ns_per_kb + costs.log_ns_per_kb + costs.sync_ns_per_kb
        return costs.slower * (costs.message_ns + costs.command_ns + per_kb_ns * self._plan.workload.value_bytes / KB)

    def _link_ns(self, source: int, target: int) -> float:
        """Each expected loss costs an election timeout, and a throttle the time between two messages."""
        if source == target:
            return 0
        timeout_ns = self._plan.timing.election_timeout_ns
        time_ns = self._healthy_link_ns()
        delivered = 1.0
        for rule in self._cluster.network.links.by_link.get((source, target), ()):
            match rule:
                case Delay():
                    time_ns += rule.delay_ns + rule.jitter_ns
                case Reorder():
                    time_ns += rule.jitter_ns
                case Throttle() if rule.interval_ns < timeout_ns:
                    time_ns += rule.interval_ns
                case Drop():
                    delivered *= 1 - rule.probability
                case Duplicate():
                    pass
                case _:
                    return inf
        if delivered < LEAST_DELIVERED:
            return inf
        return time_ns + (1 / delivered - 1) * timeout_ns

    def _healthy_link_ns(self) -> float:
        plan = self._plan
        time_ns: float = plan.network.latency_ns + plan.network.jitter_ns
        if plan.costs is not None and plan.costs.link_bytes_per_second:
            time_ns += plan.workload.value_bytes * SECOND / plan.costs.link_bytes_per_second
        return time_ns
