"""Run a plan on a named backend, check the record and write the report.

All commands run their plans through this module.
"""

import shlex
import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.record.results import Results
from harness.runs import run
from harness.runs.checking import check_run, index_store, render
from harness.runs.progress import Progress
from harness.runs.watchdog import Aborted, deadline_after
from nemesis.plan import Plan


class Execution(msgspec.Struct, frozen=True):
    directory: Path
    results: Results
    """``results.interrupted`` is set if the user stopped the run.

    ``results.environment`` holds env.json, with the digest.
    """
    warnings: tuple[str, ...]
    """Files that could not be written. They never change the verdict."""


def execute(
    plan: Plan,
    store: Path,
    *,
    backend: str | None = None,
    directory: Path | None = None,
    adaptive: bool = False,
    report: bool = True,
    progress: Progress | None = None,
    recorded: Callable[[Path], None] | None = None,
) -> Execution:
    """Run the plan, and check its record.

    ``backend``: a name from the registry; by default the system's real-time backend. ``directory``: where to record; by
    default a new directory in ``store``, which then becomes ``latest`` and is listed in the store's index.
    ``adaptive``: the plan was generated, and may be changed until every fault takes effect. ``recorded`` is called
    between the run and the checks.

    Raises UserError if the plan or its system cannot be run on that backend. A harness failure gives the verdict ERROR.
    After Ctrl-C it returns within 3 s, and raises KeyboardInterrupt if that is too short to check the record.
    """
    outcome = run.record_run(plan, store, backend=backend, directory=directory, progress=progress, adaptive=adaptive)
    if recorded is not None:
        recorded(outcome.directory)
    warnings: list[str] = []
    results = None
    with suppress(Aborted), deadline_after(outcome.interrupted_s):
        results = check_run(outcome.directory, warnings, outcome.errors)
        if results.verdict == "PASS":
            shutil.rmtree(outcome.directory / "data", ignore_errors=True)
        if report:
            warnings += render(outcome.directory, pictures=not outcome.interrupted)
            if directory is None:
                warnings += index_store(store)
    if results is None:
        raise KeyboardInterrupt
    if report and outcome.interrupted:
        warnings.append(
            f"the report is incomplete; to finish it, run: torture report {shlex.quote(str(outcome.directory))}"
        )
    return Execution(outcome.directory, results, tuple(warnings))
