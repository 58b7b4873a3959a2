"""Clients of a program that is not ours: a user's own objects, whose methods block, one thread for each.

Rules
-----
* Operations are wanted by the clock, not when the last one ended. An idle client takes the next time at which one is wanted and
  sleeps until then. If none is idle the times wait, the oldest first; what would wait too long is shed and counted.
* The invocation is recorded before the client is asked, its end when the client has answered.
* ``Refused`` is ``fail``: it surely did nothing; so is a connection that could not be made, since nothing was asked then. Any
  other exception is ``info``: it may have happened, or may happen later.
* An operation has a time limit. A client that exceeds it is given up (``info``), whatever it does later, and another one takes
  its place at the next node. A client that raised, or was refused, is replaced by one of the next node too.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from harness.paxos.checkers.liveness import TIMED_OUT
from harness.record.rows import CLIENT_SERIAL_BITS, FIRST_CLIENT_ADDRESS, Operation, OperationType
from harness.systems.system import Cluster, Refused, System
from harness.workloads.workload import Request, Workload, ask
from nemesis.draws import stream
from nemesis.plan import Plan

REPORT_NS = 100_000_000
LOOK_S = 0.02
"""How often clients are looked at that may have exceeded their time."""
WAITING_PER_CLIENT = 10
LONG_WAIT_NS = 100_000_000
AFTER_FAILURE_S = 0.02
"""Who could not connect, or was refused, waits so long before it asks again."""
LOST_MAX = 2000
"""Clients that never came back, in one process: their threads cannot be ended. Past it no client is replaced any more."""
STACK_BYTES = 1 << 19
NOBODY = -1
NO_CONNECTION = "no connection"
"""How the error of an operation begins whose client could not connect."""


class Client:
    """A place in the load, with the thread that serves it now."""

    def __init__(self, index: int, process: int) -> None:
        self.index = index
        self.process = process
        """Its number in the history; another one after an ``info``."""
        self.seq = 0
        self.turn = index
        """Which node it asks."""
        self.connection: Any = None
        self.began_ns = 0
        """Of the operation in flight; 0: none."""
        self.request: Request | None = None
        self.given_up = False
        """It was replaced: what its thread still hears is nobody's business."""


