"""Handwritten and stored plans: short forms, the system's defaults, and which copy of a system file runs."""

import json
from pathlib import Path
from typing import Any

import pytest

from harness.errors import UserError
from harness.runs.plan_file import complete_plan, read_plan, stale_copy_note
from harness.runs.system_plan import PlanOptions, plan_for
from harness.systems.loading.from_plan import system_used
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan, PlanError, SystemUsed, decode_plan, encode_plan
from nemesis.triggers import ENDED

SYSTEM = """
from harness.systems.system import System

class Store(System):
    nodes = 5
    recovery_s = 7.0
    settings = {"sync": ("on", "off")}

    def command(self, node, cluster):
        return ["true"]

    def connect(self, node, cluster):
        return None
"""
CUT = {"kind": "partition", "target": "agent:n5", "at": "3s", "duration": "14s"}


@pytest.fixture
def system(tmp_path: Path) -> Path:
    path = tmp_path / "store.py"
    path.write_text(SYSTEM)
    return path


def written(folder: Path, content: Any) -> Path:
    path = folder / "plan.json"
    path.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())
    return path


def test_durations_have_units() -> None:
    delay = {"kind": "delay", "at_ns": "0.3s", "duration": "forever", "params": {"delay": "80ms"}}
    text = {"$schema": "x", "duration": "2m", "timing": {"operation_timeout": "1.5s"}, "faults": [delay]}
    plan = decode_plan(json.dumps(text).encode())
    assert (plan.duration_ns, plan.timing.operation_timeout_ns) == (120 * SECOND, 1500 * MILLISECOND)
    assert plan.faults == (Fault("delay", at_ns=300 * MILLISECOND, duration_ns=-1, params={"delay_ns": 80_000_000}),)


@pytest.mark.parametrize("fields", [{"at": 3}, {"at": "3"}, {"at": "-3s"}, {"at": "forever"}, {"at": "1s", "at_ns": 1}])
def test_ambiguous_time_is_refused_with_its_location(fields: dict[str, Any]) -> None:
    with pytest.raises(PlanError, match=r"faults\[0\]\.at"):
        decode_plan(json.dumps([{"kind": "kill", **fields}]).encode())


@pytest.mark.parametrize("content", [[CUT], {"faults": [CUT]}])
def test_plan_with_only_faults_gets_the_systems_defaults(system: Path, content: Any) -> None:
    plan = read_plan(written(system.parent, content), PlanOptions(str(system), ("sync=off",), seed=9))
    assert (plan.cluster.deployment, plan.cluster.nodes, plan.settle_ns, plan.seed) == ("system", 5, 7 * SECOND, 9)
    assert plan.duration_ns > 17 * SECOND
    assert (plan.system.text, plan.system.settings) == (SYSTEM, {"sync": "off"})


@pytest.mark.parametrize("named", ["store.py", {"name": "store.py", "settings": {"sync": "off"}}])
def test_system_file_is_found_next_to_the_plan(system: Path, named: Any) -> None:
    plan = read_plan(written(system.parent, {"system": named, "cluster": {"nodes": 7}, "faults": [CUT]}))
    assert (plan.system.text, plan.cluster.nodes, plan.cluster.deployment) == (SYSTEM, 7, "system")


def test_stored_plan_uses_its_embedded_system_file_unless_one_is_given(system: Path) -> None:
    stored = plan_for(PlanOptions(str(system), ("sync=off",), seed=1))
    path = written(system.parent, encode_plan(stored))
    assert not stale_copy_note(read_plan(path))
    system.write_text(SYSTEM + "# fixed\n")
    assert read_plan(path) == stored
    assert f"--system {system}" in stale_copy_note(stored)
    current = read_plan(path, PlanOptions(str(system)))
    assert (current.system.text, current.system.settings) == (system.read_text(), {"sync": "off"})
    assert current.faults == stored.faults
    assert not stale_copy_note(current)


@pytest.mark.parametrize(
    ("given", "arguments", "noted"),
    [
        ("{}", ("--no-sync", "-v"), "keeping the plan's arguments '--no-sync -v'"),
        ("{} -v", ("-v",), "without the plan's arguments '--no-sync'"),
        ("{} --", (), "without the plan's arguments '--no-sync -v'"),
        ("raft_kv", (), "without the plan's setting 'sync=off'"),
    ],
)
def test_other_system_keeps_the_plans_arguments_or_says_what_it_drops(system, capsys, given, arguments, noted):
    stored = plan_for(PlanOptions(f"{system} --no-sync -v", ("sync=off",), seed=1))
    renamed = system.rename(system.with_name("fixed.py"))
    plan = read_plan(written(system.parent, encode_plan(stored)), PlanOptions(given.format(renamed)))
    assert plan.system.arguments == arguments
    assert plan.system.settings == ({} if given == "raft_kv" else {"sync": "off"})
    assert noted in capsys.readouterr().err


def test_option_may_repeat_what_the_plan_says(system):
    plan = read_plan(written(system.parent, {"cluster": {"nodes": 5}}), PlanOptions(str(system), nodes=5))
    assert plan.cluster.nodes == 5


@pytest.mark.parametrize("actions", [5, None])
def test_actions_that_are_no_list_are_a_mistake_in_the_system_file(tmp_path, actions):
    file = tmp_path / "store.py"
    members = f"actions = {actions!r}\n    command = connect = lambda self, node, cluster: None"
    file.write_text(f"from harness import System\nclass Store(System):\n    {members}\n")
    with pytest.raises(UserError, match="actions must be a tuple of strings"):
        plan_for(PlanOptions(str(file)))


def test_options_never_silently_contradict_a_plan(system: Path) -> None:
    with pytest.raises(UserError, match="--nodes"):
        read_plan(written(system.parent, {"cluster": {"nodes": 3}}), PlanOptions(str(system), nodes=5))
    with pytest.raises(UserError, match="built-in Paxos"):
        read_plan(written(system.parent, encode_plan(Plan())), PlanOptions(str(system)))


@pytest.mark.parametrize("rest", ["", ":Mine", "@keys=2", ":Mine@keys=2"])
def test_workload_is_found_in_a_directory_with_py_in_its_name(tmp_path, rest):
    (tmp_path / ".pyenv").mkdir()
    (tmp_path / ".pyenv/load.py").touch()
    used = SystemUsed("etcd", workload=f".pyenv/load.py{rest}", directory=str(tmp_path))
    assert system_used(Plan(system=used)).workload == f"{tmp_path}/.pyenv/load.py{rest}"


@pytest.mark.parametrize("until", ["fault:crash", "2nd fault:crash", f"fault:crash{ENDED}"])
def test_wait_for_a_fault_that_has_no_such_name_is_refused(system: Path, until: str) -> None:
    def read(name: str) -> Plan:
        faults = [CUT | {"until": until}, {"kind": "kill", "at": "4s", "name": name}]
        return complete_plan(json.dumps({"faults": faults}).encode(), "the plan", PlanOptions(str(system)))

    with pytest.raises(PlanError, match=r"no fault is named 'crash'.*crsh"):
        read("crsh")
    stored = json.loads(encode_plan(read("crash")))
    del stored["faults"][1]
    assert complete_plan(json.dumps(stored).encode(), "a stored plan").faults[0].until
