"""Stores the run that broke a rule, with its report and explanation."""

import shutil
from pathlib import Path

from msgspec.structs import replace

from harness.paxos.gate.revision import CannotRun, Revision, run_torture
from harness.paxos.gate.session import Session, Violated
from harness.paxos.meters.requests import Check, Checked, Failed
from harness.regression.result import Broken
from harness.runs.record.store import new_run_directory


def keep(violated: Violated, session: Session, code: Path, store: Path) -> Broken:
    """``code`` holds the newer revision, which replays and explains the run."""
    session.show("explaining a violation")
    outcome = violated.outcome
    what = violated.what
    if violated.request.library:
        return Broken(f"{what} (harness/paxos/meters/library.py)", outcome.rule, outcome.sentence)
    if isinstance(outcome, Failed):
        return Broken(what, outcome.rule, outcome.sentence, _keep_plan(violated.request, session.head, store))
    if outcome.directory:
        directory = str(shutil.move(outcome.directory, store / "gate"))
        run_torture(code, "report", str(Path(directory).absolute()))
    else:
        directory = _record(outcome.plan, session.scratch, code, store)
        if _base_fails_too(outcome, session.base):
            what += ", on which the base breaks this rule too"
    if directory:
        run_torture(code, "explain", str(Path(directory).absolute()), "--store", str(session.scratch / "store"))
    return Broken(what, outcome.rule, outcome.sentence, directory)


def _base_fails_too(outcome: Checked, base: Revision | None) -> bool:
    try:
        return base is not None and base.ask(Check(plan=outcome.plan)).value.rule == outcome.rule
    except CannotRun:
        return False


def _keep_plan(request: Check, head: Revision, store: Path) -> str:
    """A run that hangs or kills its process leaves only its plan."""
    answer = head.ask(replace(request, only_plan=True)).value
    if isinstance(answer, Failed):
        return ""
    directory = new_run_directory(store, "gate", request.seed)
    (directory / "plan.json").write_bytes(answer.plan)
    return str(directory)


def _record(plan: bytes, scratch: Path, code: Path, store: Path) -> str:
    file = scratch / "plan.json"
    file.write_bytes(plan)
    printed = run_torture(code, "run", "--backend", "simulator", "--plan", str(file), "--store", str(store.absolute()))
    recorded = printed.get("run_directory")
    return str(store / "gate" / Path(recorded).name) if recorded else ""
