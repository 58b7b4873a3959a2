"""A plan of any release opens, and then has today's one meaning."""

import json

import pytest
from msgspec.structs import replace

from harness.runs.plan_file import complete_plan
from harness.runs.system_plan import PlanOptions, plan_for
from harness.stored import plans
from harness.stored.plans import FORMAT_1_RELEASES, REMOVED_FIELDS, encode_copy, encode_recorded, migrate, open_plan
from nemesis.plan import SHORT_BACKLOG, Pace, Plan, PlanError, encode_plan

SWITCHES = [(section, name) for section, names in REMOVED_FIELDS.items() for name in names]
RECORDED_LOAD = {
    "clients": 8,
    "rate": 200.0,
    "settle_rate": 1.0,
    "keys": 5,
    "mix": {"write": 1.0},
    "lists_apart": True,
    "value_bytes": 16,
    "operations": 0,
}


def opened(written):
    return open_plan(json.dumps(written).encode())


@pytest.mark.parametrize(("section", "name"), SWITCHES)
def test_removed_switch_is_ignored(section, name):
    plan = opened({section: {name: True}} if section else {name: True})
    assert plan == (Plan(pace=Pace()) if section == "pace" else Plan())


def test_misspelt_field_is_still_refused():
    with pytest.raises(PlanError, match="generaton"):
        opened({"version": 1, "workload": {"generaton": 6}})


@pytest.mark.parametrize("section", ["timing", "workload", "virtual", "system", "recorded_by"])
@pytest.mark.parametrize("value", [3, [], None])
def test_wrong_shape_in_format_1_is_reported(section, value):
    written = {"version": 1, "workload": {"clients": "many"}, section: value}
    with pytest.raises(PlanError):
        opened(written)


@pytest.mark.parametrize(
    ("written", "adaptive", "max_waiting"),
    [
        pytest.param({}, True, 0, id="handwritten"),
        pytest.param({"workload": {"waits": False}}, True, SHORT_BACKLOG, id="handwritten with a short backlog"),
        pytest.param({"version": 1}, False, 0, id="handwritten in format 1"),
        pytest.param({"version": 1, "workload": RECORDED_LOAD}, False, SHORT_BACKLOG, id="recorded with both off"),
        pytest.param(
            {"version": 1, "timing": {"adaptive": True}, "workload": RECORDED_LOAD | {"waits": True}},
            True,
            0,
            id="recorded with both on",
        ),
    ],
)
def test_options_keep_the_value_that_they_had(written, adaptive, max_waiting):
    plan = opened(written)
    assert (plan.timing.adaptive, plan.workload.max_waiting) == (adaptive, max_waiting)


@pytest.mark.parametrize("is_cached", [False, True])
def test_choice_of_the_seed_outranks_the_default_of_the_system(is_cached):
    """Format 1 omitted the option if it was off, and today's format omits it if it is on."""
    plan = plan_for(PlanOptions("raft_kv", seed=1, virtual=True))
    plan = replace(plan, virtual=replace(plan.virtual, cached_failed_pages=is_cached))
    assert complete_plan(encode_recorded(plan), "today") == plan

    old = json.loads(encode_plan(plan)) | {"version": 1}
    old["virtual"].pop("cached_failed_pages", None)
    if is_cached:
        old["virtual"]["cached_failed_pages"] = True
    assert complete_plan(json.dumps(old).encode(), "old") == replace(plan, recorded_by=FORMAT_1_RELEASES)


def test_plan_names_its_recorder_only_to_another_version(monkeypatch):
    monkeypatch.setattr(plans, "running_version", lambda: "1.0")
    stored = encode_recorded(Plan())
    assert open_plan(stored) == Plan()

    monkeypatch.setattr(plans, "running_version", lambda: "2.0")
    plan = open_plan(stored)
    assert plan.recorded_by == "1.0"
    assert open_plan(encode_copy(plan)).recorded_by == "1.0"
    assert open_plan(encode_recorded(plan)).recorded_by == ""


@pytest.mark.parametrize(
    ("recorded_by", "nodes", "fault", "target"),
    [
        ("0.11.0", 1, {"target": "leader"}, "all"),
        ("0.11.0", 1, {"target": "agent:n1"}, "all"),
        ("0.11.0", 1, {"target": "one", "process": "child:2"}, "one"),
        ("0.11.0", 3, {"target": "leader"}, "leader"),
        ("0.13.1", 1, {"target": "leader"}, "leader"),
        ("", 1, {"target": "leader"}, "leader"),
    ],
)
def test_older_plan_for_one_program_still_hits_the_whole_program(recorded_by, nodes, fault, target):
    stored = {"system": {"plugin": "consensus"}, "cluster": {"nodes": nodes}, "faults": [{"kind": "kill", **fault}]}
    assert migrate(stored | {"recorded_by": recorded_by})["faults"][0]["target"] == target
