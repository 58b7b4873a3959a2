"""Faults of a boxed program: its power, its disk, its links, its processes."""

import pytest

from harness.systems.system import Node
from nemesis.backend_interface import LinkRule
from nemesis.faults import Fault, fault_params
from nemesis.faults.messages import CLIENTS
from tests.harness.programs.boxes.conftest import BYSTANDER, Running


@pytest.mark.slow
def test_power_cut_loses_unsynced_data_and_can_be_repeated_while_the_node_is_off(run: Running, node: Node) -> None:
    run.ask(node.name, "keep synced")
    run.ask(node.name, "jot forgotten")
    evidence = run.backend.power_cut([node.number], "lost", seed=1)[node.name]
    assert (evidence["state"], evidence["lost_bytes"]) == ("gone", len("forgotten"))
    assert run.ask(node.name, "who", connect_s=0.3) == "TimeoutError"  # a dead machine refuses nothing
    assert run.backend.power_cut([node.number], "lost", seed=2)[node.name]["state"] == "gone"
    assert "pid" in run.backend.restart([node.number])[node.name]
    assert run.ask(node.name, "kept") == "synced"
    assert run.ask(BYSTANDER, "who").startswith(BYSTANDER)


@pytest.mark.slow
def test_node_restarts_without_its_data_after_a_disk_wipe(run: Running, node: Node) -> None:
    run.ask(node.name, "keep this")
    run.backend.kill([node.number])
    run.backend.disk_fault(0, "wipe", [node.number], {}, 1)
    run.backend.restart([node.number])
    assert run.ask(node.name, "kept") == "nothing"


@pytest.mark.slow
def test_partition_between_clients_and_a_node_can_be_healed(run: Running, node: Node) -> None:
    assert run.ask(node.name, "who")
    params = fault_params(Fault("partition", at_ns=0))
    run.backend.add_links(
        [LinkRule(0, "partition", *ends, params) for ends in ((CLIENTS, node.number), (node.number, CLIENTS))]
    )
    assert run.ask(node.name, "who", connect_s=0.3) == "TimeoutError"
    assert run.ask(BYSTANDER, "who")
    assert run.backend.remove_links(0)["dropped"] > 0
    assert run.ask(node.name, "who")


@pytest.mark.slow
def test_tcp_survives_lossy_links_and_affected_packets_are_counted(run: Running, node: Node) -> None:
    """TCP hides loss and order from the program, not from the evidence."""
    run.ask(node.name, "who")
    shows = {"delay": "delayed", "duplicate": "duplicated", "reorder": "reordered", "throttle": "messages"}
    for fault, kind in enumerate(shows):
        wanted = {"probability": 1.0} if kind in ("duplicate", "reorder") else {}
        params = fault_params(Fault(kind, at_ns=0, params=wanted))
        run.backend.add_links(
            [LinkRule(fault, kind, *ends, params) for ends in ((CLIENTS, node.number), (node.number, CLIENTS))]
        )
    assert run.ask(node.name, "who").startswith(node.name)
    assert run.ask(BYSTANDER, "who").startswith(BYSTANDER)
    counted = [run.backend.remove_links(fault)[name] for fault, name in enumerate(shows.values())]
    assert all(count > 0 for count in counted)
    assert run.ask(node.name, "who")


@pytest.mark.slow
def test_pause_and_resume_affect_all_processes_of_a_program(run: Running, node: Node) -> None:
    run.ask(node.name, "who")
    assert run.backend.pause([node.number])[node.name]["state"] == "stopped"
    assert run.ask(node.name, "who", timeout_s=0.3) == "TimeoutError"
    run.backend.resume([node.number])
    assert run.ask(node.name, "who")


@pytest.mark.slow
@pytest.mark.parametrize("how", ["kill", "power"])
def test_paused_program_with_dirty_mmap_can_be_killed(run: Running, node: Node, how: str) -> None:
    assert run.ask(node.name, "map text") == "text"
    run.backend.pause([node.number])
    evidence = run.backend.kill([node.number]) if how == "kill" else run.backend.power_cut([node.number], "lost", 1)
    assert evidence[node.name]["state"] == "gone"
    assert "pid" in run.backend.restart([node.number])[node.name]
    assert run.ask(node.name, "who")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["stutter", "hog"])
def test_slowed_program_still_answers(run: Running, node: Node, kind: str) -> None:
    run.ask(node.name, "who")
    run.backend.slow(0, kind, [node.number], fault_params(Fault(kind, at_ns=0)))
    for _ in range(5):
        assert run.ask(node.name, "who")
    evidence = run.backend.unslow(0, kind, [node.number])
    assert evidence[node.name].get("seen_stopped", 1) > 0
    assert run.ask(node.name, "who")
