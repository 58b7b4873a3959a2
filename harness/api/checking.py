"""The public function ``check``."""

import sys
from pathlib import Path
from typing import Any

from harness.api.options import PathLike
from harness.errors import UserError
from harness.host.trust import reading
from harness.record.results import CheckResult
from harness.record.store import find_run
from harness.runs.checking import check_stored_run, render
from harness.runs.result import RunResult
from harness.systems.own_code.own_files import errors_of
lazy from harness.foreign.histories.files import check_file
lazy from harness.foreign.histories.source import is_history_folder


def check(target: PathLike, *, trust: bool = False, **options: Any) -> RunResult | CheckResult:
    """Check a recorded run again, which returns a ``RunResult``; or check a history file from another tool.

    The code of a run is executed only if you have run it here before, or with ``trust``.

    For a history, ``options`` are those of ``torture check``, such as ``model="register"``, ``level="serializable"`` or
    ``fields={"start": "call_ms"}``, and the result has ``verdict``, ``summary`` and ``violations``.
    ``model`` may also be your own ``Model`` class, or an instance of it.
    """
    path = Path(target)
    if (path.is_file() and path.name != "plan.json") or is_history_folder(path):
        try:
            with errors_of(str(options.get("model", "auto"))):
                return check_file(path, **options)
        except ValueError as error:
            raise UserError(str(error)) from error
    refuse_history_options(list(options))
    directory = find_run(path)
    warnings: list[str] = []
    with reading(trust=trust):
        result = RunResult(directory, check_stored_run(directory, warnings))
        render(directory)
    for warning in warnings:
        print(f"warning: {warning}", file=sys.stderr)
    return result


def refuse_history_options(names: list[str]) -> None:
    if names:
        why = "leave this out for a recorded run, whose plan specifies how it is checked"
        raise UserError(f"{', '.join(names)}: only for a history file; {why}")
