"""The import rules of docs/internals/architecture.md: layers, no cycles, and generic code that knows nothing of Paxos."""

import ast
import functools
import graphlib
import itertools
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_boxes

ROOT = Path(harness.__file__).parents[1]
LAYERS = (
    {"harness.__main__", "harness.pytest_fixture"},
    {"harness.make_torture"},
    {"harness.cli"},
    {"harness.commands"},
    {"harness.devtools"},
    {"harness.paxos", "harness.consensus"},
    {"harness.regression", "harness.profiling"},
    {"harness.api"},
    {"harness.campaigns"},
    {"harness.failures"},
    {"harness.runs", "harness.workers"},
    {"reports"},
    {"harness.backends"},
    {"harness.clients", "harness.checkers"},
    {"harness.findings"},
    {"harness.record", "harness.examples"},
    {"harness.systems"},
    {"harness.workloads", "harness.maelstrom"},
    {"harness.redaction", "harness.own_files"},
    {"harness.own_code"},
    {"harness.ownership", "harness.trust", "harness.time_limit"},
    {"harness.abridging", "harness.errors", "harness.consistency_levels", "harness.files", "harness.temporary"},
    {"harness.stored"},
    {"nemesis"},
    {"paxos_impl"},
    {"harness.system_kind", "harness.ipc", "harness.text", "harness.hidden_packages", "harness.introspection"},
)
"""From the top down. Packages in one layer do not import each other."""
LAYER_OF = {package: layer for layer, packages in enumerate(LAYERS) for package in packages}
PAXOS = ("harness.paxos", "paxos_impl")
SHARED_BY_PAXOS = ("paxos_impl.ipc", "paxos_impl.defaults")
"""Every backend uses these queues and timeouts."""
CONSENSUS_EXAMPLE = "harness.examples.own_paxos"
VIRTUAL = "harness.backends.virtual"
OWN_MODULES = "the parts that are not listed"
INNER_LAYERS = {
    "harness.backends": (
        {"boxes", "virtual", "maelstrom"},
        {OWN_MODULES},
        {"unix_relay"},
        {"disk_model", "isolation", "observers"},
        {"lines"},
    ),
    "harness.checkers": ({"histories"}, {OWN_MODULES}),
    "harness.failures": ({"bundles", "explaining"}, {"reproducing"}),
    "harness.regression": ({"bisecting"}, {OWN_MODULES}),
    "harness.systems": ({OWN_MODULES}, {"containers"}),
    "paxos_impl": ({OWN_MODULES}, {"ipc", "defaults"}),
    VIRTUAL: (
        {OWN_MODULES},
        {"stacks", "tracer"},
        {"observing", "prepared", "requests"},
        {"runtimes"},
        {"calls"},
        {"disk", "network"},
        {"kernel"},
        {"messages"},
        {"questions", "crash_images"},
    ),
}
"""Package -> the layers of its parts, from the top down."""
PROBE = "harness.backends.probe"
"""It has no layer among the backends: they ask it, and it tries out their features."""
TYPES_ONLY = {
    (f"{VIRTUAL}.{module}", f"{VIRTUAL}.{imported}")
    for module, imported in (
        ("kernel.machine", "disk.node_disk"),
        ("kernel.machine", "network.links"),
        ("kernel.machine", "kernel.descriptors"),
        ("kernel.machine", "kernel.interfaces"),
        ("kernel.tracee", "kernel.descriptors"),
        ("kernel.tracee", "kernel.machine"),
    )
}
"""The only imports that may point upwards or close a cycle, and only for mypy. A thread knows its machine, and a machine
its threads, its disk and the network."""
MAX_FILES_IN_TYPE_CYCLE = 15
MAX_MODULES_AT_TOP = {"nemesis": 15, "reports": 15, "harness/consensus": 15, "harness/systems": 20}
LOADED_BY_SHORT_NAME = {
    "harness.commands": "harness/cli.py",
    "harness.systems.bundled": "harness/systems/loading/find.py",
    "harness.devtools.known_bugs.releases.signs": "harness/devtools/known_bugs/releases/bugs/*.toml",
    "harness.paxos.meters": "harness/paxos/gate/revision.py",
    "nemesis": "nemesis/*.py",
    "nemesis.faults": "nemesis/faults/__init__.py",
    "paxos_impl.mutants": "paxos_impl/mutants/*.py",
}
"""A package -> the files that load its modules by their last names."""
IMPORT_OR_SKIPPED = re.compile(
    r"""
      \n[ ]*+ (?:lazy[ ])? ( from[ ][\w.]+[ ]import[ ]\([^)]*\) | (?:from[ ][\w.]+[ ])?import[ ][^\n]* )
    | \#[^\n]*
    | "{3} (?:[^"\\]++|\\.|"(?!""))*+ "{3}
    | '{3} (?:[^'\\]++|\\.|'(?!''))*+ '{3}
    | " (?:[^"\\]++|\\.)*+ "
    | ' (?:[^'\\]++|\\.)*+ '
    """,
    re.VERBOSE | re.DOTALL,
)
"""Captures an import statement. It also matches comments and strings, so that no import is found inside them."""


