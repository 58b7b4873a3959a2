"""The load of a ``Consensus``, on a clock that the test moves."""

import math
import queue
from collections import Counter
from contextlib import suppress
from itertools import groupby, pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness import Consensus, Refused
from harness.programs.clients import rate_limit
from harness.programs.consensus.checkers.printed_record import ConsensusRecord
from harness.programs.consensus.clients import submissions
from harness.programs.consensus.system import Declaration
from harness.record.log_lines import Logs
from harness.record.rows import SUBMISSIONS, RowWriter
from harness.systems.system import Cluster, Node
from nemesis.plan import SECOND, Plan, Workload

CLUSTER = Cluster(tuple(Node(f"n{number + 1}", number, "", Path()) for number in range(3)))


class Clock:
    now_s = 0.0

    def monotonic(self):
        return self.now_s

    def monotonic_ns(self):
        return round(self.now_s * SECOND)

    def sleep(self, seconds):
        self.now_s += seconds


class Loaded(Consensus):
    """Runs a load without threads, and notes each call of ``submit`` as (time, value, node)."""

    def __init__(self, directory, clock):
        self.directory = directory
        self.clock = clock
        self.errors = {}
        self.offers = []

    def submit(self, value, node, cluster):
        self.offers.append((self.clock.now_s, value, node.name))
        if node.name in self.errors:
            raise self.errors[node.name]

    def run(self, phases, **fields):
        workload = Workload(**{"clients": 1, "rate": 1, "offers_again": True} | fields)
        writer = RowWriter(self.directory / SUBMISSIONS)
        submitter = submissions.Submitter(self, CLUSTER, writer, submissions._rate_limit(workload, self))
        load = submissions._Load(Plan(seed=0, workload=workload), self, CLUSTER, submitter)
        for command, length_s in phases:
            load.execute(command)
            end_s = self.clock.now_s + length_s
            while load.due_s < end_s:
                self.clock.now_s = max(self.clock.now_s, load.due_s)
                load.submit_due()
                with suppress(queue.Empty):
                    submitter._serve()
            self.clock.now_s = max(self.clock.now_s, end_s)
        writer.close()
        declared = Declaration({}, "", has_load=True)
        return ConsensusRecord(declared, Logs(self.directory, 0), self.directory, 0).requests


class NeverBlocks(queue.Queue):
    def get(self):
        return super().get(block=False)


@pytest.fixture
def system(tmp_path, monkeypatch):
    clock = Clock()
    monkeypatch.setattr(submissions, "time", clock)
    monkeypatch.setattr(rate_limit, "time", clock)
    monkeypatch.setattr(submissions, "MAX_THREADS", 0)
    monkeypatch.setattr(submissions, "queue", SimpleNamespace(SimpleQueue=NeverBlocks))
    return Loaded(tmp_path, clock)


@pytest.mark.parametrize("max_rate", [0.1, 3, 20])
@pytest.mark.parametrize("clients", [1, 3])
@pytest.mark.parametrize("refusing", [(), ("n1", "n3"), ("n1", "n2", "n3")])
def test_every_phase_keeps_to_max_rate(system, max_rate, clients, refusing):
    system.max_rate = max_rate
    system.errors = dict.fromkeys(refusing, Refused())
    phases = [("probe", 2.1 / max_rate), ("start", 20 / max_rate), ("probe", 20 / max_rate)]
    system.run(phases, rate=max_rate, clients=clients)
    bursts = [(at_s, len(list(offers))) for at_s, offers in groupby(system.offers, key=lambda offer: offer[0])]
    assert len(bursts) > 8
    assert max(size for _, size in bursts) <= clients
    for (at_s, _), (next_s, _) in pairwise(bursts):
        assert next_s - at_s > 0.999 / max_rate
    for first, (at_s, _) in enumerate(bursts[:-1]):
        sent = sum(size for _, size in bursts[first:-1])
        assert sent <= (bursts[-1][0] - at_s) * max_rate + (clients if refusing else 0) + 0.001


@pytest.mark.parametrize("max_rate", [math.inf, 0.1])
def test_probes_follow_the_rate_even_above_max_rate(system, max_rate):
    system.max_rate = max_rate
    system.recovery_s = 50
    assert len(system.run([("probe", 50)])) == pytest.approx(50, rel=0.2)


def test_probes_become_rare_in_a_wait_beyond_the_recovery_time(system):
    assert 40 < len(system.run([("probe", 300)])) < 80


def test_load_trickles_and_is_held_until_it_is_released(system):
    system.run([("start", 0), ("trickle", 10), ("hold", 10), ("release", 10)], clients=3)
    bursts = Counter(at_s for at_s, _, _ in system.offers)
    assert {size for at_s, size in bursts.items() if at_s < 20} == {1}
    assert {size for at_s, size in bursts.items() if at_s >= 20} == {3}
    assert not any(10 <= at_s < 20 for at_s in bursts)


def test_refused_value_goes_to_the_next_node_and_then_straight_to_the_one_that_took_it(system):
    system.errors = dict.fromkeys(("n1", "n2"), Refused())
    requests = system.run([("start", 10)], operations=4)
    assert [[node for _, node in request.refusals] for request in requests] == [[0, 1], [1], [], [0]]
    assert {(request.node, request.is_refused, request.error) for request in requests} == {(2, False, "")}
    assert [value for _, value, _ in system.offers[:3]] == [requests[0].value] * 3


def test_value_that_all_nodes_refuse_is_refused(system):
    system.errors = dict.fromkeys(("n1", "n2", "n3"), Refused())
    [request] = system.run([("start", 10)], operations=1)
    assert request.is_refused
    assert [node for _, _, node in system.offers] == ["n1", "n2", "n3"]


def test_value_may_have_been_taken_after_a_connection_error(system):
    system.errors = {"n1": Refused(), "n2": ConnectionResetError()}
    [request] = system.run([("start", 10)], operations=1)
    assert (request.node, request.is_refused, request.error) == (1, False, "ConnectionResetError")


@pytest.mark.parametrize(("phase", "offers_again"), [("probe", True), ("start", False)])
def test_refusal_stays_checkable_for_probes_and_in_a_search(system, phase, offers_again):
    system.errors = {"n1": Refused()}
    first, *_ = system.run([(phase, 3)], offers_again=offers_again)
    assert (first.is_refused, first.refusals) == (True, ())


def test_wait_for_the_rate_is_no_latency(system):
    system.max_rate = 1
    system.errors = {"n1": Refused()}
    [request] = system.run([("start", 10)], operations=1)
    assert request.time_ns - request.refusals[0][0] == pytest.approx(SECOND)
    assert request.redirected_ns == pytest.approx(0, abs=10)
