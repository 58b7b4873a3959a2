"""Any program in boxes: started, asked, killed, restarted."""

from pathlib import Path

import pytest

from harness.programs.boxes.backend import NO_CLOCKS
from harness.systems.system import Node
from nemesis.backend_interface import NotSupported
from tests.harness.programs.boxes import echo
from tests.harness.programs.boxes.conftest import BYSTANDER, Running, echo_command
from tests.processes import is_alive


@pytest.mark.slow
def test_each_node_has_a_machine_of_its_own(run: Running, node: Node) -> None:
    views = run.backend.agents()
    assert [(view.name, view.up) for view in (views[0], views[node.number])] == [("n1", True), (node.name, True)]
    assert run.ask("10.77.0.1", "who").split()[::2] == ["n1", "10.77.0.2"]
    assert run.ask(node.name, "who").split()[::3] == [node.name, "127.0.0.1"]


@pytest.mark.slow
def test_writes_to_temporary_directories_are_private_to_each_node(run: Running, node: Node) -> None:
    assert run.ask(node.name, "scratch one") == "one"
    assert run.ask(BYSTANDER, "scratch two") == "two"
    run.backend.kill([node.number])
    run.backend.restart([node.number])
    assert run.ask(node.name, "scratch more") == "onemore"
    assert not Path(echo.SCRATCH).exists()


def test_killed_program_refuses_connections_and_restarts_with_its_disk(run: Running, node: Node) -> None:
    assert run.ask(node.name, "jot this") == "done"
    assert run.backend.kill([node.number])[node.name]["state"] == "gone"
    assert not run.backend.agents()[node.number].up
    assert run.ask(node.name, "who", patience_s=0) == "ConnectionRefusedError"
    assert run.backend.restart([node.number])[node.name]["incarnation"] == 2
    assert run.backend.restart([node.number]) == {}
    assert run.ask(node.name, "kept") == "this"
    assert run.notes == []


def test_kill_ends_a_daemonized_program_and_its_descendants(run: Running, node: Node) -> None:
    run.replace_program(node, *echo_command(node), "fork")
    assert run.ask(node.name, "who")
    assert run.backend._wait(lambda: bool(run.notes), 60)
    assert [(kind, names) for kind, names, _ in run.notes] == [("background", (node.name,))]
    tree = run.backend._nodes[node.number].victim
    assert tree is not None
    members = tree.members()
    assert len(members) >= 2
    run.backend.kill([node.number])
    assert not any(map(is_alive, members))


def test_unexpected_exit_is_recorded_with_the_last_output(run: Running, node: Node) -> None:
    run.replace_program(node, "sh", "-c", "echo no such option >&2; exit 3")
    run.backend._wait(lambda: bool(run.notes), 60)
    [(kind, nodes, evidence)] = run.notes
    assert evidence.pop("disk_errors", 0) == 0  # only simulated disks count them
    assert (kind, nodes, evidence) == ("exit", (node.name,), {"code": 3, "said": "no such option"})


def test_bug_line_is_found_above_a_stack_trace(run: Running, node: Node) -> None:
    run.replace_program(node, "sh", "-c", "echo BUG: not locked; seq 20; exit 1")
    run.backend._wait(lambda: bool(run.notes), 60)
    assert run.notes[0][2]["bug"] == "BUG: not locked"


def test_helper_process_can_be_started_with_a_3_mb_argument(run: Running) -> None:
    helper = run.backend.run_in_clients_box(echo.tell_length, "x" * 3_000_000)
    assert helper.queue.get(timeout=30) == b"3000000"


@pytest.mark.slow
def test_clock_faults_are_reported_as_unsupported(run: Running) -> None:
    assert run.backend.unsupported["clock_jump"] == NO_CLOCKS
    with pytest.raises(NotSupported, match="clock"):
        run.backend.clock_fault(0, "clock_jump", [0], {})
