"""Runs a store of the matrix in this process. The run, the clients, the final reads and the checkers are the real ones."""

import queue
import random
from collections import deque
from contextlib import closing
from functools import cache, partial
from types import SimpleNamespace

from msgspec.structs import replace

from harness.backends.client_processes import ClientProcesses, Helper
from harness.backends.entry import BackendEntry
from harness.checkers.verdict import assemble
from harness.programs.black_box import BlackBoxProcedure
from harness.programs.clients import (
    arrivals,
    black_box,
    courier,
    final_reads,
    finale,
    processes,
    rewrites,
    routing,
    side_loads,
    streams,
    survey,
    verifier,
)
from harness.programs.clients.external import NotConnected
from harness.record.rows import RowWriter
from harness.runs.run import Run
from harness.runs.system_plan import PlanOptions, plan_for
from harness.systems.system import Cluster, Node, Refused, System
from harness.workloads import lease
from harness.workloads.catalogue import find_workload
from nemesis.backend_interface import AgentView
from nemesis.plan import MILLISECOND, SECOND, Fault
from tests.harness.conformance.event_loop import EventLoop
from tests.harness.conformance.stores import NODES, Declined

RECOVERY_NS = 3 * SECOND // 2
STEP_NS = 100 * MILLISECOND


class InMemory(System):
    workload_settings = {"ttl_ms": range(1, 10**6)}  # noqa: RUF012

    def __init__(self, backend, recovery_s):
        super().__init__()
        self._backend = backend
        self.recovery_s = recovery_s

    def connect(self, node, cluster):
        backend, session = self._backend, {}
        return SimpleNamespace(**{f: partial(backend.call, node.number, session, f) for f in backend.clients.offered})


class Line:
    """One end of the queue between the harness and the clients."""

    def __init__(self, loop, incoming, outgoing):
        self._loop, self._incoming, self._outgoing = loop, incoming, outgoing

    def put(self, message, timeout=None):
        self._outgoing.append(message)

    def get(self, block=True, timeout=None):
        if block and not self._incoming:
            self._loop.sleep(timeout)
        if not self._incoming:
            raise queue.Empty
        return self._incoming.popleft()


class Backend:
    heartbeats, nodes_listen, events = 0, False, ()

    def __init__(self, loop, store, plan, directory):
        self._loop, self._store, self._directory = loop, store, directory
        self._random = random.Random(plan.seed)
        self._down = set()
        self.started_ns = loop.now_ns
        self.record_ns = loop.tick
        self.system = InMemory(self, plan.settle_ns / SECOND)
        self.cluster = Cluster(tuple(Node(f"n{number + 1}", number, "", directory) for number in NODES))
        self.clients = ClientProcesses(self.system, self.cluster, directory, lambda *_: self.step(STEP_NS))
        self.clients.nodes = {node.name: "ready" for node in self.cluster.nodes}
        self.clients.offered = find_workload(plan.system.workload).needs
        self.send_to_clients, self.client_totals = self.clients.send, self.clients.totals

    def call(self, node, session, f, *arguments):
        self._loop.sleep(self._random.uniform(0.001, 0.005))
        if node in self._down:
            raise NotConnected("the node is down")
        try:
            return self._store.call(node, session, f, arguments)
        except Declined as error:
            raise Refused(str(error)) from None
        finally:
            self._loop.sleep(0.002)

    def _nothing(self, *_):
        return {}

    start = start_probe = stop_agents = abort = watch = network = heal_everything = unsupported_kinds = _nothing
    close = processes = _nothing

    def open(self, *_):
        return self

    def leader(self):
        return None

    def disk_counts(self, name):
        return None

    def start_clients(self, workload):
        commands, reports = deque(), deque()
        self.clients.load = Helper(0, Line(self._loop, reports, commands))
        line = Line(self._loop, commands, reports)
        self._loop.spawn(partial(processes.run_load, line, b"", self.cluster, workload, self._directory))

    def client_report(self):
        return self.clients.report

    def start_clock(self):
        self.started_ns = self._loop.now_ns

    def now_ns(self):
        return self._loop.now_ns - self.started_ns

    def step(self, longest_ns):
        self._loop.run_for(min(longest_ns, STEP_NS))
        self.clients.poll_load()

    def agents(self):
        return [
            AgentView(node.number, node.name, "replica", node.number not in self._down) for node in self.cluster.nodes
        ]

    def kill(self, nodes, *_):
        self._down.update(nodes)
        return {"killed": len(nodes)}

    power_cut = kill

    def restart(self, nodes):
        self._down.difference_update(nodes)
        self._store.restart(nodes)
        return {}


@cache
def _default_plan():
    return plan_for(PlanOptions("raft_kv", kinds=(), seed=1, nodes=len(NODES), clients=3, duration_ns=SECOND))


def run(row, store_class, directory, monkeypatch, *, power_cut, seed=1, rate=60, fault="kill"):
    """One second of load, in which the second node is killed and restarted. Returns the results."""
    plan = _default_plan()
    plan = replace(
        plan,
        seed=seed,
        system=replace(plan.system, workload=row.workload),
        workload=replace(plan.workload, rate=rate, pinned=True),
        faults=(Fault(fault, "agent:n2", at_ns=400 * MILLISECOND, duration_ns=300 * MILLISECOND),) if fault else (),
        settle_ns=store_class.recovery_s * SECOND or RECOVERY_NS,
        final_power_cut=power_cut,
    )
    with closing(EventLoop()) as loop, closing(RowWriter(directory / "faults" / "nemesis.rows")) as faults:
        backend = Backend(loop, store_class(row, loop.time.monotonic), plan, directory)
        for module in (black_box, final_reads, finale, rewrites, side_loads, streams, survey, verifier):
            monkeypatch.setattr(module, "time", loop.time)
            monkeypatch.setattr(module, "threading", loop.threading)
        for module in (arrivals, courier, lease, routing):
            monkeypatch.setattr(module, "time", loop.time)
        monkeypatch.setattr(processes, "open_system", lambda _: (plan, backend.system, None))
        entry = BackendEntry("memory", "", lambda: backend, ("system",))
        execution = Run(plan, entry, BlackBoxProcedure, directory, directory, faults, None, False)
        execution.execute()
    assert not execution.errors, execution.errors
    return assemble(directory, plan, backend="boxes", interrupted=False, reproduce="", environment={})
