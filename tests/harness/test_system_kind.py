"""Generic code asks a system's kind, and finding that kind loads none of its code."""

import ast
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from msgspec import to_builtins

from harness.backends.probe.abilities import why_no_boxes
from harness.foreign.maelstrom.kind import MAELSTROM
from harness.paxos.kind import BUILT_IN_PAXOS
from harness.programs.consensus.kind import CONSENSUS, CONSENSUS_WITH_CLIENTS
from harness.programs.kind import ANY_PROGRAM
from harness.system_kind import SystemKind, kind_for, kind_for_stored
from nemesis.plan import Cluster, Plan, SystemUsed
from tests.harness.import_graph import ROOT, path_of, sources, text_of
from tests.harness.optional_features import REGISTRIES, kind_of


@pytest.mark.parametrize(
    ("deployment", "system", "kind"),
    [
        pytest.param("classic", None, BUILT_IN_PAXOS, id="no system"),
        pytest.param("system", SystemUsed("mine.py"), ANY_PROGRAM, id="system file"),
        pytest.param("maelstrom", SystemUsed("maelstrom"), MAELSTROM, id="Maelstrom"),
        pytest.param("system", SystemUsed("mine.py", plugin="consensus"), CONSENSUS, id="prints its log"),
        pytest.param(
            "system", SystemUsed("mine.py", plugin="consensus", has_clients=True), CONSENSUS_WITH_CLIENTS, id="clients"
        ),
    ],
)
def test_plan_has_the_same_kind_when_it_is_stored(deployment, system: SystemUsed | None, kind: SystemKind) -> None:
    plan = Plan(cluster=Cluster(deployment), system=system)
    assert kind_for(plan) is kind
    assert kind_for_stored(to_builtins(plan)) is kind


def special_cases_for_consensus(source: str) -> list[int]:
    """The lines whose code names the class or its kind, or reads the plan's field ``system.plugin``."""
    if "consensus" not in source.lower() and ".plugin" not in source:
        return []
    lines = []
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Attribute(attr="plugin"):
                lines.append(node.lineno)
            case ast.Name(id=name) | ast.Attribute(attr=name) | ast.alias(name=name) | ast.Constant(value=str(name)):
                if name.isidentifier() and "consensus" in name.lower():
                    lines.append(node.lineno)
    return lines


@pytest.mark.parametrize(
    "code",
    [
        "isinstance(system, harness.Consensus)",
        "from harness import Consensus as Base",
        "type(system).__name__ == 'Consensus'",
        "note(case, 'consensus')",
        "kind_for(plan) is CONSENSUS",
        "digits = 6 if plan.system.plugin else 3",
    ],
)
def test_special_case_for_consensus_is_found_in_code_but_not_in_comments(code: str) -> None:
    assert special_cases_for_consensus(f"# {code}\n{code}") == [2]


@pytest.mark.slow
def test_generic_code_does_not_name_the_kind_of_consensus() -> None:
    exempt = ("harness", "harness.system_kind", "harness.stored.plans", "nemesis.plan.data")
    generic = [module for module in sources() if module not in exempt and kind_of(path_of(module)) != "consensus"]
    found = [(module, line) for module in generic for line in special_cases_for_consensus(text_of(sources()[module]))]
    assert found == [], "add a method to harness/system_kind.py"


def is_only_a_name(module: str) -> bool:
    """A registry, or a package that holds one."""
    return path_of(module) in REGISTRIES or path_of(module).endswith("__init__.py")


@pytest.mark.slow
def test_finding_a_kind_imports_none_of_its_code() -> None:
    code = "import sys, harness.system_kind as kinds; kinds.core_kinds(); print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert "harness.programs.consensus.kind" in loaded
    assert [module for module in loaded if module in sources() and not is_only_a_name(module)] == []


def test_generic_code_never_branches_on_the_system_under_test() -> None:
    question = re.compile(r"\.built_in\b|\.system is (not )?None|if (not )?\S*plan\.system[: ]|[\"']harness\.paxos")
    exempt = (
        "harness.paxos",
        "paxos_impl",
        "harness.system_kind",
        "nemesis.plan.data",
        "harness.systems.loading.from_plan",
        "harness.devtools",
        "harness.stored.module_paths",
    )
    found = [
        f"{module}: {line.strip()}"
        for module, path in sources().items()
        if not module.startswith(exempt)
        for line in text_of(path).splitlines()
        if ".built_in" in line or ".system" in line or "harness.paxos" in line  # much faster than the pattern
        if question.search(line)
    ]
    assert found == [], "add a method to harness/system_kind.py"


@pytest.mark.slow
@pytest.mark.skipif(bool(why_no_boxes()), reason=why_no_boxes() or "boxes")
def test_running_a_users_system_loads_nothing_of_the_built_in_paxos(tmp_path: Path) -> None:
    """In any process of the run: each of them reports its imports, on standard error or in its log."""
    system = ROOT / "harness" / "examples" / "my_store.py"
    words = ["run", "--system", str(system), "--faults", "none", "--duration", "1s", "--seed", "1"]
    words += ["--store", str(tmp_path)]
    environment = os.environ | {"PYTHONPROFILEIMPORTTIME": "1"}
    done = subprocess.run(
        [sys.executable, "-m", "harness", *words], env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout
    printed = done.stderr + "".join(path.read_text() for path in (tmp_path / "latest" / "logs").glob("*.log"))
    loaded = {line.rpartition("|")[2].strip() for line in printed.splitlines() if "import time:" in line}
    assert {"reports.pages.run_page", "harness.programs.boxes.switch", "harness.programs.clients.final_reads"} <= loaded
    of_paxos = [module for module in loaded & sources().keys() if kind_of(path_of(module)) == "built-in Paxos"]
    assert [module for module in of_paxos if not is_only_a_name(module)] == []
