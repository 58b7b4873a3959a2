"""The source has no missing module, no dead module, and no crowded folder."""

import ast
import re

import pytest

from tests.harness.import_graph import ROOT, all_imports, import_statements, sources, text_of

VIRTUAL = "harness.programs.virtual"
MAX_MODULES_AT_TOP = {"nemesis": 15, "reports": 15, "harness/programs/consensus": 15, "harness/systems": 20}
LOADED_BY_SHORT_NAME = {
    "harness.commands": "harness/commands/cli.py",
    "harness.systems.bundled": "harness/systems/loading/find.py",
    "harness.devtools.known_bugs.releases.signs": "harness/devtools/known_bugs/releases/bugs/*.toml",
    "harness.paxos.meters": "harness/paxos/gate/revision.py",
    "nemesis": "nemesis/*.py",
    "nemesis.faults": "nemesis/faults/__init__.py",
    "paxos_impl.mutants": "paxos_impl/mutants/*.py",
}
"""A package -> the files that load its modules by their last names."""


def test_imports_are_found_at_any_depth_but_not_in_strings() -> None:
    lines = [
        "import a  # it's first",
        '"""',
        "import b",
        '"""',
        "lazy import e",
        "def f():",
        "    from c import (",
        "        d,",
        "    )",
    ]
    found = import_statements("\n".join(lines))
    statements = [(ast.unparse(node), is_eager) for node, is_eager in found]
    assert statements == [
        ("import a", True),
        ("import e", False),
        ("from c import d", False),
    ]


@pytest.mark.parametrize("folder", MAX_MODULES_AT_TOP)
def test_top_of_a_folder_stays_readable(folder: str) -> None:
    assert 0 < len(list((ROOT / folder).glob("*.py"))) <= MAX_MODULES_AT_TOP[folder], "put the module into a package"


def test_every_imported_module_exists() -> None:
    assert [one for one in all_imports() if one.imported not in sources()] == []


@pytest.mark.slow
def test_every_module_is_used_by_the_product() -> None:
    """A module that only tests or benchmarks import is dead."""
    product = sources()
    used = {one.imported for one in all_imports()}
    for path in (*product.values(), *ROOT.glob("harness/**/*.toml"), *ROOT.glob("*.py"), ROOT / "Makefile"):
        used.update(re.findall(r"(?:harness|nemesis|paxos_impl|reports)(?:\.\w+)+", text_of(path)))
    for package, pattern in LOADED_BY_SHORT_NAME.items():
        words = {word for path in ROOT.glob(pattern) for word in re.findall(r"\w[\w-]*", text_of(path))}
        used.update(f"{package}.{word.replace('-', '_')}" for word in words)
    used.update(module for module in product if module.startswith(f"{VIRTUAL}.calls."))  # it imports all its modules
    used.update(module for module in product if module.startswith("harness.examples."))  # users run these
    entry_points = ("__init__", "__main__")
    assert [module for module, path in product.items() if module not in used and path.stem not in entry_points] == []
