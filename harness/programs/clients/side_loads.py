"""The clients of the side loads (``harness/workloads/extras.py``). Each has a thread, which ends with the load.

They send little, but hold what they have for long, so that faults meet old subscriptions and old leases.
``streams.py`` and ``arrivals.py`` have the watchers.
"""

import threading
import time
from collections.abc import Callable
from contextlib import closing

from harness.programs.clients.arrivals import Arrivals
from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.courier import Courier
from harness.programs.clients.streams import Streams
from harness.workloads.lease import KEY, Leases
from harness.workloads.version_replies import WRITE
from harness.workloads.watch import STREAM_KEY, Watches
from harness.workloads.workload import Request

CHANGE_S = 1.0
HURRIED_CHANGE_S = 0.1
"""The pause between changes of the watched key: as a rule, and while a node lags."""
CONTENDERS = 2
RENEW_AFTER = 0.4
ACQUIRE_AFTER = 0.8
"""The pauses of a holder and of its rival, as shares of the time to live."""
MEAN_RENEWALS = 150
BLOCKED_S = 0.1
"""A contender avoids a node that has not answered its rival for this long."""


class _Changer:
    """Gives the open watches something to deliver during the faults, and takes each new version to the lagging nodes."""

    def __init__(self, clients: BlackBoxClients, watches: Watches, streams: Streams) -> None:
        self._clients = clients
        self._watches = watches
        self._streams = streams.streams
        self._arrivals = [Arrivals(clients, stream) for stream in streams.streams]

    def step(self, courier: Courier) -> float:
        for arrivals in self._arrivals:
            arrivals.collect()
        if self._clients.workload.is_verifying:  # a further event could flush one that the store withholds
            return CHANGE_S
        has_lagging_node = any(stream.is_behind for stream in self._streams)
        with self._clients.lock:
            # A delete may find nothing to change.
            function = WRITE if has_lagging_node else self._watches.choose(*self._watches.stream_changes())
            request = self._watches.change_of_stream(function)
        if courier.ask(request).type != "ok":
            return CHANGE_S
        for arrivals in self._arrivals:
            arrivals.subscribe_if_behind(self._watches.newest(STREAM_KEY))
        return HURRIED_CHANGE_S if has_lagging_node else CHANGE_S


class _Contender:
    """Tries to get the lease at one node after another, and then keeps renewing it there."""

    def __init__(self, leases: Leases, asked_s: dict[int, float]) -> None:
        """``asked_s`` is shared by the contenders: when each request in flight was sent, by the node's position."""
        self._asked_s = asked_s
        self._draw = leases.draw
        self._ttl_s = leases.settings["ttl_ms"] / 1000
        self._holds = False

    def step(self, courier: Courier) -> float:
        function = self._next_function()
        asked_s = time.monotonic()
        is_blocked = asked_s - self._asked_s.get(courier.position, asked_s) > BLOCKED_S
        if is_blocked and not self._holds:
            courier.move_on()
        position = courier.position
        self._asked_s.setdefault(position, asked_s)
        outcome = courier.ask_once(Request(function, KEY))
        waited_s = time.monotonic() - asked_s
        self._asked_s.pop(position, None)

        held = self._holds
        self._holds = function != "release" and outcome.type == "ok" and outcome.answer is not False
        if self._holds:
            return RENEW_AFTER * self._ttl_s
        # Only a prompt new grant proves that a lease has ended early.
        return 0.0 if held else max(0.0, ACQUIRE_AFTER * self._ttl_s - waited_s)

    def _next_function(self) -> str:
        if not self._holds:
            return "acquire"
        return "release" if self._draw() < 1 / MEAN_RENEWALS else "renew"


def start_side_loads(clients: BlackBoxClients, streams: Streams | None) -> None:
    steps: list[Callable[[Courier], float]] = []
    for workload in clients.side_loads.values():
        if isinstance(workload, Watches) and streams:
            steps.append(_Changer(clients, workload, streams).step)
        elif isinstance(workload, Leases):
            asked_s: dict[int, float] = {}
            steps += [_Contender(workload, asked_s).step for _ in range(CONTENDERS)]
    for step in steps:
        threading.Thread(target=_repeat, args=(clients, step), name="side load", daemon=True).start()


def _repeat(clients: BlackBoxClients, step: Callable[[Courier], float]) -> None:
    """``step`` sends a request, and returns the seconds until the next."""
    with closing(Courier(clients)) as courier:
        while clients.running:
            time.sleep(step(courier))
            clients.await_release()
