"""The options of a run mean the same whether its faults are listed or generated."""

from operator import attrgetter

import pytest

from harness.api.listener import Listener
from harness.api.options import normalized
from harness.api.planning import task_maker
from harness.errors import UserError

KILL = {"kind": "kill", "target": "leader", "at": "0.5s", "duration": "0.2s"}


def plan_of(**options):
    return task_maker(None, normalized({"faults": [KILL]} | options), Listener())(None).make_plan()


@pytest.mark.parametrize(
    ("option", "value", "field", "expected"),
    [
        ("nodes", 5, "cluster.nodes", 5),
        ("deployment", "classic", "cluster.deployment", "classic"),
        ("reads", "lease", "cluster.reads", "lease"),
        ("clients", 3, "workload.clients", 3),
        ("rate", 20, "workload.rate", 20),
        ("keys", 9, "workload.keys", 9),
        ("value_bytes", 99, "workload.value_bytes", 99),
        ("mix", {"write": 1}, "workload.mix", {"write": 1}),
        ("disk", "memory", "disk.kind", "memory"),
        ("name", "mine", "name", "mine"),
        ("settle", "7s", "settle_ns", 7_000_000_000),
        ("duration", "7s", "duration_ns", 7_000_000_000),
        ("seed", 7, "seed", 7),
    ],
)
def test_option_applies_beside_listed_faults(option, value, field, expected):
    plan = plan_of(**{option: value})
    assert attrgetter(field)(plan) == expected
    assert [fault.kind for fault in plan.faults] == ["kill"]


def test_listed_fault_can_name_an_added_node():
    assert plan_of(nodes=5, faults=[KILL | {"target": "agent:r4"}]).faults[0].target == "agent:r4"


def test_strategy_contradicts_listed_faults():
    with pytest.raises(UserError, match="you have listed them"):
        plan_of(strategy="swarm")
