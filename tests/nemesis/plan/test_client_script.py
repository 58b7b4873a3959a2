"""Plans with a script of calls."""

import json
from typing import Any

import pytest

from nemesis.plan import MILLISECOND, Plan, PlanError, decode_plan, encode_plan
from nemesis.plan.client_script import Reference, reference_in
from nemesis.plan.variations import variation

BUY = {"operation": "buy", "name": "first", "at": "100ms"}
REFUND = {"operation": "refund", "arguments": {"ticket": {"<result>": ["first", "id"]}}}


def plan_with(*calls: dict[str, Any], **fields: Any) -> Plan:
    system = {"system": {"name": "shop.py"}, "cluster": {"deployment": "system", "nodes": 1}}
    return decode_plan(json.dumps(system | {"calls": calls} | fields).encode())


def test_calls_survive_a_round_trip() -> None:
    plan = plan_with(BUY, REFUND)
    assert plan.calls[0].at_ns == 100 * MILLISECOND
    assert reference_in(plan.calls[1].arguments["ticket"]) == Reference("first", ("id",))
    assert decode_plan(encode_plan(plan)) == plan


def test_plan_without_calls_is_stored_as_before() -> None:
    assert "calls" not in json.loads(encode_plan(Plan()))


@pytest.mark.parametrize(
    ("calls", "place"),
    [
        ([REFUND, BUY], "calls[0].arguments.ticket"),
        ([BUY, BUY], "calls[1].name"),
        ([BUY, REFUND | {"at": "50ms"}], "calls[1].at_ns"),
        ([BUY | {"node": "n2"}], "calls[0].node"),
        ([BUY | {"client": 0}], "calls[0].client"),
        ([BUY | {"overlap": True}], "calls[0]"),
        ([BUY | {"final": True}], "calls[0]"),
        ([{"operation": "buyers", "final": True}, BUY], "calls[1]"),
        ([BUY, REFUND | {"arguments": {"ticket": {"<result>": "first"}}}], "calls[1].arguments.ticket"),
    ],
)
def test_mistake_is_reported_with_its_place(calls: list[dict[str, Any]], place: str) -> None:
    with pytest.raises(PlanError) as raised:
        plan_with(*calls)
    (problem,) = raised.value.problems
    assert problem.startswith(f"{place}: ")


def test_surge_cannot_add_calls_to_a_script() -> None:
    with pytest.raises(PlanError, match=r"faults\[0\]: surge"):
        plan_with(BUY, faults=[{"kind": "surge", "at": "1s", "duration": "1s"}])


def test_variations_keep_faults_between_the_same_calls() -> None:
    plan = plan_with(BUY, REFUND | {"at": "1s"}, faults=[{"kind": "kill", "at": "900ms", "duration": "50ms"}])
    varied = [variation(plan, number) for number in range(20)]
    assert len({one.seed for one in varied}) == 20
    assert all((one.faults, one.calls) == (plan.faults, plan.calls) for one in varied)
