"""The process that tries a bundle. It reads a ``Request`` from standard input, and writes an ``Outcome`` to a file."""

import sys
from pathlib import Path

import msgspec

from harness.errors import UserError
from harness.failures.bundles.hiding import hide
from harness.record.rows import Operation, read_rows
lazy from harness.runs.bundle_file import FILES, unpack_into
lazy from harness.runs.plan_file import read_plan
lazy from harness.runs.run import record_run
lazy from harness.system_kind import kind_for
lazy from harness.systems.loading.plan_code import faults_and_checkers
lazy from harness.systems.loading.user_code import loaded

LOAD_NS = 500_000_000
LOG_BYTES = 4096
ERRORS_SHOWN = 3


class Request(msgspec.Struct, frozen=True):
    bundle: str
    scratch: str
    backend: str
    hidden: list[str]
    kept: list[str]
    has_images: bool
    supplied: dict[str, str]
    """A path among the bundle's files -> the file to put there."""


class Outcome(msgspec.Struct, frozen=True):
    error: str = ""
    """Why the run could not be made."""
    has_served: bool = False
    output: str = ""
    """The errors of the clients, and the ends of the logs."""
    obstacle: str = ""
    """Why this machine cannot try it."""


def _try(request: Request) -> Outcome:
    scratch = Path(request.scratch)
    supplied = {name: Path(file).read_bytes() for name, file in request.supplied.items()}
    try:
        hide(list(map(Path, request.hidden)), list(map(Path, request.kept)), request.has_images)
    except OSError as error:
        return Outcome(obstacle=f"the original files cannot be hidden here ({error})")
    try:
        return _run(request, supplied, scratch)
    except UserError as error:
        return Outcome(error=str(error), output=_logs(scratch / "run"))


def _run(request: Request, supplied: dict[str, bytes], scratch: Path) -> Outcome:
    """Load the user's faults and checks, start the nodes, and serve a short load without faults.

    The nodes are restarted if the plan ends with a power cut.
    """
    # These may start threads, with which a process cannot enter a user namespace.
    plan_file = unpack_into(Path(request.bundle), scratch / "unpacked")
    for name, data in supplied.items():
        file = scratch / "unpacked" / FILES / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(data)
    plan = read_plan(plan_file)
    for code in faults_and_checkers(plan):
        loaded(code)
    if not kind_for(plan).system_file(plan):  # its nodes need no file of the user
        return Outcome(has_served=True)
    plan = msgspec.structs.replace(plan, faults=(), calls=(), storm=None, duration_ns=LOAD_NS)
    directory = scratch / "run"
    recorded = record_run(plan, scratch, backend=request.backend, directory=directory)
    has_served, errors = client_outcomes(directory)
    return Outcome("; ".join(recorded.errors), has_served, "\n".join([*errors, _logs(directory)]))


def client_outcomes(run: Path) -> tuple[bool, list[str]]:
    """Whether an operation of a run has succeeded, and the first few errors."""
    rows = [row for file in sorted(run.glob("history/*.rows")) for row in read_rows(file, Operation)[0]]
    errors = list(dict.fromkeys(row.error for row in rows if row.error))
    return any(row.type == "ok" for row in rows), errors[:ERRORS_SHOWN]


def _logs(run: Path) -> str:
    ends = [file.read_bytes()[-LOG_BYTES:] for file in sorted(run.glob("logs/*.log"))]
    return b"\n".join(ends).decode(errors="replace")


if __name__ == "__main__":
    asked = msgspec.json.decode(sys.stdin.buffer.read(), type=Request)
    Path(asked.scratch, "outcome.json").write_bytes(msgspec.json.encode(_try(asked)))
