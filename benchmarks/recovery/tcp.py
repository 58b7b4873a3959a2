"""One short fault on the library's TCP servers, in real time, behind links of limited bandwidth."""

import asyncio
import itertools
import multiprocessing
import os
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import psutil

import paxos_impl
from benchmarks.recovery.slow_links import SlowLinks
from benchmarks.recovery.trial import Trial, judge
from harness.checkers.outages.service_return import HIGHEST_UTILIZATION, compare_service, drain_ns, goal_for
from harness.host.temporary import TemporaryDirectory
from harness.paxos.checkers.end_of_run import Ledger, case_of
from harness.record.rows import FaultEvent, Operation, OperationType
from nemesis.draws import choice, stream
from nemesis.plan import SECOND, Plan, Workload

HOST = "127.0.0.1"
RATE = 40
VALUE = "v" * 1000
SETTINGS = paxos_impl.Settings()
STALL = "stall of all links"
PAUSE_ALL = "pause of all nodes"
FAULTS = (STALL, PAUSE_ALL, "pause of each node in turn")
START_TIMEOUT_S = 30


class Server(NamedTuple):
    process: psutil.Process
    proxy_listener: socket.socket
    port: int


def run_trial(seed: int) -> Trial:
    nodes = choice(stream(f"{seed}/nodes"), (3, 5))
    with _servers(nodes) as servers:
        return asyncio.run(_Experiment(seed, servers).run())


def _address(listener: socket.socket) -> str:
    return f"{HOST}:{listener.getsockname()[1]}"


@contextmanager
def _servers(count: int) -> Iterator[list[Server]]:
    with TemporaryDirectory() as directory, ExitStack() as stack:
        stack.enter_context(patch.dict(os.environ, PAXOS_HOME=str(directory / "home")))
        listeners = [stack.enter_context(socket.create_server((HOST, 0))) for _ in range(count)]
        addresses = list(map(_address, listeners))
        servers = []
        for listener in listeners:
            with socket.create_server((HOST, 0)) as unused:
                _, port = unused.getsockname()
            arguments = (_address(listener), addresses, port, directory)
            process = multiprocessing.get_context("fork").Process(target=_serve, args=arguments, daemon=True)
            process.start()
            stack.callback(process.join)
            stack.callback(process.kill)
            servers.append(Server(psutil.Process(process.pid), listener, port))
        yield servers


def _serve(address: str, addresses: list[str], port: int, directory: Path) -> None:
    with (directory / f"{port}.log").open("w") as log, redirect_stdout(log), redirect_stderr(log):
        paxos_impl.serve(paxos_impl.KeyValueStore, address, addresses, directory / str(port), listen=f"{HOST}:{port}")


class _Experiment:
    def __init__(self, seed: int, servers: list[Server]) -> None:
        draw = stream(f"{seed}/tcp")
        self.seed = seed
        self.servers = servers
        self.fault = FAULTS[seed % len(FAULTS)]
        self.fault_s = SETTINGS.election_timeout_s * (1 + 2 * draw())
        self.wanted_utilization = 0.35 + 0.4 * draw()
        self.links = SlowLinks()
        self.history: list[Operation] = []

    async def run(self) -> Trial:
        addresses = [_address(server.proxy_listener) for server in self.servers]
        proxies = [await self.links.forward(server.proxy_listener, (HOST, server.port)) for server in self.servers]
        async with paxos_impl.connect_async(addresses, timeout_s=START_TIMEOUT_S) as client:
            await client.call("write", "key", VALUE)
        async with paxos_impl.connect_async(addresses) as client, asyncio.TaskGroup() as tasks:
            load = tasks.create_task(self._load(client))
            trial = await self._disturb()
            load.cancel()
        for proxy in proxies:
            proxy.close()
        return trial

    async def _disturb(self) -> Trial:
        goal = goal_for(SETTINGS.election_timeout_ns)._replace(latency_slack_ns=SETTINGS.heartbeat_ns)
        window_s = goal.window_ns / SECOND
        self.links.bytes_per_second = await self.links.busiest_rate(window_s) / self.wanted_utilization
        limited_ns = time.monotonic_ns()
        utilization = await self.links.busiest_rate(window_s) / self.links.bytes_per_second
        goal = goal._replace(utilization=min(utilization, HIGHEST_UTILIZATION))

        begin = FaultEvent(time.monotonic_ns(), "begin", 0, self.fault, (), {})
        await self._inject()
        end = FaultEvent(time.monotonic_ns(), "end", 0, self.fault, (), {})
        length_ns = end.time_ns - begin.time_ns
        await asyncio.sleep((drain_ns(length_ns, goal.utilization) + goal.grace_ns) / SECOND + 2.2 * window_s)

        case = case_of(Plan(workload=Workload(rate=RATE)), Ledger({}, frozenset()), self.history, [begin, end], {})
        outcome, detail = judge(compare_service(case, goal, (limited_ns, time.monotonic_ns())), utilization)
        setting = f"{len(self.servers)} nodes, {RATE}/s, {self.fault} for {length_ns / 1e6:.0f} ms"
        return Trial(self.seed, "TCP bytes", utilization, setting, outcome, detail)

    async def _inject(self) -> None:
        if self.fault == STALL:
            self.links.flowing.clear()
            await asyncio.sleep(self.fault_s)
            self.links.flowing.set()
        elif self.fault == PAUSE_ALL:
            await self._pause(self.servers)
        else:
            for server in self.servers:
                await self._pause([server])

    async def _pause(self, servers: list[Server]) -> None:
        for server in servers:
            server.process.suspend()
        await asyncio.sleep(self.fault_s)
        for server in servers:
            server.process.resume()

    async def _load(self, client: paxos_impl.AsyncClient) -> None:
        began_ns = time.monotonic_ns()
        async with asyncio.TaskGroup() as writes:
            for number in itertools.count():
                due_ns = began_ns + number * SECOND // RATE
                await asyncio.sleep((due_ns - time.monotonic_ns()) / SECOND)
                writes.create_task(self._write(client, number, due_ns))

    async def _write(self, client: paxos_impl.AsyncClient, number: int, due_ns: int) -> None:
        self.history.append(Operation("invoke", time.monotonic_ns(), number, 1, "write", "key", intended_ns=due_ns))
        outcome: OperationType = "ok"
        try:
            await client.call("write", "key", VALUE)
        except paxos_impl.NotExecuted, paxos_impl.OutcomeUnknown:
            outcome = "info"
        self.history.append(Operation(outcome, time.monotonic_ns(), number, 1, "write", "key"))
