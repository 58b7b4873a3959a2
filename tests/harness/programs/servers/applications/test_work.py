"""While one operation waits for a reply, its rivals' requests are filed under their own operations."""

import random
from types import SimpleNamespace

import pytest

from harness.programs.servers.applications.work import Operation, Works
from harness.programs.virtual.network.tcp_segments import OPEN


class Part:
    """A machine, a thread or a socket."""

    alive = True
    state = OPEN
    process = SimpleNamespace(program="")

    def __init__(self, machine=None):
        self.machine = machine
        self.scheduler = SimpleNamespace(now=0)


def misfiled(works, style, seed):
    """Three operations take turns. One that has got a reply may wait for a while, as for a lock."""
    rng = random.Random(seed)
    machine = Part()
    shared = Part(machine)
    senders = {}
    awaited = {}
    operations = [Operation("order", "k1", number, 1, frozenset([b"k1", b"v%d" % number])) for number in range(3)]
    for operation in rng.choices(operations, k=12):
        machine.scheduler.now += 1
        if operation not in senders:
            accepted = Part(machine)
            reader = shared if style == "event loop" else Part(machine)
            works.arrives(accepted, operation, None)
            works.is_read(accepted, reader)
            senders[operation] = {"shared sender": shared, "pool": Part(machine)}.get(style, reader)
        was_woken = operation in awaited
        if was_woken:
            work = awaited.pop(operation)
            work.awaits_reply = False
            work.active_ns = machine.scheduler.now
            if rng.random() < 0.3:
                continue
        work = works.of(senders[operation], b"GET k1" if was_woken else b"SET k1 v%d" % operation.process)
        if work.operation is not operation:
            return True
        work.thread = senders[operation]
        work.awaits_reply = True
        awaited[operation] = work
    return False


@pytest.mark.parametrize("style", ["threads", "pool", "shared sender", "event loop"])
def test_each_request_belongs_to_its_operation(style):
    assert not [seed for seed in range(100) if misfiled(Works(), style, seed)]
