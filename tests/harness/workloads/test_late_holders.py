"""Lease holders act after their lease has expired, but never in a way that a correct system is blamed for."""

import random
from types import SimpleNamespace

import pytest

from harness.workloads import lease
from harness.workloads.workload import Request

ACQUIRE = Request("acquire", lease.KEY)
RELEASE = Request("release", lease.KEY)


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now_s=0)
    monkeypatch.setattr(lease, "time", SimpleNamespace(monotonic=lambda: clock.now_s))
    return clock


def leases():
    return lease.Leases(random.Random(1).random, "v", 3)


def with_sleeping_holder():
    workload = leases()
    next(workload.finale())
    workload.answered(0, ACQUIRE, 1)
    assert workload.next(0) is None
    return workload


def test_successor_holds_the_lease_through_the_late_release_and_further_attempts(clock):
    workload = with_sleeping_holder()
    workload.answered(1, ACQUIRE, 2)
    assert workload.next(1) is None
    assert workload.next(0) == RELEASE
    workload.answered(0, RELEASE, None)
    for _ in range(lease.CHALLENGES):
        assert workload.next(1) is None
        assert workload.next(2) == ACQUIRE
    assert workload.next(1) is not None


def test_holder_releases_a_lease_that_its_library_keeps_alive(clock):
    workload = with_sleeping_holder()
    clock.now_s = 1
    assert workload.next(0) is None
    clock.now_s = 10
    assert workload.next(0) == RELEASE


def holders_requests(workload):
    requests = set()
    for token in range(100):
        workload.answered(0, ACQUIRE, token)
        requests.add(workload.next(0))
    return requests


def test_no_lease_is_left_to_expire_while_recovery_is_timed(clock):
    workload = leases()
    workload.is_verifying = True
    assert holders_requests(workload) == {RELEASE}
