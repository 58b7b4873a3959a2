"""Records a simulated run, and checks it from its run directory like any other."""

from collections.abc import Callable, Iterable
from pathlib import Path

import msgspec

from harness.checkers.case import SEEN, Case
from harness.checkers.coverage import derive_verdict
from harness.checkers.outages import service_return
from harness.host.temporary import TemporaryDirectory
from harness.paxos.backends.simulated.simulation import SimulatedRun, simulate
from harness.paxos.checkers.registry import CHECKERS
from harness.programs.checks import user_checkers
from harness.record.results import CheckResult, Results, Violation
from harness.record.rows import UNPLANNED, FaultEvent, RecordedRun
from harness.record.store import add_faults, environment, write_environment, write_plan, write_rows
from harness.runs.checking import check_run
from harness.runs.garbage import collecting_garbage
from nemesis.plan import Plan
lazy from harness.paxos.backends.lockstep.simulation import run_in_lockstep


def write_simulated_run(plan: Plan, directory: Path) -> Results:
    """Run ``plan``, record it in the existing ``directory``, and check it.

    The simulator's ``rule`` and ``digest`` go into env.json for replays, and violations that the checkers cannot find
    in the recorded rows are added as notes.
    """
    return _write(plan, simulate, directory, backend="simulator")


def write_lockstep_run(plan: Plan, directory: Path) -> Results:
    """Like ``write_simulated_run``, but on real processes under the simulator's control."""
    return _write(plan, run_in_lockstep, directory, backend="lockstep")


def own_checks(plan: Plan, run: SimulatedRun) -> list[CheckResult]:
    """The results of the plan's ``checkers``. They read a run directory, so the run must have a recording."""
    if not plan.checkers:
        return []
    with TemporaryDirectory() as directory:
        _write_record(plan, run, directory)
        return _own_checks_in(directory, plan)


def _own_checks_in(directory: Path, plan: Plan) -> list[CheckResult]:
    case = Case(RecordedRun(directory), plan)
    taken = [name for name, _, _ in CHECKERS]
    return [derive_verdict(check) for check in user_checkers.check_planned(case, taken)]


def violations_of(run: SimulatedRun, checks: Iterable[CheckResult]) -> list[Violation]:
    """Those that the simulator has seen come first."""
    return [*run.violations, *(violation for check in checks for violation in check.violations)]


def _write_record(plan: Plan, run: SimulatedRun, directory: Path) -> None:
    assert run.recording is not None
    write_plan(directory, plan)
    clients = sorted(run.recording.clients.items())
    evidence: dict[str, object] = {"clients": clients}
    if run.service_return:
        evidence[service_return.KEY] = run.service_return
    summary = FaultEvent(run.duration_ns, "note", UNPLANNED, "simulated", (), evidence)
    faults = [*run.recording.faults, *run.unstarted, summary]
    write_rows(directory, run.recording.history, faults, run.recording.events)


@collecting_garbage()
def _record(plan: Plan, run_plan: Callable[..., SimulatedRun], directory: Path, backend: str) -> list[Violation]:
    """Returns the violations that the simulator has seen."""
    run = run_plan(plan, record=True, record_in=directory)
    _write_record(plan, run, directory)
    facts = {"backend": backend, "digest": run.digest, "rule": "", "sentence": ""}
    if violations := violations_of(run, _own_checks_in(directory, plan) if plan.checkers else ()):
        first = violations[0]
        facts |= {"rule": first.rule, "sentence": first.sentence}
    write_environment(directory, environment() | facts)
    return run.violations


def _write(plan: Plan, run_plan: Callable[..., SimulatedRun], directory: Path, backend: str) -> Results:
    seen = _record(plan, run_plan, directory, backend)
    results = check_run(directory)
    shown = {violation.rule for check in results.checks for violation in check.violations}
    hidden = [violation for violation in seen if violation.rule not in shown]
    if not hidden:
        return results
    notes = [FaultEvent(one.time_ns, "note", UNPLANNED, SEEN, one.agents, msgspec.to_builtins(one)) for one in hidden]
    add_faults(directory, notes)
    return check_run(directory)
