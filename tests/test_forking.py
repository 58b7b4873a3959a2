"""The product forks without a warning, although its user's process has threads."""

import threading

import pytest

import harness
from paxos_impl import Cluster, StateMachine

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error:This process .* is multi-threaded")]


class Counter(StateMachine):
    total: int = 0

    def add(self, amount: int) -> int:
        self.total += amount
        return self.total


@pytest.fixture(autouse=True)
def _other_thread():
    ended = threading.Event()
    thread = threading.Thread(target=ended.wait)
    thread.start()
    yield
    ended.set()
    thread.join()


def test_campaign(tmp_path):
    assert harness.simulate(runs=2, jobs=2, duration="300ms", store=tmp_path).verdict == "PASS"


@pytest.mark.parametrize("backend", ["processes", "lockstep"])
def test_run(tmp_path, backend):
    assert harness.run(backend=backend, faults="none", duration="1s", store=tmp_path).verdict == "PASS"


def test_cluster(tmp_path):
    with Cluster(Counter, nodes=3, directory=tmp_path) as cluster, cluster.client() as client:
        assert client.call(Counter.add, 2) == 2