class ForeignClients:
    """All clients of one process. ``system`` gives them; ``workload`` tells what they ask."""

    def __init__(
        self, plan: Plan, system: System, cluster: Cluster, workload: Workload, record: Callable[[Operation], None]
    ) -> None:
        self.plan = plan
        self.system = system
        self.nodes = cluster.nodes
        self.cluster = cluster
        self.workload = workload
        self.record = record
        self.counts = {"invoke": 0, "ok": 0, "fail": 0, "info": 0}
        self.shed = 0
        self.lost = 0
        """Threads that were given up and have not come back."""
        self.ok_counts = [0] * plan.workload.clients
        self.marked = list(self.ok_counts)
        self._marked = threading.Event()
        self._lock = threading.Lock()
        """Held for what the threads share: workload, record and counts; never while a client is asked."""
        self._serial = 0
        self._draw = stream(f"{plan.seed}/load")
        self._interval_ns = 1e9 / plan.workload.rate if plan.workload.rate > 0 else 0.0
        self._next_ns = 0
        """When the next operation is wanted that no client has taken."""
        self._running = False
        self._timeout_ns = plan.timing.operation_timeout_ns
        self._clients: list[Client] = []

    # -- the load -----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Begin the schedule."""
        threading.stack_size(STACK_BYTES)
        self._running = True
        self._next_ns = time.monotonic_ns()
        self._clients = [self._new_client(index) for index in range(self.plan.workload.clients)]

    def stop(self) -> None:
        """No new operations; those in flight end by themselves."""
        self._running = False

    def look(self) -> None:
        """To be called every ``LOOK_S``: give up who has exceeded its time."""
        now_ns = time.monotonic_ns()
        for place, client in enumerate(self._clients):
            if client.began_ns and now_ns - client.began_ns > self._timeout_ns:
                with self._lock:
                    if not client.began_ns:
                        continue
                    self._end(client, "info", TIMED_OUT)
                    client.given_up = True
                    self.lost += 1
                if self.lost <= LOST_MAX:
                    self._clients[place] = self._new_client(client.index, client.turn + 1)

    def progress(self) -> dict[str, Any]:
        """As ``ClientProcess.progress`` tells it."""
        return {
            **self.counts,
            "shed": self.shed,
            "in_flight": sum(client.began_ns != 0 for client in self._clients),
            "clients": len(self.ok_counts),
            "progressed": sum(now > before for now, before in zip(self.ok_counts, self.marked, strict=True)),
            "lost": self.lost,
        }

    def mark(self) -> None:
        """Count progress from here. Who would wait long for his time asks at once."""
        self.marked = list(self.ok_counts)
        self._marked.set()

    def _has_progressed(self, client: Client) -> bool:
        return self._marked.is_set() and self.ok_counts[client.index] > self.marked[client.index]

    # -- one client ---------------------------------------------------------------------------------------------------

    def _new_client(self, index: int, turn: int | None = None) -> Client:
        client = Client(index, self._new_process())
        client.turn = index if turn is None else turn
        threading.Thread(target=self._serve, args=(client,), name=f"client {index}", daemon=True).start()
        return client

    def _new_process(self) -> int:
        self._serial += 1
        return FIRST_CLIENT_ADDRESS << CLIENT_SERIAL_BITS | self._serial

    def _serve(self, client: Client) -> None:
        """Until the load ends, or the client is given up."""
        while not client.given_up:
            intended_ns = self._take_time()
            wait_ns = intended_ns - time.monotonic_ns()
            if wait_ns > LONG_WAIT_NS and not self._has_progressed(client):
                self._marked.wait(wait_ns / 1e9)
            elif wait_ns > 0:
                time.sleep(wait_ns / 1e9)
            if not self._running:
                break
            with self._lock:
                request = self.workload.next(client.index)
            if request is None or self.ask(client, request, intended_ns)[0] != "ok":
                time.sleep(AFTER_FAILURE_S)
        _close(client.connection)
        if client.given_up:
            self.lost -= 1

    def _take_time(self) -> int:
        """When the next operation is wanted, which the caller will do."""
        now_ns = time.monotonic_ns()
        if not self._interval_ns:
            return now_ns
        with self._lock:
            waiting = int((now_ns - self._next_ns) / self._interval_ns) - WAITING_PER_CLIENT * len(self.ok_counts)
            if waiting > 0:
                self.shed += waiting
                self._next_ns += int(waiting * self._interval_ns)
            taken_ns = self._next_ns
            self._next_ns += int(self._interval_ns * (0.5 + self._draw()))
        return taken_ns

    def visitor(self, node: int) -> Client:
        """A client beside the load, which its caller serves; it begins at that node and is nobody's place."""
        client = Client(NOBODY, self._new_process())
        client.turn = node
        return client

    def ask(self, client: Client, request: Request, intended_ns: int) -> tuple[OperationType, str, Any]:
        """Ask, and record it; returns how it ended, why, and the answer."""
        with self._lock:
            client.seq += 1
            client.request = request
            client.began_ns = time.monotonic_ns()
            self._tell(client, "invoke", client.began_ns, request.value, min(intended_ns, client.began_ns))
        type_, error, answer = self._outcome(client, request)
        with self._lock:
            if client.given_up:
                return "info", TIMED_OUT, None
            self._end(client, type_, error, answer)
        if type_ != "ok":
            _close(client.connection)
            client.connection = None
            client.turn += 1
        return type_, error, answer

    def _outcome(self, client: Client, request: Request) -> tuple[OperationType, str, Any]:
        """How it ended, why, and the answer. Whatever a user's code raises is an outcome, also what ends a program."""
        if client.connection is None:
            try:
                client.connection = self.system.connect(self.nodes[client.turn % len(self.nodes)], self.cluster)
            except BaseException as error:
                return "fail", f"{NO_CONNECTION}: {told(error)}", None
        try:
            return "ok", "", plain(ask(client.connection, request))
        except Refused as error:
            return "fail", told(error), None
        except BaseException as error:
            return "info", told(error), None

    def _end(self, client: Client, type_: OperationType, error: str, answer: Any = None) -> None:
        """Record how the operation in flight ended. With the lock held."""
        request = client.request
        assert request is not None
        now_ns, client.began_ns = time.monotonic_ns(), 0
        if client.index != NOBODY:
            if type_ == "ok":
                self.ok_counts[client.index] += 1
                self.workload.answered(client.index, request, answer)
            elif type_ == "fail":
                self.workload.refused(client.index, request)
        self._tell(client, type_, now_ns, answer, error=error)
        if type_ == "info":
            client.process = self._new_process()

    def _tell(
        self, client: Client, type_: OperationType, now_ns: int, value: Any, intended_ns: int = 0, error: str = ""
    ) -> None:
        """A row of the history, as ``linearizability.recorded`` reads it. What a change asked for stands in its end again."""
        request = client.request
        assert request is not None
        self.counts[type_] += 1
        applied: bool | None = None
        seen: Any = None
        f = request.function
        if type_ != "invoke":
            if type_ != "ok" or f in ("write", "delete"):
                value = request.value
            elif f == "append":
                value, seen = request.value, value if isinstance(value, int) else None
            elif f == "cas":
                applied, *found = value if isinstance(value, list) else [value]
                applied, seen = bool(applied), found[0] if found else None
        key = "" if request.key is None else str(request.key)
        node = -1 if type_ != "ok" else self.nodes[client.turn % len(self.nodes)].number
        self.record(
            Operation(
                type_,
                now_ns,
                client.process,
                client.seq,
                f,
                key,
                value,
                intended_ns,
                node,
                applied,
                seen,
                error or None,
            )
        )


def told(error: BaseException) -> str:
    """An exception in a line."""
    return f"{type(error).__name__}: {error}".partition("\n")[0].rstrip(": ")[:200]


def plain(answer: Any) -> Any:
    """An answer as the record can hold it; text in bytes is text."""
    if isinstance(answer, bytes):
        return answer.decode("utf-8", "replace")
    if answer is None or isinstance(answer, (str, bool, int, float)):
        return answer
    if isinstance(answer, dict):
        return {plain(key): plain(value) for key, value in answer.items()}
    if isinstance(answer, (list, tuple, set, frozenset)):
        return [plain(one) for one in answer]
    return repr(answer)


def _close(connection: Any) -> None:
    close = getattr(connection, "close", None)
    if callable(close):
        with suppress(Exception):
            close()