@functools.cache
def package_of(module: str) -> str:
    """The package that has the module's layer: ``harness.record.rows`` is in ``harness.record``."""
    names = module.split(".")
    return ".".join(names[:2]) if names[0] == "harness" else names[0]


def is_paxos(module: str) -> bool:
    return package_of(module) in PAXOS and not module.startswith(SHARED_BY_PAXOS)


@functools.cache
def sources() -> dict[str, Path]:
    return {
        ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
        for package in ("harness", "reports", "nemesis", "paxos_impl")
        for path in (ROOT / package).rglob("*.py")
    }


@functools.cache
def text_of(path: Path) -> str:
    return path.read_text()


def import_statements(source: str) -> list[ast.stmt]:
    """At any depth. Parsing only these is several times faster than parsing the file."""
    text = f"\n{source}"
    last = text.rfind("import ")
    matches = itertools.takewhile(lambda match: match.start() < last, IMPORT_OR_SKIPPED.finditer(text))
    return ast.parse("\n".join(match[1] for match in matches if match[1])).body


@functools.cache
def imports() -> dict[str, set[str]]:
    """Module -> the project's modules that it imports, also inside functions and for types only. The public API in
    ``harness/__init__.py`` is left out: it imports everything, on first use."""
    paths = sources()
    found: dict[str, set[str]] = {}
    for module, path in paths.items():
        named = set()
        for node in import_statements(text_of(path)):
            if isinstance(node, ast.Import):
                named |= {alias.name for alias in node.names}
            elif isinstance(node, ast.ImportFrom):
                members = (f"{node.module}.{alias.name}" for alias in node.names)
                named |= {member if member in paths else str(node.module) for member in members}
        found[module] = {one for one in named - {module, "harness"} if one.split(".")[0] in paths}
    del found["harness"]
    return found


def all_edges() -> list[tuple[str, str]]:
    return [(module, imported) for module, named in imports().items() for imported in named]


def is_registry(module: str) -> bool:
    """These name code of any layer, and import it lazily."""
    registries = ("harness.system_kind", "harness.backends.registry", "harness.stored.campaigns")
    return module in registries or (module.endswith((".kind", ".strategies.catalogue")) and "faults" not in module)


def edges() -> list[tuple[str, str]]:
    return [edge for edge in all_edges() if not is_registry(edge[0])]


def test_imports_are_found_at_any_depth_but_not_in_strings() -> None:
    lines = [
        "import a  # it's first",
        '"""',
        "import b",
        '"""',
        "def f():",
        "    from c import (",
        "        d,",
        "    )",
    ]
    found = import_statements("\n".join(lines))
    assert [ast.unparse(node) for node in found] == ["import a", "from c import d"]


@pytest.mark.slow
def test_every_package_has_its_layer() -> None:
    assert {package_of(module) for module in imports()} <= set(LAYER_OF), "add the new package to LAYERS"


def test_architecture_page_has_the_same_layers() -> None:
    page = (ROOT / "docs/internals/architecture.md").read_text(encoding="utf-8")
    section = page.partition("## Layers")[2].partition("\n## ")[0]
    first_cells = re.findall(r"^\| (`[^|]*)", section, re.MULTILINE)
    documented = [set(re.findall(r"`(\S+)/`", cell)) for cell in first_cells]
    paths = [{package.replace(".", "/") for package in layer} for layer in LAYERS]
    folders = [{path for path in layer if (ROOT / path / "__init__.py").exists()} for layer in paths]
    assert documented == [layer for layer in folders if layer]


@pytest.mark.parametrize("folder", MAX_MODULES_AT_TOP)
def test_top_of_a_folder_stays_readable(folder: str) -> None:
    assert 0 < len(list((ROOT / folder).glob("*.py"))) <= MAX_MODULES_AT_TOP[folder], "put the module into a package"


def test_every_imported_module_exists() -> None:
    assert [edge for edge in all_edges() if edge[1] not in imports()] == []


@pytest.mark.slow
def test_every_module_is_used_by_the_product() -> None:
    """A module that only tests or benchmarks import is dead."""
    product = sources()
    used = {module for _, module in all_edges()}
    for path in (*product.values(), *ROOT.glob("harness/**/*.toml"), *ROOT.glob("*.py"), ROOT / "Makefile"):
        used.update(re.findall(r"(?:harness|nemesis|paxos_impl|reports)(?:\.\w+)+", text_of(path)))
    for package, pattern in LOADED_BY_SHORT_NAME.items():
        words = {word for path in ROOT.glob(pattern) for word in re.findall(r"\w[\w-]*", text_of(path))}
        used.update(f"{package}.{word.replace('-', '_')}" for word in words)
    used.update(module for module in product if module.startswith(f"{VIRTUAL}.calls."))  # it imports all its modules
    used.update(module for module in product if module.startswith("harness.examples."))  # users run these
    entry_points = ("__init__", "__main__")
    assert [module for module, path in product.items() if module not in used and path.stem not in entry_points] == []


