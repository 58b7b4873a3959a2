"""The product declares each package that it imports, and constraints.txt pins a version that it allows."""

import ast
import sys
import tomllib
from importlib import metadata

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from harness.record.own_commit import PACKAGE_ROOT

PACKAGES = ("harness", "nemesis", "paxos_impl", "reports")
PROJECT = tomllib.loads((PACKAGE_ROOT / "pyproject.toml").read_text())["project"]
OPTIONAL = {"distributed": {"dask_cluster.py"}, "pytest": {"pytest_fixture.py", "pytest_torture.py"}}
"""The only files that may import a package which a plain installation lacks."""
SYSTEMS_UNDER_TEST = {"bundled", "examples"}
"""The files in these folders import the client library of their system, which its user installs."""


def imported_packages(file):
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name.partition(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and not node.level:
            yield node.module.partition(".")[0]


@pytest.mark.slow
def test_every_imported_package_is_declared():
    declared = {canonicalize_name(Requirement(line).name) for line in PROJECT["dependencies"]}
    available = {*sys.stdlib_module_names, *PACKAGES} | {
        package
        for package, distributions in metadata.packages_distributions().items()
        if declared & set(map(canonicalize_name, distributions))
    }
    files = [file for package in PACKAGES for file in (PACKAGE_ROOT / package).rglob("*.py")]
    undeclared = {
        f"{file.relative_to(PACKAGE_ROOT)} imports {package}"
        for file in (*files, PACKAGE_ROOT / "pytest_torture.py")
        if SYSTEMS_UNDER_TEST.isdisjoint(file.relative_to(PACKAGE_ROOT).parts)
        for package in imported_packages(file)
        if package not in available and file.name not in OPTIONAL.get(package, ())
    }
    assert not undeclared


def test_every_dependency_is_pinned_within_its_range():
    lines = (PACKAGE_ROOT / "constraints.txt").read_text().splitlines()
    pinned = dict(line.split()[0].split("==") for line in lines if "==" in line)
    extras = [line for extra in PROJECT["optional-dependencies"].values() for line in extra]
    for requirement in map(Requirement, PROJECT["dependencies"] + extras):
        assert pinned[canonicalize_name(requirement.name)] in requirement.specifier, requirement
