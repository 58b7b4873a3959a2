"""No wait of the scheduler depends on a disk that it holds, and closing is possible in every state."""

import os
import signal
from collections.abc import Callable

import psutil
import pytest

from harness.systems.system import Node
from tests.harness.programs.boxes.conftest import BYSTANDER, Running
from tests.harness.programs.boxes.test_triggers import next_event
from tests.processes import wait_for_end

Start = Callable[..., Running]


def hold_a_write(run: Running, name: str) -> None:
    run.ask(name, "hello")
    run.backend.watch(["appended"])
    assert run.ask(name, "jot held", timeout_s=0.05) == "TimeoutError"


def processes_of(run: Running) -> list[psutil.Process]:
    supervisor = psutil.Process(run.backend._root_pid())
    return [supervisor, *supervisor.children(recursive=True)]


@pytest.mark.slow
def test_a_node_restarts_while_the_disk_of_another_does_not_answer(run: Running, node: Node) -> None:
    run.ask(BYSTANDER, "jot so that its attributes are not cached")
    run.backend.kill([node.number])
    (server,) = (one for one in processes_of(run) if one.name() == "disk-1")
    server.suspend()
    try:
        assert "pid" in run.backend.restart([node.number])[node.name]
        assert run.ask(node.name, "keep this") == "done"
    finally:
        server.resume()


@pytest.mark.slow
def test_disk_event_received_while_awaiting_a_control_reply_is_not_lost(run: Running, node: Node) -> None:
    hold_a_write(run, node.name)
    disk = run.backend.disks.controls[node.number]
    assert disk.wait(30)
    disk.counts()  # takes the event off the socket
    run.backend.listen()
    assert [event.kind for event in run.backend.events] == ["appended"]


@pytest.mark.slow
def test_resuming_an_old_disk_event_does_not_unblock_a_later_write(run: Running, node: Node) -> None:
    hold_a_write(run, node.name)
    stale = next_event(run)
    run.backend.release_hold(stale)
    assert run.ask(node.name, "keep more", timeout_s=0.05) == "TimeoutError"
    next_event(run)
    run.backend.release_hold(stale)
    counts = run.backend.disks.controls[node.number].counts()
    assert counts["syncs"] == 0 or counts["holds_expired"]


@pytest.mark.slow
def test_close_ends_everything_also_if_a_disk_server_is_frozen(start: Start) -> None:
    run = start(nodes=2)
    run.ask("n2", "keep this")
    hold_a_write(run, "n1")
    processes = processes_of(run)
    os.kill(next(one.pid for one in processes if one.name() == "disk-1"), signal.SIGSTOP)
    run.backend.close()
    wait_for_end(processes)
    assert [names for kind, names, _ in run.notes if kind == "disk_not_closed"] == [("n1",)]
    assert (run.backend.data / "n2" / "kept").read_text() == "this"
