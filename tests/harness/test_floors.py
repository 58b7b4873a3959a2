"""The folders are floors of a house: each imports only what is below it, and none above. So a change is felt upwards only."""

from __future__ import annotations

import ast
import functools
from collections.abc import Iterator
from pathlib import Path

import harness

ROOT = Path(harness.__file__).parents[1]
FLOORS = (
    {"harness.__main__", "harness.pytest_plugin"},
    {"harness.documents"},
    {"harness.cli"},
    {"harness.commands"},
    {"harness.paxos"},
    {"harness.api"},
    {"harness.regression"},
    {"harness.known_bugs"},
    {"harness.search"},
    {"harness.runs"},
    {"reports"},
    {"harness.backends"},
    {"harness.clients"},
    {"harness.histories"},
    {"harness.checkers"},
    {"harness.record"},
    {"harness.examples"},
    {"harness.workloads", "harness.systems"},
    {"harness.maelstrom"},
    {"harness.own_files"},
    {"harness.errors", "harness.moved"},
    {"nemesis"},
    {"paxos_impl"},
    {"harness.ipc"},
)
"""From the top down. Those on one floor do not import each other."""
FLOOR_OF = {room: floor for floor, rooms in enumerate(FLOORS) for room in rooms}


def room_of(module: str) -> str:
    """``harness.checkers.case`` is in ``harness.checkers``, ``reports.page`` in ``reports``."""
    names = module.split(".")
    return ".".join(names[: 2 if names[0] == "harness" else 1])


@functools.cache
def imports() -> tuple[tuple[str, str], ...]:
    """(module, what it imports) of all modules of ours."""
    return tuple(_imports())


def _imports() -> Iterator[tuple[str, str]]:
    for package in ("harness", "reports", "nemesis", "paxos_impl"):
        for path in sorted((ROOT / package).rglob("*.py")):
            module = ".".join(path.relative_to(ROOT).with_suffix("").parts)
            for node in ast.walk(ast.parse(path.read_text())):
                found = []
                if isinstance(node, ast.Import):
                    found = [alias.name for alias in node.names]
                elif isinstance(node, ast.ImportFrom) and node.module == "harness":
                    found = [f"harness.{alias.name}" for alias in node.names]
                elif isinstance(node, ast.ImportFrom):
                    found = [node.module or ""]
                yield from ((module, one) for one in found if one.split(".")[0] in ("harness", *FLOOR_OF))


def test_every_room_has_its_floor() -> None:
    rooms = {room_of(module) for module, _ in imports()} - {"harness.__init__"}
    assert rooms <= set(FLOOR_OF), "say in FLOORS where the new folder belongs"


def test_nothing_is_imported_from_a_floor_above() -> None:
    upwards = {
        (module, imported)
        for module, imported in imports()
        if module != "harness.__init__" and room_of(module) != room_of(imported)
        if room_of(imported) not in ("harness.paxos", "harness.moved")
        if FLOOR_OF[room_of(module)] >= FLOOR_OF[room_of(imported)]
    }
    assert not upwards
