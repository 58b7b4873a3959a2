"""Faults of a boxed program: its power, its disk, its links, its processes."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from nemesis.faults import Fault, fault_params
from nemesis.faults.messages import CLIENTS
from nemesis.port import LinkRule
from tests.harness.backends.boxes.conftest import Running

Start = Callable[..., Running]


def test_power_cut_loses_unsynced_data_and_can_be_repeated_while_the_node_is_off(start: Start) -> None:
    run = start(nodes=2)
    run.ask("n1", "keep synced")
    run.ask("n1", "jot forgotten")
    evidence = run.world.power_cut([0], "lost", seed=1)["n1"]
    assert (evidence["state"], evidence["lost_bytes"]) == ("gone", len("forgotten"))
    assert run.ask("n1", "who", connect_s=0.3) == "TimeoutError"  # a dead machine refuses nothing
    assert run.world.power_cut([0], "lost", seed=2)["n1"]["state"] == "gone"
    assert "pid" in run.world.restart([0])["n1"]
    assert run.ask("n1", "kept") == "synced"
    assert run.ask("n2", "who").startswith("n2")


def test_node_restarts_without_its_data_after_a_disk_wipe(start: Start) -> None:
    run = start()
    run.ask("n1", "keep this")
    run.world.kill([0])
    run.world.disk_fault(0, "wipe", [0], {}, 1)
    run.world.restart([0])
    assert run.ask("n1", "kept") == "nothing"


def test_partition_between_clients_and_a_node_can_be_healed(start: Start) -> None:
    run = start(nodes=2)
    assert run.ask("n1", "who")
    params = fault_params(Fault("partition", at_ns=0))
    run.world.add_links([LinkRule(0, "partition", *ends, params) for ends in ((CLIENTS, 0), (0, CLIENTS))])
    assert run.ask("n1", "who", connect_s=0.3) == "TimeoutError"
    assert run.ask("n2", "who")
    assert run.world.remove_links(0)["dropped"] > 0
    assert run.ask("n1", "who")


def test_tcp_survives_lossy_links_and_affected_packets_are_counted(start: Start) -> None:
    """TCP hides loss and order from the program, not from the evidence."""
    run = start(nodes=2)
    run.ask("n1", "who")
    shows = {"delay": "delayed", "duplicate": "duplicated", "reorder": "reordered", "throttle": "messages"}
    for fault, kind in enumerate(shows):
        wanted = {"probability": 1.0} if kind in ("duplicate", "reorder") else {}
        params = fault_params(Fault(kind, at_ns=0, params=wanted))
        run.world.add_links([LinkRule(fault, kind, *ends, params) for ends in ((CLIENTS, 0), (0, CLIENTS))])
    assert run.ask("n1", "who").startswith("n1")
    assert run.ask("n2", "who").startswith("n2")
    counted = [run.world.remove_links(fault)[name] for fault, name in enumerate(shows.values())]
    assert all(count > 0 for count in counted)
    assert run.ask("n1", "who")


def test_pause_and_resume_affect_all_processes_of_a_program(start: Start) -> None:
    run = start()
    run.ask("n1", "who")
    assert run.world.pause([0])["n1"]["state"] == "stopped"
    assert run.ask("n1", "who", timeout_s=0.3) == "TimeoutError"
    run.world.resume([0])
    assert run.ask("n1", "who")


@pytest.mark.slow
@pytest.mark.parametrize("how", ["kill", "power"])
def test_paused_program_with_dirty_mmap_can_be_killed(start: Start, how: str) -> None:
    run = start()
    assert run.ask("n1", "map text") == "text"
    run.world.pause([0])
    evidence = run.world.kill([0]) if how == "kill" else run.world.power_cut([0], "lost", 1)
    assert evidence["n1"]["state"] == "gone"
    assert "pid" in run.world.restart([0])["n1"]
    assert run.ask("n1", "who")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["stutter", "hog"])
def test_slowed_program_still_answers(start: Start, kind: str) -> None:
    run = start()
    run.ask("n1", "who")
    run.world.slow(0, kind, [0], fault_params(Fault(kind, at_ns=0)))
    for _ in range(5):
        assert run.ask("n1", "who")
    evidence = run.world.unslow(0, kind, [0])
    assert evidence["n1"].get("seen_stopped", 1) > 0
    assert run.ask("n1", "who")
