"""Sends every kind of operation to every node when the load begins.

A node must serve after the faults what it served before them (``service.py``). A light load may never show that all
nodes accept writes, and a node that is stuck would then pass for a follower.
"""

import threading
import time

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.caller import close
from harness.programs.clients.client import Client

ROUNDS = 2
"""The second round shows that the nodes serve at the same time, and not one after another as leaders do."""
REQUESTS_WITHOUT_MIX = 4
STEERING_S = 0.02
STEERING_STEPS = 15


def start_survey(clients: BlackBoxClients) -> None:
    if not clients.plan.workload.surveys_nodes or len(clients.numbers) == 1:
        return
    if clients.workload.can_probe():
        threading.Thread(target=_survey, args=(clients,), name="survey", daemon=True).start()
    elif clients.workload.contended:  # an extra client might keep a lock
        threading.Thread(target=_steer, args=(clients,), name="survey", daemon=True).start()


def _steer(clients: BlackBoxClients) -> None:
    """Briefly send the load's own clients to the nodes that have served nobody yet."""
    for _ in range(STEERING_STEPS):
        with clients.lock:
            clients.wanted_nodes = clients.ledger.service.never_served(clients.numbers)
        time.sleep(STEERING_S)
    clients.wanted_nodes = []


def _survey(clients: BlackBoxClients) -> None:
    probes = [clients.probe_client(position) for position in range(len(clients.numbers))]
    for _ in range(ROUNDS):
        threads = [threading.Thread(target=_send_each_kind, args=(clients, probe), daemon=True) for probe in probes]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    for probe in probes:
        probe.replaced = True
        close(probe.connection)


def _send_each_kind(clients: BlackBoxClients, probe: Client) -> None:
    with clients.lock:
        methods = [method for method, weight in clients.workload.weights.items() if weight]
    if not methods:
        methods = [""] * REQUESTS_WITHOUT_MIX  # "" lets the workload choose
    for method in methods:
        if probe.replaced or not clients.running:
            return
        with clients.lock:
            request = clients.workload.next_of(probe.index, method)
        if request is not None:
            clients.ask(probe, request, time.monotonic_ns())
