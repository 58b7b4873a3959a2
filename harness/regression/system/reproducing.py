"""Writes the command with which the reader of a CI job's summary reproduces a failure on their own machine."""

import os
import shlex
from pathlib import Path

from msgspec.structs import replace

from harness.regression.result import Broken, GateResult
from harness.runs.system_plan import PlanOptions, system_used

UNPACKED = Path("store")
"""Where the summary asks its reader to put the job's store."""


def with_commands(result: GateResult, asked: PlanOptions, store: Path) -> GateResult:
    """Call this in the user's working directory."""
    return replace(result, broken=tuple(_with_command(broken, asked, store) for broken in result.broken))


def _with_command(broken: Broken, asked: PlanOptions, store: Path) -> Broken:
    """It is a retest, because a replay needs the same programs and processor."""
    run = Path(broken.run_directory).absolute()
    plan = next((run / name for name in ("shrunk.json", "plan.json") if (run / name).is_file()), None)
    if plan is None or not plan.is_relative_to(store):
        return broken
    used = system_used(asked)
    system = shlex.join(word.removeprefix(f"{Path.cwd()}/") for word in (used.name, *used.arguments))
    command = shlex.join(["torture", "retest", str(UNPACKED / plan.relative_to(store)), "--system", system])
    return replace(broken, command=f"{_python_path()}{command}")


def _python_path() -> str:
    """An assignment with the entries that are in the working directory, or ""."""
    entries = map(Path, filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep)))
    own = [entry.relative_to(Path.cwd()) for entry in entries if entry.is_relative_to(Path.cwd()) and entry.is_dir()]
    words = [f'"$PWD"/{shlex.quote(str(folder))}' for folder in own]
    return f"PYTHONPATH={os.pathsep.join(words)} " if words else ""
