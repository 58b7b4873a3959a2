"""The clients of the side loads (``harness/workloads/extras.py``). Each has a thread, which ends with the load.

They send little, but hold what they have for long, so that faults meet old subscriptions and old leases.
``streams.py`` has the watchers.
"""

import threading
import time
from collections.abc import Callable
from contextlib import closing

from harness.runs.clients.black_box import BlackBoxClients
from harness.runs.clients.courier import Courier
from harness.workloads.lease import KEY, Leases
from harness.workloads.watch import Watches
from harness.workloads.workload import Request

CHANGE_S = 1.0
"""The interval between changes of the watched key."""
CONTENDERS = 2
RENEW_AFTER = 0.4
ACQUIRE_AFTER = 0.8
"""The pauses of a holder and of its rival, as shares of the time to live."""
MEAN_RENEWALS = 50


class _Changer:
    """Gives the open watches something to deliver during the faults."""

    def __init__(self, clients: BlackBoxClients, watches: Watches) -> None:
        self._clients = clients
        self._watches = watches

    def step(self, courier: Courier) -> float:
        if not self._clients.workload.is_verifying:  # a further event could flush one that the store withholds
            with self._clients.lock:
                function = self._watches.choose(*self._watches.stream_changes())
                request = self._watches.change_of_stream(function)
            courier.ask(request)
        return CHANGE_S


class _Contender:
    """Tries to get the lease at one node after another, and then keeps renewing it there."""

    def __init__(self, leases: Leases) -> None:
        self._draw = leases.draw
        self._ttl_s = leases.settings["ttl_ms"] / 1000
        self._holds = False

    def step(self, courier: Courier) -> float:
        function = self._next_function()
        outcome = courier.ask_once(Request(function, KEY))
        held = self._holds
        self._holds = function != "release" and outcome.type == "ok" and outcome.answer is not False
        if self._holds:
            return RENEW_AFTER * self._ttl_s
        # Only a prompt new grant proves that a lease has ended early.
        return 0.0 if held else ACQUIRE_AFTER * self._ttl_s

    def _next_function(self) -> str:
        if not self._holds:
            return "acquire"
        return "release" if self._draw() < 1 / MEAN_RENEWALS else "renew"


def start_side_loads(clients: BlackBoxClients) -> None:
    steps: list[Callable[[Courier], float]] = []
    for workload in clients.side_loads.values():
        if isinstance(workload, Watches):
            steps.append(_Changer(clients, workload).step)
        elif isinstance(workload, Leases):
            steps += [_Contender(workload).step for _ in range(CONTENDERS)]
    for step in steps:
        threading.Thread(target=_repeat, args=(clients, step), name="side load", daemon=True).start()


def _repeat(clients: BlackBoxClients, step: Callable[[Courier], float]) -> None:
    """``step`` sends a request, and returns the seconds until the next."""
    with closing(Courier(clients)) as courier:
        while clients.running:
            time.sleep(step(courier))
            clients.await_release()
