"""Stores the run that broke a rule, with its report and explanation."""

import shlex
import shutil
from pathlib import Path

from msgspec.structs import replace

from harness.paxos.gate.revision import CannotRun, Revision, run_torture
from harness.paxos.gate.session import Session, Violated
from harness.paxos.meters.requests import (
    Check,
    Checked,
    CheckFiles,
    CheckLibrary,
    CheckServer,
    CheckTests,
    CheckTour,
    Failed,
    FindBug,
    FindMistake,
)
from harness.record.store import new_run_directory
from harness.regression.result import Broken

LIMIT_S = 600


def keep(violated: Violated, session: Session, code: Path, store: Path) -> Broken:
    """``code`` holds the newer revision, which replays and explains the run."""
    session.show("explaining a violation")
    outcome = violated.outcome
    what = violated.what
    request = violated.request
    if isinstance(request, CheckTests) and isinstance(outcome, Checked) and outcome.failed_test:
        assignments = [f"{name}={value}" for name, value in request.variables]
        command = " ".join([*assignments, ".venv/bin/pytest", shlex.quote(outcome.failed_test)])
        return Broken(what, outcome.rule, outcome.sentence, example=outcome.example, command=command)
    if isinstance(request, CheckTests | FindBug | FindMistake):
        return Broken(what, outcome.rule, outcome.sentence)
    if isinstance(request, CheckLibrary | CheckTour | CheckFiles):
        return Broken(f"{what}, seed {request.seed}", outcome.rule, outcome.sentence)
    if isinstance(outcome, Failed):
        directory = _keep_plan(request, session.head, store) if isinstance(request, Check) else ""
        return Broken(what, outcome.rule, outcome.sentence, directory)
    if isinstance(request, CheckServer):
        directory = _repeat_without_probes(Path(outcome.directory), session.scratch, code, store)
        if not directory:
            what += ", in a run that passes without the gate's probes"
            directory = _move(outcome.directory, code, store)
    elif outcome.directory:
        directory = _move(outcome.directory, code, store)
    else:
        directory = _record(outcome.plan, session.scratch, code, store)
        if _base_fails_too(outcome, session.base):
            what += ", on which the base breaks this rule too"
    if directory:
        run_torture(code, "explain", str(Path(directory).absolute()), "--store", str(session.scratch / "store"))
    return Broken(what, outcome.rule, outcome.sentence, directory)


def _move(run: str, code: Path, store: Path) -> str:
    kept = new_run_directory(store, "gate", 0)
    kept.rmdir()
    shutil.move(run, kept)
    run_torture(code, "report", str(kept.absolute()))
    return str(kept)


def _repeat_without_probes(run: Path, scratch: Path, code: Path, store: Path) -> str:
    """Probes make system calls, so only this run replays exactly. Returns its directory if it fails too."""
    options = ("--backend", "virtual", "--plan", str(run / "plan.json"), "--store", str(scratch / "server"))
    printed = run_torture(code, "run", *options, timeout_s=LIMIT_S)
    return _move(printed["run_directory"], code, store) if printed.get("verdict") == "FAIL" else ""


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
