"""The public function ``load``."""

from pathlib import Path

from harness.api.options import PathLike
from harness.errors import UserError
from harness.record.store import find_run
from harness.runs.result import RunResult


def load(run: PathLike) -> RunResult:
    """Open a stored run, such as ``"store/latest"``, with its ``operations``, ``faults`` and ``outages`` as frames.

    It does not check the run again, writes nothing, and executes none of the run's code.
    """
    directory = find_run(Path(run))
    if not (directory / "results.json").is_file():
        raise UserError(f"{directory} has no results yet; create them with `torture check {directory}`")
    return RunResult(directory)
