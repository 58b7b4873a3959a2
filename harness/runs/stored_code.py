"""The notice that a command is about to run code from a stored plan. See docs/reference/trust.md."""

import sys
from pathlib import Path
from typing import Any

from harness.own_files import is_own_file
from harness.stored.plans import open_plan
from nemesis.plan import read_plan_bytes


def announce_code(written: dict[str, Any], path: Path | str, *, own_system: bool = False) -> dict[str, Any]:
    """Print the notice if a plan holds or names code, and return the plan, which is JSON that is not validated yet.

    ``own_system``: the user has named a system, which replaces that of the plan.
    """
    system = written.get("system")
    if not isinstance(system, dict):
        system = {"name": system or ""}
    name = str(system.get("name", ""))
    sources = []
    if not own_system and (system.get("text") or system.get("pickled") or ".py" in name or name == "maelstrom"):
        sources.append(name)
    workload = str(system.get("workload", "")).partition("@")[0]
    if is_own_file(workload):
        sources.append(workload)
    mutant = written.get("mutant")
    if isinstance(mutant, dict) and (mutant.get("texts") or ".py" in str(mutant.get("id"))):
        sources.append(str(mutant.get("id")))
    if sources:
        names = ", ".join(map(repr, sources))
        print(f"note: {path} runs code ({names}) with your rights; use only plans that you trust", file=sys.stderr)
    return written


def announce_code_of_run(directory: Path) -> None:
    """Call this before a stored run is checked again, which loads its checkers and its workload."""
    path = directory / "plan.json"
    open_plan(read_plan_bytes(path), str(path), lambda written: announce_code(written, path))
