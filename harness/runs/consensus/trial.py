"""Runs a ``Consensus`` system briefly without faults, to show the mistakes in its file before a search begins."""

import shutil
from pathlib import Path

from msgspec.structs import replace

from harness.backends.registry import BACKENDS
from harness.checkers.blackbox.facts import note
from harness.checkers.case import Case
from harness.checkers.consensus import agreement, validity, votes
from harness.checkers.consensus.lives import ALIVE_NOTE, FINISHED_NOTE
from harness.checkers.consensus.record import quoted, record_of
from harness.errors import UserError
from harness.record.results import Results, Verdict
from harness.record.rows import RecordedRun
from harness.record.store import new_run_directory
from harness.runs.consensus.failed_calls import failed_calls_hint
from harness.runs.execute import execute
from harness.systems.consensus import load_hook
from harness.systems.resolve import named_system, system_of
from nemesis.plan import SECOND, Plan

DURATION_NS = SECOND
LONGEST_LIFETIME_NS = 10 * SECOND
RATE = 4.0


def try_without_faults(plan: Plan, backend: str, store: Path) -> int | None:
    """Raises UserError if the checks would have nothing to look at. A violation is left for the search to report."""
    load = replace(plan.workload, clients=1, rate=min(plan.workload.rate, RATE), warms_up=False)
    measures_lifetime = not BACKENDS[backend].deterministic and not load_hook(system_of(plan))
    duration_ns = LONGEST_LIFETIME_NS if measures_lifetime else DURATION_NS
    calm = replace(plan, faults=(), strategy="", duration_ns=duration_ns, workload=load)
    directory = new_run_directory(store, plan.name, plan.seed)
    results = execute(calm, store, backend=backend, directory=directory, report=False).results
    if results.interrupted:
        raise KeyboardInterrupt
    case = Case(RecordedRun(directory), calm)
    if mistake := _mistake(case, results):
        name = named_system(plan).name
        if not record_of(case).values.compared:
            mistake += failed_calls_hint(directory)
        raise UserError(f"{name}: in a run without faults, {mistake}\n  The agents' output is in {directory / 'logs'}")
    shutil.rmtree(directory)
    if not measures_lifetime or note(case, ALIVE_NOTE) or not case.notes(FINISHED_NOTE):
        return None
    return case.notes(FINISHED_NOTE)[-1].time_ns - case.started_ns


def _mistake(case: Case, results: Results) -> str:
    record = record_of(case)
    if results.verdict is Verdict.ERROR or record.values.conflicts:
        return ""
    if case.notes("aborted"):
        return str(case.notes("aborted")[0].evidence["why"])
    crashes = [violation for violation in results.violations if violation.rule.startswith("crash/")]
    if crashes and not record.values.compared:
        crash = crashes[0].sentence.removeprefix(f"{crashes[0].anomaly}: ")
        return f"{crash}\n  Each agent starts in an empty directory, so its files need their full paths."
    for check in results.checks:
        is_on_patterns = check.name in (agreement.NAME, validity.NAME, votes.NAME)
        if is_on_patterns and check.verdict is Verdict.INCONCLUSIVE and not check.not_tested:
            return check.summary
    if record.requests and all(request.learned_ns is None for request in record.requests):
        return (
            f"no submitted value was learned as it is: the first was {quoted(record.requests[0].value)}, and the "
            f"learners printed {quoted(record.decisions[0].value)}. If they wrap or batch values, set `items` to a "
            'pattern for each, such as r"\\b\\d{7}\\b"'
        )
    return ""
