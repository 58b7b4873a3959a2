"""A cluster of Python objects in one thread, which the product's own scheduler and partitions act on.

It has UDP or TCP, timers, and a disk with syncs. It does not model threads, buffered lines, or the time that a step takes.
"""

import heapq
import random
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Any, Protocol, cast

from benchmarks.schedules.safety import Safety
from harness.programs.virtual.network.arrivals import Arrivals, Lane
from nemesis.backend_interface import AgentView, Evidence, FaultHost, LinkRule
from nemesis.faults.active_links import Links
from nemesis.faults.clients import HOLD, RELEASE, TRICKLE
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.scheduling.chained_scheduler import ChainedScheduler
from nemesis.scheduling.episodes.ballots import Declared
from nemesis.triggers.printed_steps import OF_MESSAGES, REPLIED, STEP, Party, PrintedStep

LATENCY_NS = MILLISECOND // 2
START_NS = 20 * MILLISECOND
RECONNECT_NS = 100 * MILLISECOND
LOAD_BEGINS_NS = 500 * MILLISECOND
SETTLE_NS = 1500 * MILLISECOND
# Rough numbers of system calls, by which a run's cost is estimated.
CALLS_PER_MESSAGE = 3
CALLS_PER_TIMER = 2
CALLS_PER_START = 600


class Agent(Protocol):
    def receive(self, message: dict[str, Any]) -> None: ...

    def submit(self, value: str) -> None: ...

    def tick(self) -> float:
        """Returns the seconds until the next tick."""


class _Crashed(Exception):
    """Ends the handler of a node that a fault has just killed."""


class Host:
    """One node's machine, as its agent sees it."""

    def __init__(self, cluster: ModelledCluster, number: int) -> None:
        self._cluster = cluster
        self.number = number
        self.random = cluster.random
        self.records: list[Any] = []
        self.synced = 0
        self.agent: Agent | None = None
        self.incarnation = 0
        self.powerless: set[int] = set()
        """The incarnations that a power cut has ended."""
        self.is_paused = False
        self.backlog: deque[Callable[[Agent], None]] = deque()

    @property
    def now_s(self) -> float:
        return self._cluster.now / SECOND

    def send(self, target: int, message: dict[str, Any]) -> None:
        self._cluster.transmit(self, self._cluster.hosts[target], message)
        self._cluster.report(self, "sent")

    def write(self, record: Any) -> None:
        self._cluster.report(self, "before file:write *")
        self.records.append(record)

    def sync(self) -> None:
        self._cluster.report(self, "before file:sync *")
        self.synced = len(self.records)

    def rewrite(self, records: list[Any]) -> None:
        self.records = list(records)
        self.synced = len(records)
        self._cluster.report(self, "file:rename *")

    def print_step(self, kind: str, instance: object = "", ballot: tuple[int, ...] = (), value: str = "") -> None:
        self._cluster.print_step(self, kind, str(instance), ballot, value)


