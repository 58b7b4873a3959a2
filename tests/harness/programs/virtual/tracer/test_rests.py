"""A node rests only if none of its processes has a thread that is delayed, blocked in a write, or held by a fault."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.tracer.activity import ActivityRecorder
from harness.record.activity import FILE, Act, read_activity


def idle_thread(machine, pid):
    process = Mock(machine=machine, pid=pid, from_hook=False)
    thread = Mock(machine=machine, process=process, tid=pid, waits=True, is_delayed=False, deadline=None)
    thread.syscall = NUMBERS["read"]
    process.threads = [thread]
    machine.processes.append(process)
    return thread


@pytest.mark.parametrize(
    ("state", "rests"),
    [
        pytest.param({}, True, id="idle"),
        pytest.param({"is_delayed": True}, False, id="delayed"),
        pytest.param({"syscall": NUMBERS["write"]}, False, id="blocked in a write"),
        pytest.param({"waits": False}, False, id="held"),
    ],
)
def test_node_rests_only_if_its_other_process_does_too(tmp_path, state, rests):
    (tmp_path / FILE).parent.mkdir()
    recorder = ActivityRecorder(tmp_path, SimpleNamespace(now=1))
    machine = SimpleNamespace(is_node=True, number=0, processes=[], holds=SimpleNamespace(active=False))
    sender = idle_thread(machine, pid=10)
    other = idle_thread(machine, pid=11)
    other.configure_mock(**state)
    if other.waits:
        recorder.waits(other)
    else:
        machine.holds.active = True

    recorder.sent(sender)
    recorder.waits(sender)
    recorder.cluster_waits()
    recorder.close()

    acts = [row.act for row in read_activity(tmp_path)]
    assert acts == [Act.SEND, Act.REST] + ([Act.NODE_REST] if rests else [])
