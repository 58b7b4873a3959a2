"""Makes the calls of a plan's script (``nemesis/plan/client_script.py``), instead of a generated load.

One thread starts the calls in order, and each call has a thread of its own, because it may never return.
"""

import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.caller import close
from harness.programs.clients.client import Client, Outcome
from harness.programs.servers.specifications.scripted import request_of
from harness.programs.servers.specifications.workload import SpecifiedWorkload
from harness.record.rows import NO_CONNECTION
from harness.systems.own_code.calls import attempt
from harness.workloads.workload import Request
from nemesis.plan import MILLISECOND
from nemesis.plan.client_script import SKIPPED_CALLS, Call, reference_in

CONNECT_NS = 10 * MILLISECOND
"""A client connects this long before its call, so that calls which are due together also arrive together."""
RETRY_S = 0.1
TRIES_TO_CONNECT = 10
"""A node that is restarting gets this many tries before the call moves to the next one."""


@dataclass
class _Running:
    index: int
    call: Call
    client: Client
    ended: threading.Event = field(default_factory=threading.Event)
    connecting_since_ns: int = 0


class Script:
    def __init__(self, clients: BlackBoxClients) -> None:
        assert isinstance(clients.workload, SpecifiedWorkload)
        self._clients = clients
        self._description = clients.workload.description
        self._positions = {node.name: position for position, node in enumerate(clients.nodes)}
        self._by_number: dict[int, Client] = {}
        self._running: list[_Running] = []
        self._results: dict[str, Any] = {}
        self._skipped: list[int] = []
        self._is_over = False

    def start(self) -> None:
        self._clients.start_without_load()
        threading.Thread(target=self._start_calls, name="script", daemon=True).start()

    def poll(self) -> None:
        """The script goes on without a call that has timed out, or whose client is stuck in ``connect``."""
        overdue_ns = time.monotonic_ns() - self._clients.plan.timing.operation_timeout_ns
        for running in list(self._running):
            if 0 < running.connecting_since_ns < overdue_ns and not running.client.timed_out:
                running.client.timed_out = True
                self._skipped.append(running.index)
            if running.client.timed_out:
                running.ended.set()

    def report(self) -> dict[str, Any]:
        """To the harness, the script is one client, which has made progress when all of its calls have ended."""
        return {"clients": 1, "progressed": int(self._is_over), SKIPPED_CALLS: list(self._skipped)}

    def final_reads(self) -> list[Request]:
        requests = (self._request(index) for index, call in enumerate(self._clients.plan.calls) if call.final)
        return [request for request in requests if request is not None]

    def _request(self, index: int) -> Request | None:
        request = request_of(self._description, self._clients.plan.calls[index], self._results)
        if request is None and index not in self._skipped:
            self._skipped.append(index)
        return request

    def _start_calls(self) -> None:
        delay_ns = 0  # how late the previous call was
        for index, call in enumerate(self._clients.plan.calls):
            if call.final:
                break
            due_ns = self._clients.started_ns + call.at_ns
            _sleep_until(due_ns - CONNECT_NS)
            self._await_earlier(call)
            start_ns = max(due_ns + (delay_ns if call.overlaps else 0), time.monotonic_ns())
            delay_ns = start_ns - due_ns
            if not self._clients.running:
                return
            request = self._request(index)
            if request is not None:
                running = _Running(index, call, self._client_for(call))
                self._running.append(running)
                threading.Thread(target=self._perform, args=(running, request, start_ns), daemon=True).start()
        for running in list(self._running):
            running.ended.wait()
        self._is_over = True

    def _await_earlier(self, call: Call) -> None:
        needed = {reference.name for reference in map(reference_in, call.arguments.values()) if reference}
        for running in list(self._running):
            if not call.overlaps or running.call.client == call.client or running.call.name in needed:
                running.ended.wait()
                self._running.remove(running)

    def _client_for(self, call: Call) -> Client:
        client = self._by_number.get(call.client)
        if client is None or client.timed_out:
            client = self._clients.stream_client(client.node_index if client else 0)
            self._by_number[call.client] = client
        return client

    def _perform(self, running: _Running, request: Request, start_ns: int) -> None:
        call, client = running.call, running.client
        position = self._positions.get(call.node, client.node_index)
        if call.reconnect or position != client.node_index:
            _disconnect(client)
        client.node_index = position
        _sleep_until(start_ns - CONNECT_NS)
        self._connect(running)
        if running.ended.is_set():
            return
        _sleep_until(start_ns)
        outcome = self._ask(call, client, request)
        if outcome.type == "ok":
            self._results[call.name] = outcome.answer
        running.ended.set()

    def _connect(self, running: _Running) -> None:
        """Connect the client if need be. An error is ignored here, because the call meets it again and records it."""
        clients, client = self._clients, running.client
        if client.connection is None:
            running.connecting_since_ns = time.monotonic_ns()
            with suppress(Exception):
                client.connection = attempt(clients.system.connect, clients.nodes[client.node_index], clients.cluster)
            running.connecting_since_ns = 0

    def _ask(self, call: Call, client: Client, request: Request) -> Outcome:
        while True:
            outcome = self._clients.ask(client, request, time.monotonic_ns())
            if outcome.type != "ok":
                _disconnect(client)
            if outcome.type != "fail" or not call.retry or not self._clients.running:
                return outcome
            if not outcome.error.startswith(NO_CONNECTION) or client.refusals % TRIES_TO_CONNECT == 0:
                client.node_index = (client.node_index + 1) % len(self._clients.nodes)
            time.sleep(RETRY_S)


def _disconnect(client: Client) -> None:
    close(client.connection)
    client.connection = None


def _sleep_until(time_ns: int) -> None:
    wait_ns = time_ns - time.monotonic_ns()
    if wait_ns > 0:
        time.sleep(wait_ns / 1e9)
