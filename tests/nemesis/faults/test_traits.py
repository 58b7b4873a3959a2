"""A fault kind declares what it means, and the code asks for that instead of listing names."""

import ast
import re
from pathlib import Path

import pytest

from harness.programs.checks.facts import IO_ERRORS, LOSES_DATA
from nemesis.backend_interface import LinkRule
from nemesis.faults import KINDS, Kind, Trait, fault_counts, has_trait, injected_errors, kinds_with
from nemesis.faults.active_links import Links
from nemesis.faults.disks import DiskCondition
from nemesis.recovery.verification import CLOSES_CONNECTIONS
from nemesis.wording.injected_faults import what_happened

ROOT = Path(__file__).parents[3]
CHOOSE_FAULTS = (
    "harness/commands/maelstrom_plan.py",
    "harness/paxos/hypothesis_machine.py",
    "harness/paxos/strategies/",
    "harness/campaigns/profiling/catalogue.py",
    "harness/regression/system_plans.py",
    "harness/programs/consensus/gate.py",
    "harness/programs/consensus/planning.py",
    "harness/systems/",
    "nemesis/tolerance/excluded_faults.py",
    "nemesis/tolerance/fault_model.py",
    "nemesis/faults/",
    "harness/programs/consensus/trial/pace.py",
    "nemesis/wording/clockless_steps.py",
    "nemesis/plan/clockless_steps.py",
    "nemesis/strategies/",
    "nemesis/search_memory/",
    "harness/programs/consensus/strategy/",
    "harness/programs/servers/storm/",
)
"""These define or choose faults. They name them, because a new kind must not change the plan of a seed."""
OTHER_LISTS = {
    "harness/programs/boxes/disk/server.py": "disk operations",
    "harness/backends/observers/links.py": "its own expectation of these kinds, whatever they declare",
    "harness/programs/virtual/device_faults.py": "disk operations",
    "harness/foreign/histories/faults.py": "Jepsen's names",
    "harness/commands/campaign_screen.py": "the faults whose absence matters most",
    "harness/failures/explaining/trail.py": "disk operations",
    "harness/failures/reproducing/shrinking/rewrites.py": "chooses replacements for a stall",
    "harness/commands/make_torture/leader_costs.py": "words for what one strategy chooses",
    "harness/paxos/backends/processes/backend.py": "disk operations",
    "harness/paxos/backends/simulated/degradation.py": "the limits that one strategy chooses",
    "harness/programs/consensus/gate.py": "chooses the fault that takes an agent away",
    "harness/regression/system/service.py": "chooses the fault that takes a node away",
    "harness/programs/consensus/fault_model.py": "the kinds that a declaration rules out",
    "harness/programs/consensus/system.py": "the kinds that a Consensus does not claim to tolerate",
    "harness/runs/scheduling.py": "the kinds that `lossy_links` rules out",
    "reports/figures/palette.py": "devices",
    "nemesis/scheduling/retrying_scheduler.py": "chooses replacements",
    "reports/figures/profile_plot.py": "rows of the profile's catalogue",
    "reports/text/profile_text.py": "rows of the profile's catalogue",
}
"""Each of these files may have one list."""
NAME = re.compile('"({})"'.format("|".join(KINDS)))


def items_of(node: ast.AST) -> list:
    match node:
        case ast.Tuple(items) | ast.List(items) | ast.Set(items) | ast.Dict(items) | ast.Call(args=items):
            return items
        case ast.MatchOr(patterns):
            return [getattr(pattern, "value", None) for pattern in patterns]
        case ast.BoolOp(values=values):
            return [value.comparators[0] for value in values if isinstance(value, ast.Compare)]
    return []


def lines_with_lists(source: str) -> list[int]:
    if len(set(NAME.findall(source))) < 2:
        return []
    nodes = list(ast.walk(ast.parse(source)))
    types = {node.slice for node in nodes if isinstance(node, ast.Subscript)}
    lines = []
    for node in nodes:
        constants = {item.value for item in items_of(node) if isinstance(item, ast.Constant)}
        if node not in types and len(constants & KINDS.keys()) > 1:
            lines.append(node.lineno)
    return lines


@pytest.mark.parametrize(
    "source",
    ['k in ("kill", "power")', '{"kill": 1, "wipe": 2}', 'hit("kill", "wipe")', 'k == "kill" or k == "power"'],
)
def test_list_of_fault_names_is_recognised(source: str) -> None:
    assert lines_with_lists(source) == [1]


@pytest.mark.slow
def test_only_code_that_chooses_faults_lists_their_names() -> None:
    found = {}
    for package in ("harness", "nemesis", "reports"):
        for path in (ROOT / package).rglob("*.py"):
            name = str(path.relative_to(ROOT))
            if name.startswith(CHOOSE_FAULTS):
                continue
            lines = lines_with_lists(path.read_text(encoding="utf-8"))
            allowed = 1 if name in OTHER_LISTS else 0
            if len(lines) > allowed:
                found[name] = lines
    assert found == {}, "use has_trait or kinds_with; see nemesis/faults/traits.py"


def test_every_built_in_kind_declares_its_traits() -> None:
    assert [kind.name for kind in KINDS.values() if not kind.traits] == []
    assert [trait for trait in Trait if not kinds_with(trait)] == []
    assert {name for kind in KINDS.values() for name in kind.milder} <= KINDS.keys()
    assert all(kind.has(Trait.RESTARTS) == (kind.leaves == "down") for kind in KINDS.values())


@pytest.mark.parametrize(("traits", "fails"), [(Trait.FAILS_DISK_CALLS, True), (None, True), (Trait.SLOWS_DISK, False)])
def test_disk_fault_that_is_added_later_is_treated_by_its_traits(monkeypatch, traits, fails: bool) -> None:
    kind = Kind("mine", "disk", "", "", steps=DiskCondition("misbehave", "affected"), traits=traits)
    monkeypatch.setitem(KINDS, "mine", kind)
    assert ("mine" in IO_ERRORS) == ("mine" in CLOSES_CONNECTIONS) == fails
    assert "mine" not in LOSES_DATA
    assert fault_counts({"affected": 2, "writes": 9}) == {"affected": 2}
    assert injected_errors({"affected": 2, "syncs_failed": 1}) == (3 if fails else 1)
    assert what_happened("mine", ["n1"]) == "n1 had a fault (mine)"


def test_link_fault_that_is_added_later_acts_on_messages(monkeypatch) -> None:
    monkeypatch.setitem(KINDS, "mine", Kind("mine", "link", "", "", on_messages=KINDS["drop"].on_messages))
    links = Links(seed=1)
    links.add([LinkRule(fault=0, kind="mine", source=0, target=1, params={"probability": 1.0})])
    assert not links.fate(0, 1, now_ns=0)
    assert has_trait("mine", Trait.LOSES_PACKETS)
