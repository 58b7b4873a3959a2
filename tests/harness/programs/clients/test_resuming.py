"""A workload that goes on from a history knows that history's requests, and repeats none of its values."""

import re

import pytest

from harness.programs.clients.resuming import can_resume
from harness.workloads.catalogue import WORKLOADS, find_workload
from harness.workloads.register import Registers
from nemesis.draws import stream


def values_in(requests):
    return set(re.findall(r"v\d+", repr(requests)))


@pytest.mark.parametrize("name", [name for name in WORKLOADS if can_resume(find_workload(name))])
def test_final_reads_cover_the_earlier_requests(name):
    earlier, later = (find_workload(name)(stream(seed), "v") for seed in "ab")
    requests = [earlier.next(0) for _ in range(400)]
    later.skip_to(5000)
    assert [later.recall(one.function, one.key or "", one.value) for one in requests] == requests
    used = {one.key for one in requests}
    reads = (one for one in earlier.last(0) if one.f != "write")
    assert {repr(one) for one in reads if one.key in used} <= set(map(repr, later.last(0)))
    assert values_in(requests).isdisjoint(values_in([later.next(0) for _ in range(50)]))


def test_users_subclass_is_not_resumed():
    class Own(Registers):
        pass

    assert can_resume(Registers)
    assert not can_resume(Own)
