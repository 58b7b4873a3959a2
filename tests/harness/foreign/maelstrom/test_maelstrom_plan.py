"""How Maelstrom's flags are translated into a plan."""

from typing import Any

import pytest

from harness.commands.cli import torture
from harness.commands.maelstrom_plan import maelstrom_plan
from nemesis.plan import SECOND, Plan


def plan_of(*words: str) -> tuple[Plan, list[str]]:
    """The plan, and what was noted."""
    command: Any = torture.get_command(None, "maelstrom")  # type: ignore[arg-type]
    options = command.make_context("maelstrom", ["--bin", "true", "--seed", "1", *words]).params
    told: list[str] = []
    return maelstrom_plan(options, told.append), told


@pytest.mark.parametrize(
    ("limit_s", "interval_s", "count"), [(10, 10, 1), (20, 10, 1), (60, 10, 3), (5, 1, 2), (0.5, 10, 1)]
)
def test_every_fault_has_a_duration(limit_s: float, interval_s: float, count: int) -> None:
    plan, _ = plan_of("--nemesis", "partition", "--time-limit", str(limit_s), "--nemesis-interval", str(interval_s))
    assert len(plan.faults) == count
    assert all(2.1 * (fault.duration_ns or 0) > min(interval_s, limit_s / 3) * SECOND for fault in plan.faults)


def test_transaction_options_become_workload_settings() -> None:
    plan, told = plan_of(
        *("-w", "txn-list-append", "--consistency-models", "read-committed, serializable"),
        *("--key-count", "3", "--max-txn-length", "2", "--max-writes-per-key", "8"),
    )
    assert plan.system is not None
    assert plan.system.workload == "append@serializable,keys=3,steps=2,writes=8"
    assert told == []


def test_options_without_effect_are_reported() -> None:
    _, told = plan_of("-w", "echo", "--key-count", "3", "--node-count", "1", "--nemesis", "partition")
    assert [text.split()[0] for text in told] == ["--nemesis", "--key-count"]


@pytest.mark.parametrize(
    ("flag", "with_unit", "bare"),
    [
        ("--time-limit", "2m", "120"),
        ("--nemesis-interval", "3s", "3"),
        ("--latency", "0.1s", "100"),
        ("--latency", "0ms", "0"),
    ],
)
def test_time_options_accept_a_unit(flag: str, with_unit: str, bare: str) -> None:
    assert plan_of("--nemesis", "kill", flag, with_unit) == plan_of("--nemesis", "kill", flag, bare)
