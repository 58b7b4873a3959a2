"""Clock jumps of any size that a clock can show, in both directions."""

import json
import random

import pytest

from nemesis.plan import SECOND, PlanError, decode_plan, encode_plan, validate
from nemesis.plan.variations import variation

SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "y": 31_536_000}


def jump(offset, **fields):
    return {"kind": "clock_jump", "at": "1s", "duration": "1s", "params": {"offset": offset}} | fields


def plan_with(*faults):
    system = {"system": {"name": "raft_kv"}, "cluster": {"deployment": "system"}}
    return decode_plan(json.dumps(system | {"virtual": {"start_date": "2030-01-01"}, "faults": faults}).encode())


def test_signed_offsets_are_read_exactly_and_stored():
    draw = random.Random(1)
    for _ in range(50):
        number = draw.randint(-59, 199)
        unit = draw.choice(list(SECONDS))
        plan = plan_with(jump(f"{number:+}{unit}"))
        assert plan.faults[0].params == {"offset_ns": number * SECONDS[unit] * SECOND}
        assert decode_plan(encode_plan(plan)) == plan


@pytest.mark.parametrize(
    ("faults", "problem"),
    [
        ([jump("--5s")], "not an offset"),
        ([jump("201y")], "200 y"),
        ([jump("5s", duration="-1s")], "not a duration"),
        ([jump("-61y")], "before 1970"),
        ([jump("-40y"), jump("-40y", at="1500ms")], r"faults.1.*before 1970"),
        ([jump("150y", duration="forever"), jump("150y", at="3s")], "after 2261"),
    ],
)
def test_impossible_jumps_are_refused(faults, problem):
    with pytest.raises(PlanError, match=problem):
        plan_with(*faults)


def test_jumps_at_other_times_or_on_other_nodes_do_not_add_up():
    plan = plan_with(jump("-40y", target="agent:n1"), jump("-40y", target="agent:n2"), jump("-40y", at="2s"))
    assert len(plan.faults) == 3


def test_variations_of_a_large_jump_are_valid():
    plan = plan_with(jump("-59y"))
    for number in range(30):
        validate(variation(plan, number))
