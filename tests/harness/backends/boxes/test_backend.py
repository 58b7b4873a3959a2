"""Any program in boxes: started, asked, killed, restarted."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from harness.backends.boxes.backend import NO_CLOCKS
from nemesis.port import NotSupported
from tests.harness.backends.boxes import echo
from tests.harness.backends.boxes.conftest import Echo, Running
from tests.processes import is_alive

Start = Callable[..., Running]


def test_each_node_has_a_machine_of_its_own(start: Start) -> None:
    run = start(nodes=3)
    assert [(view.name, view.up) for view in run.world.agents()] == [("n1", True), ("n2", True), ("n3", True)]
    assert run.ask("10.77.0.1", "who").split()[::2] == ["n1", "10.77.0.2"]
    assert run.ask("n3", "who").split()[::3] == ["n3", "127.0.0.1"]


def test_writes_to_temporary_directories_are_private_to_each_node(start: Start) -> None:
    run = start(nodes=2)
    assert run.ask("n1", "scratch one") == "one"
    assert run.ask("n2", "scratch two") == "two"
    run.world.kill([0])
    run.world.restart([0])
    assert run.ask("n1", "scratch more") == "onemore"
    assert not Path(echo.SCRATCH).exists()


def test_killed_program_refuses_connections_and_restarts_with_its_disk(start: Start, notes: list[Any]) -> None:
    run = start()
    assert run.ask("n1", "jot this") == "done"
    assert run.world.kill([0])["n1"]["state"] == "gone"
    assert not run.world.agents()[0].up
    assert run.ask("n1", "who", patience_s=0) == "ConnectionRefusedError"
    assert run.world.restart([0])["n1"]["incarnation"] == 2
    assert run.world.restart([0]) == {}
    assert run.ask("n1", "kept") == "this"
    assert notes == []


def test_kill_ends_a_daemonized_program_and_its_descendants(start: Start, notes: list[Any]) -> None:
    class Forking(Echo):
        def command(self, *about: Any) -> list[str]:
            return [*super().command(*about), "fork"]

    run = start(system=Forking())
    assert run.ask("n1", "who")
    assert run.world._wait(lambda: bool(notes), 60)
    assert [(kind, names) for kind, names, _ in notes] == [("background", ("n1",))]
    tree = run.world._nodes[0].victim
    assert tree is not None
    members = tree.members()
    assert len(members) >= 2
    run.world.kill([0])
    assert not any(map(is_alive, members))


def test_unexpected_exit_is_recorded_with_the_last_output(start: Start, notes: list[Any]) -> None:
    class Failing(Echo):
        def command(self, *about: Any) -> list[str]:
            return ["sh", "-c", "echo no such option >&2; exit 3"]

    run = start(system=Failing())
    run.world._wait(lambda: bool(notes), 60)
    [(kind, nodes, evidence)] = notes
    assert evidence.pop("disk_errors", 0) == 0  # only simulated disks count them
    assert (kind, nodes, evidence) == ("exit", ("n1",), {"code": 3, "said": "no such option"})


def test_bug_line_is_found_above_a_stack_trace(start: Start, notes: list[Any]) -> None:
    class Admitting(Echo):
        bug_line = "BUG"

        def command(self, *about: Any) -> list[str]:
            return ["sh", "-c", "echo BUG: not locked; seq 20; exit 1"]

    start(system=Admitting()).world._wait(lambda: bool(notes), 60)
    assert notes[0][2]["bug"] == "BUG: not locked"


def test_helper_process_can_be_started_with_a_3_mb_argument(start: Start) -> None:
    run = start()
    helper = run.world.run_in_clients_box(echo.tell_length, "x" * 3_000_000)
    assert helper.queue.get(timeout=30) == b"3000000"


def test_clock_faults_are_reported_as_unsupported(start: Start) -> None:
    run = start()
    assert run.world.unsupported["clock_jump"] == NO_CLOCKS
    with pytest.raises(NotSupported, match="clock"):
        run.world.clock_fault(0, "clock_jump", [0], {})
