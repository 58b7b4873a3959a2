"""Most of the load goes to the nodes that serve it, and some to every node."""

import pytest

from harness.programs.clients import routing
from harness.programs.clients.client import Client, Surge
from harness.programs.clients.routing import OPERATIONS_ELSEWHERE, Routing
from harness.programs.clients.surges import Surges

AT_LEADER = Client(2, 0)


def declined(role):
    client = Client(0, 0, role)
    client.declined = True
    return client


@pytest.mark.parametrize(("successes", "pauses"), [(1000, 24), (2, 3)])
def test_declined_client_waits_a_while_but_only_as_long_as_others_serve(successes, pauses, monkeypatch):
    rules = Routing(3)
    slept = []

    def sleep(seconds):
        slept.append(seconds)
        if len(slept) <= successes:
            rules.note_success(AT_LEADER, is_change=True)

    with monkeypatch.context() as patched:
        patched.setattr(routing.time, "sleep", sleep)
        rules.pause_after_failure(declined("pinned"), 0.1)
    assert len(slept) == pauses


@pytest.mark.parametrize(("reads", "position"), [(0, 2), (0.5, 0)])
def test_declined_surge_moves_to_the_leader_unless_it_reads(reads, position):
    rules = Routing(3)
    rules.note_success(AT_LEADER, is_change=True)
    client = declined("surge")
    client.surge = Surge("1", position=0, max_clients=4, rate=100, reads=reads, due_ns=0, reads_first=False)
    surges = Surges(workload=None, draw=None)
    surges.add(client.surge)
    rules.redirect_surge(client)
    assert client.node_index == client.surge.position == position
    surges.end("1")
    assert client.surge.max_clients == 0


@pytest.mark.parametrize(("operations", "position"), [(1, 1), (OPERATIONS_ELSEWHERE, 0)])
def test_roaming_client_returns_to_its_node_after_a_while(operations, position):
    client = Client(0, 0)
    client.node_index, client.seq = 1, operations
    Routing(2).bring_home(client)
    assert client.node_index == position