def test_nothing_is_imported_from_a_layer_above() -> None:
    crossing = [(module, imported) for module, imported in edges() if package_of(module) != package_of(imported)]
    assert [edge for edge in crossing if LAYER_OF[package_of(edge[0])] >= LAYER_OF[package_of(edge[1])]] == []


@pytest.mark.parametrize("package", INNER_LAYERS)
def test_no_part_of_a_package_imports_a_part_above_it(package: str) -> None:
    layer_of = {part: layer for layer, parts in enumerate(INNER_LAYERS[package]) for part in parts}
    part_of = {}
    for module, path in sources().items():
        if module.startswith(f"{package}.") and not module.startswith(PROBE):
            name = module.removeprefix(f"{package}.").partition(".")[0]
            is_subpackage = path.parent != ROOT.joinpath(*package.split("."))
            needs_layer = is_subpackage and package_of(package) == "harness.backends"
            assert name in layer_of or not needs_layer, f"add {name} to INNER_LAYERS"
            part_of[module] = name if name in layer_of else OWN_MODULES
    upwards = [
        (module, imported)
        for module, imported in set(edges()) - TYPES_ONLY
        if module in part_of and imported in part_of and part_of[module] != part_of[imported]
        if layer_of[part_of[module]] >= layer_of[part_of[imported]]
    ]
    assert upwards == []


def test_no_files_import_each_other_in_a_cycle() -> None:
    order = graphlib.TopologicalSorter()
    for module, imported in set(edges()) - TYPES_ONLY:
        order.add(module, imported)
    order.prepare()


def test_the_virtual_kernel_imports_its_mutual_types_only_for_mypy() -> None:
    assert TYPES_ONLY.issubset(edges()), "remove the exception that is no longer needed"
    paths = sources()
    for module, imported in TYPES_ONLY:
        at_run_time = re.sub(r"\nlazy .*", "", text_of(paths[module]))
        assert imported not in {getattr(node, "module", None) for node in import_statements(at_run_time)}


def reachable_from(module: str) -> set[str]:
    reached: set[str] = set()
    pending = {module}
    while pending:
        new = {module for module in imports()[pending.pop()] if not is_registry(module)} - reached
        reached |= new
        pending |= new
    return reached


def test_the_cycle_of_kernel_types_does_not_grow() -> None:
    machine = f"{VIRTUAL}.kernel.machine"
    cycle = [module for module in reachable_from(machine) if machine in reachable_from(module)]
    assert len(cycle) <= MAX_FILES_IN_TYPE_CYCLE, " ".join(sorted(cycle))


def test_generic_code_does_not_import_the_built_in_paxos() -> None:
    allowed = (*PAXOS, "harness.commands", "harness.devtools")
    found = [edge for edge in edges() if is_paxos(edge[1]) and package_of(edge[0]) not in allowed]
    about_state_machines = ("harness.workloads.specified.machines", "harness.examples.job_queue")
    found = [edge for edge in found if edge[0] not in about_state_machines]
    assert found == [("harness.systems.bundled.paxos_server", "paxos_impl")], (
        "only that system's client uses the public API"
    )


def is_consensus(module: str) -> bool:
    return "consensus" in module.split(".") or module.startswith(CONSENSUS_EXAMPLE)


def test_generic_code_does_not_import_the_code_of_consensus() -> None:
    """Without those imports, it can name neither the class nor its notes."""
    found = [edge for edge in edges() if is_consensus(edge[1]) and not is_consensus(edge[0])]
    assert found == [], "add a method to harness/system_kind.py"


def special_cases_for_consensus(source: str) -> list[int]:
    """The lines whose code names the class or its plug-in, or reads the plan's field ``system.plugin``."""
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
def test_generic_code_does_not_name_the_plugin_of_consensus() -> None:
    exempt = ("harness.system_kind", "nemesis.plan.data")
    generic = [module for module in sources() if not module.startswith(exempt) and not is_consensus(module)]
    generic.remove("harness")  # it exports the class
    found = [(module, line) for module in generic for line in special_cases_for_consensus(text_of(sources()[module]))]
    assert found == [], "add a method to harness/system_kind.py"


@pytest.mark.slow
def test_finding_a_kind_imports_none_of_its_code() -> None:
    code = "import sys, harness.system_kind as kinds; kinds.core_kinds(); print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    own = {module for module in loaded if package_of(module) in LAYER_OF}
    assert {module for module in own if not is_registry(module) and sources()[module].stem != "__init__"} == set()


def test_generic_code_never_branches_on_the_system_under_test() -> None:
    question = re.compile(r"\.built_in\b|\.system is (not )?None|if (not )?\S*plan\.system[: ]|[\"']harness\.paxos")
    exempt = (
        *PAXOS,
        "harness.system_kind",
        "nemesis.plan.data",
        "harness.systems.loading.from_plan",
        "harness.devtools",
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
    assert {"reports.pages.run_page", "harness.backends.boxes.switch", "harness.clients.final_reads"} <= loaded
    loaded.discard("paxos_impl")  # the parent of the queues and the defaults
    loaded -= {"harness.paxos", "harness.paxos.kind", "harness.paxos.strategies", "harness.paxos.strategies.catalogue"}
    assert [module for module in loaded if is_paxos(module)] == []