class ModelledCluster:
    """Implements as much of ``FaultHost`` and ``PrintedStepHost`` as the search needs."""

    def __init__(self, plan: Plan, declared: Declared, start: Callable[[Host], Agent], *, is_tcp: bool) -> None:
        self._plan = plan
        self._model = declared.model
        self._start = start
        self._is_tcp = is_tcp
        self.random = random.Random(plan.seed)
        self.now = -LOAD_BEGINS_NS
        self.calls = 0
        self.hosts = [Host(self, number) for number in range(len(self._model.nodes))]
        self.safety = Safety()
        self.begun_ns: dict[int, int] = {}
        """Each episode that has begun -> when."""
        self._queue: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self._order = count()
        self._links = Links(plan.seed)
        self._arrivals = Arrivals(self, self._links, by_process=False)
        self._arrivals.on_reply = self._on_reply
        self._last_arrival_ns: dict[tuple[int, int], int] = {}
        self._connections: dict[tuple[int, int], tuple[int, int]] = {}
        """A link -> the incarnations at its ends when it was connected."""
        self._steps: list[PrintedStep] = []
        self._submitted = 0
        self._scheduler = ChainedScheduler(plan, cast(FaultHost, self), self._record)
        self._scheduler.nodes.crash_stop.update(
            number for number, node in enumerate(self._model.nodes) if node not in self._model.restarting
        )
        if any(fault.episode for fault in plan.faults):
            self._scheduler.follow_steps(declared)
        self._is_loaded = False
        self._order_of_load = RELEASE

    # -- the run

    def run(self) -> None:
        """Stops at the first violation."""
        self.restart(range(len(self.hosts)))
        self._run_until(0, lambda: False)
        self._is_loaded = True
        self._scheduler.start()
        self._submit()
        scheduler = self._scheduler
        limit = self.calls + self._plan.virtual.max_calls
        self._run_until(
            self._plan.duration_ns, lambda: self.calls > limit or scheduler.is_finished() or scheduler.seems_stuck
        )
        self._is_loaded = False
        self._scheduler.heal_all()
        self._run_until(self.now + SETTLE_NS, lambda: False)

    def _run_until(self, end_ns: int, is_over: Callable[[], bool]) -> None:
        while self._queue and self.now < end_ns and not self.safety.violation:
            due_ns = self._scheduler.next_time_ns() if self._is_loaded else None
            if due_ns is not None and due_ns <= self._queue[0][0]:
                self.now = max(self.now, due_ns)
                self._scheduler.advance(self.now)
                continue
            time_ns, order, action, arguments = heapq.heappop(self._queue)
            self.now = max(self.now, time_ns)
            action(*arguments)
            if order % 16 == 0 and is_over():
                return

    def at(self, time_ns: int, action: Callable[..., None], *arguments: Any) -> None:
        heapq.heappush(self._queue, (time_ns, next(self._order), action, arguments))

    def _submit(self) -> None:
        if not self._is_loaded or 0 < self._plan.workload.operations <= self._submitted:
            return
        takers = self._model.takers
        burst = {HOLD: 0, TRICKLE: 1}.get(self._order_of_load, len(takers))
        for _ in range(burst):
            node = takers[self._submitted % len(takers)]
            self._submitted += 1
            value = str(self._submitted)
            self.calls += CALLS_PER_MESSAGE
            self._handle(self.hosts[self._model.nodes.index(node)], lambda agent, value=value: agent.submit(value))  # type: ignore[misc]
        mean_s = max(1, burst) / self._plan.workload.rate
        self.at(self.now + int(mean_s * (0.5 + self.random.random()) * SECOND), self._submit)

    def _handle(self, host: Host, work: Callable[[Agent], None]) -> None:
        if host.agent is None:
            return
        if host.is_paused:
            host.backlog.append(work)
            return
        with suppress(_Crashed):
            work(host.agent)
            self.safety.finish_steps(host.number)

    def _boot(self, host: Host, incarnation: int) -> None:
        if host.incarnation != incarnation:
            return
        with suppress(_Crashed):
            host.agent = self._start(host)
            self._tick(host, incarnation)
            for peer in self.hosts if self._is_tcp else ():
                self._connect(host, peer)
                self.at(self.now + int(self.random.random() * RECONNECT_NS), self._connect, peer, host)

    def _tick(self, host: Host, incarnation: int) -> None:
        def tick(agent: Agent) -> None:
            self.at(self.now + int(agent.tick() * SECOND), self._tick, host, incarnation)

        if host.incarnation == incarnation:
            self.calls += CALLS_PER_TIMER
            self._handle(host, tick)

    # -- the network

    def _connect(self, source: Host, target: Host) -> None:
        ends = (Party(source.number), Party(target.number))
        if self._arrivals.cut_between(*ends) or self._arrivals.cut_between(*reversed(ends)):
            self._arrivals.on_release.append(partial(self._connect, source, target))
        elif source.agent and target.agent:
            self._connections[source.number, target.number] = (source.incarnation, target.incarnation)

    def transmit(self, source: Host, target: Host, content: dict[str, Any]) -> None:
        link = (source.number, target.number)
        incarnations = (source.incarnation, target.incarnation)
        if self._is_tcp and self._connections.get(link) != incarnations:
            return
        self.calls += CALLS_PER_MESSAGE

        def is_lost(was_dropped: bool) -> bool:
            return target.incarnation != incarnations[1] or (was_dropped and incarnations[0] in source.powerless)

        def deliver(*_: object) -> None:
            if not self._is_tcp:
                lane.target.note_received(senders)
            self._handle(target, lambda agent: agent.receive(content))

        ends = self._arrivals.endpoint(source.number), self._arrivals.endpoint(target.number)
        lane = Lane(self._arrivals, *ends, deliver, connection=link if self._is_tcp else None)
        lane.is_lost = is_lost if self._is_tcp else None
        senders = () if self._is_tcp else lane.source.note_sent()
        delays_ns = self._links.fate(*link, self.now)
        if self._is_tcp:  # it sends again what was lost
            delays_ns = delays_ns[:1] or (2 * RECONNECT_NS,)
        for delay_ns in delays_ns:
            arrives_ns = self.now + LATENCY_NS + delay_ns
            if self._is_tcp:
                arrives_ns = self._last_arrival_ns[link] = max(arrives_ns, self._last_arrival_ns.get(link, arrives_ns))
            lane.send(arrives_ns, None, [0, 0, 0])

    # -- what the scheduler observes

    def report(self, host: Host, event: str) -> None:
        incarnation = host.incarnation
        if self._is_loaded and event in self._scheduler.watched_kinds:
            self._scheduler.observe(host.number, "replica", event, 0, self.now)
        if host.incarnation != incarnation:
            raise _Crashed

    def print_step(self, host: Host, kind: str, instance: str, ballot: tuple[int, ...], value: str) -> None:
        party = Party(host.number)
        self.calls += CALLS_PER_MESSAGE
        self.safety.add(self.now, kind, host.number, instance, ballot, value)
        text = ".".join(map(str, ballot))
        self._steps.append(PrintedStep(kind, party, self._arrivals.senders(party), "", instance, text))
        self.report(host, STEP)

    def _on_reply(self, party: Party) -> None:
        if not self._scheduler.watched_kinds.isdisjoint(STEP + event for event in OF_MESSAGES):
            self._steps.append(PrintedStep(REPLIED, party, self._arrivals.senders(party)))
            self.report(self.hosts[party.node], STEP)

    def _record(self, edge: str, index: int, *_: object) -> None:
        if edge == "begin" and (episode := self._plan.faults[index].episode):
            self.begun_ns.setdefault(episode, self.now)

    def follow_steps(self, patterns: object, waits: object) -> None:
        """The agents report their steps as data."""

    def take_steps(self) -> list[PrintedStep]:
        taken, self._steps = self._steps, []
        return taken

    def send_to_clients(self, word: str) -> None:
        self._order_of_load = word

    def now_ns(self) -> int:
        return self.now

    def leader(self) -> None:
        return None

    def agents(self) -> list[AgentView]:
        model = self._model
        return [
            AgentView(host.number, name, "replica", host.incarnation % 2 == 1, system_role=model.role_of(name))
            for host, name in zip(self.hosts, model.nodes, strict=True)
        ]

    # -- what the scheduler does. An odd incarnation is up.

    def kill(self, agents: Iterable[int]) -> Evidence:
        for number in agents:
            host = self.hosts[number]
            host.agent = None
            host.incarnation += host.incarnation % 2
            host.is_paused = False
            host.backlog.clear()
            self.safety.crash(self.now, number)
        return {}

    def power_cut(self, agents: Sequence[int], *_: object) -> Evidence:
        for number in agents:
            host = self.hosts[number]
            host.powerless.add(host.incarnation)
            del host.records[host.synced :]
        return self.kill(agents)

    def restart(self, agents: Iterable[int]) -> Evidence:
        for number in agents:
            host = self.hosts[number]
            host.incarnation += 1
            self.calls += CALLS_PER_START
            self.at(self.now + START_NS, self._boot, host, host.incarnation)
        return {}

    def pause(self, agents: Iterable[int]) -> Evidence:
        for number in agents:
            self.hosts[number].is_paused = True
        return {}

    def resume(self, agents: Iterable[int]) -> Evidence:
        for host in (self.hosts[number] for number in agents):
            host.is_paused = False
            while host.backlog:
                self.at(self.now, self._handle, host, host.backlog.popleft())
        return {}

    def slow(self, *_: object) -> Evidence:
        return {}

    unslow = slow

    def add_links(self, rules: Sequence[LinkRule]) -> Evidence:
        return self._links.add(rules)

    def remove_links(self, fault: int) -> Evidence:
        self._arrivals.release_soon()
        return self._links.remove(fault)
