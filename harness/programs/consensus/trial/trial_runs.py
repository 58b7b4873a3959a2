"""Tries a ``Consensus`` system before a search begins: to show the mistakes in its file, and to measure its pace.

Its limits count system calls and virtual time, so it measures the same pace on any machine.

Its failed runs are findings like any other (``failure_inbox.py``), with two exceptions. A run that shows a mistake in the
system file ends the command instead. And the runs of a search do not yet know how long the program needs, so a stall
counts only if it recurs with the recovery time that the search would give.
"""

import shutil
from pathlib import Path

from msgspec.structs import replace

from harness.backends.registry import entry_named
from harness.checkers.case import Case
from harness.errors import HarnessFault, UserError
from harness.programs.checks.facts import FINISHED_NOTE
from harness.programs.consensus.checkers import learned_lines, validity, votes
from harness.programs.consensus.checkers.printed_record import quoted, record_of
from harness.programs.consensus.checkers.unmatched_patterns import no_match
from harness.programs.consensus.fault_model import planned_fault_model
from harness.programs.consensus.planning import with_patience
from harness.programs.consensus.searches import STRATEGY
from harness.programs.consensus.strategy.time_scale import TimeScale
from harness.programs.consensus.system import load_hook
from harness.programs.consensus.trial.pace import LATENCIES_PER_GAP, SCRIPT_INSTANCES, Observed, measure_pace
from harness.programs.consensus.trial.start_cost import measured_start_calls
from harness.programs.consensus.trial.start_errors import start_error
from harness.programs.consensus.trial.unreached_addresses import failed_calls_hint
from harness.record.log_lines import last_lines, reading_logs_once
from harness.record.results import Results, Verdict, Violation, is_disagreement, read_results
from harness.record.rows import RecordedRun
from harness.record.safety import is_stall_rule
from harness.record.store import new_run_directory
from harness.record.unmasked_checks import has_unmasked_checks
from harness.runs.execute import execute
from harness.runs.failure_inbox import deliver_even_if_withheld, reported_by_caller
from harness.runs.trial_result import Trial
from harness.systems.loading.from_plan import named_system, system_of
from harness.text.plurals import count
from harness.text.times import instant
from nemesis.faults import Fault
from nemesis.plan import SECOND, Pace, Plan

DURATION_NS = SECOND
SCRIPT_NS = 3 * SECOND
"""The first try of a program that makes its own values, in virtual time."""
LONGEST_SCRIPT_NS = 600 * SECOND
LONGEST_LIFETIME_NS = 10 * SECOND
LONGEST_PAUSE_NS = 10 * SECOND
RATE = 2.0
GROWTH = 6
"""A run that was too short is followed by one that is this much longer."""
OVERLOAD_VALUES = 4
FIRST_VALUE_BUDGETS = 3
"""The wait for the first value may cost as much as this many measurements, because there is no search without it."""
CLIENT_LOG = "clients-0.log"
_SAFETY_CHECKS = (learned_lines.NAME, validity.NAME, votes.NAME)
_LOAD_ADVICE = {
    "": "No value was submitted. Unless the program makes its own, define submit(), submit_line() or submit_command().",
    "submit": "submit() must send the value itself. To return a line for the standard input, define submit_line().",
    "submit_line": "Check that the program accepts the line that submit_line() returns, and that the value is in it.",
}


@reading_logs_once()
def try_out(plan: Plan, backend: str, store: Path) -> Trial:
    """Raises UserError if the checks would have nothing to look at."""
    trial = _Trial(plan, backend, store)
    try:
        result = trial.in_virtual_time() if entry_named(backend).deterministic else trial.in_real_time()
        trial.must_have_verdicts()
    finally:
        trial.remove_runs()
    return result


class _Trial:
    def __init__(self, plan: Plan, backend: str, store: Path) -> None:
        self._plan = plan
        self._system = system_of(plan)
        self._backend = backend
        self._store = store
        self._results: dict[Path, Results] = {}
        self._stalled: list[Observed] = []
        self._in_doubt: list[Observed] = []
        """The runs that seemed to show a mistake in the system file."""
        self._is_checkable = False
        """Whether a run has shown that the system file fits the program."""

    def in_real_time(self) -> Trial:
        makes_values = not load_hook(self._system)
        calm = self._run(self._calm_plan(LONGEST_LIFETIME_NS if makes_values else DURATION_NS))
        self._must_be_checkable(calm)
        self._deliver(calm)
        if not makes_values or not calm.has_ended:
            return Trial()
        return Trial(lifetime_ns=calm.case.notes(FINISHED_NOTE)[-1].time_ns - calm.case.started_ns)

    def in_virtual_time(self) -> Trial:
        is_search = self._plan.strategy == STRATEGY
        makes_values = not load_hook(self._system)
        plan = self._calm_plan(SCRIPT_NS if makes_values and is_search else DURATION_NS)
        # One seed serves for all, so that a seed gives the same plan alone as in a campaign.
        calm = self._run(replace(plan, seed=0, virtual=replace(plan.virtual, limits_bursts=True)))
        if is_search:
            calm = self._wait_for_first_value(calm)
        self._must_be_checkable(calm)
        if not is_search:
            self._deliver(calm)
            return Trial()
        calm = self._wait_for_script(calm) if makes_values else self._without_overload(calm)
        pace = measure_pace(calm, planned_fault_model(self._plan), self._system.max_rate, self._measure)
        environment = self._results[calm.case.run.directory].environment
        pace = replace(pace, start_calls=measured_start_calls(environment, plan.cluster.nodes))
        self._confirm_stalls(pace)
        return Trial(options={"pace": pace})

    def _confirm_stalls(self, pace: Pace) -> None:
        """Repeat each stalled run if it has had less time than the search gives, or more load than the program takes."""
        highest_rate = SECOND / max(1, LATENCIES_PER_GAP * pace.latency_ns)
        for stalled in list(self._stalled):
            plan = stalled.case.plan
            load = replace(plan.workload, rate=min(plan.workload.rate, highest_rate))
            patient = replace(with_patience(plan, TimeScale(pace)), workload=load)
            self._deliver(stalled if patient == plan else self._run(patient))

    def _deliver_unless_stalled(self, observed: Observed) -> None:
        violations = self._results[observed.case.run.directory].violations
        if violations and all(is_stall_rule(violation.rule) for violation in violations):
            self._stalled.append(observed)
        else:
            self._deliver(observed)

    def _deliver(self, observed: Observed) -> None:
        directory = observed.case.run.directory
        deliver_even_if_withheld(directory, self._results[directory])

    def _calm_plan(self, duration_ns: int) -> Plan:
        plan = self._plan
        load = replace(plan.workload, clients=1, together=1, rate=min(plan.workload.rate, RATE), warms_up=False)
        calm = replace(plan, faults=(), storm=None, final_power_cut=False, strategy="")
        return replace(calm, duration_ns=duration_ns, workload=load)

    def _wait_for_first_value(self, calm: Observed) -> Observed:
        """A slow program may need longer than the usual recovery time for its first election."""
        plan = calm.case.plan
        settle_ns = GROWTH * plan.settle_ns
        if calm.record.values.compared or calm.has_ended or self._is_broken(calm):
            return calm
        if not calm.can_afford(settle_ns // FIRST_VALUE_BUDGETS) or calm.has_crashed:
            return calm
        if _has_broken_hook(calm) or _acknowledged_changes(calm.case):  # waiting would mend neither hook nor pattern
            return calm
        slower = replace(plan, settle_ns=settle_ns, workload=replace(plan.workload, rate=plan.workload.rate / GROWTH))
        return self._measure(slower) or calm

    def _without_overload(self, calm: Observed) -> Observed:
        """If many values came while the fastest was decided, its latency may be that of duelling proposers."""
        plan = calm.case.plan
        values_in_flight = plan.workload.rate * calm.latency_ns / SECOND
        if values_in_flight < OVERLOAD_VALUES or not calm.can_afford(2 * calm.latency_ns):
            return calm
        load = replace(plan.workload, rate=SECOND / (2 * calm.latency_ns))
        lighter = self._measure(replace(plan, duration_ns=calm.latency_ns, workload=load))
        return lighter if lighter and 0 < lighter.latency_ns < calm.latency_ns else calm

    def _wait_for_script(self, calm: Observed) -> Observed:
        """A program that makes its own values gets more time while it goes on deciding."""
        while 0 < len(calm.decided_ns) < SCRIPT_INSTANCES and not calm.has_ended:
            duration_ns = GROWTH * calm.length_ns
            is_first = calm.case.plan.duration_ns == SCRIPT_NS
            goes_on = is_first or calm.decided_ns[-1] > calm.length_ns / GROWTH
            if calm.record.declared.single_decree or not goes_on or duration_ns > LONGEST_SCRIPT_NS:
                break
            longer = replace(calm.case.plan, duration_ns=duration_ns)
            if not calm.can_afford(duration_ns) or (observed := self._measure(longer)) is None:
                break
            if observed.length_ns <= calm.length_ns:  # a violation or a limit ends each run at the same point
                break
            calm = observed
        return calm

    def _measure(self, plan: Plan) -> Observed | None:
        violations = [violation for results in self._results.values() for violation in results.violations]
        if any(map(is_disagreement, violations)):
            return None
        observed = self._run(plan)
        return None if self._is_broken(observed) else observed

    def _is_broken(self, observed: Observed) -> bool:
        verdict = self._results[observed.case.run.directory].verdict
        return verdict is Verdict.ERROR or bool(observed.case.notes("aborted"))

    def _run(self, plan: Plan) -> Observed:
        directory = new_run_directory(self._store, plan.name, plan.seed)
        try:
            with reported_by_caller():
                results = execute(plan, self._store, backend=self._backend, directory=directory, report=False).results
        except KeyboardInterrupt:
            _remove_unless_failed(directory)  # the store's index would list it as one of the user's runs
            raise
        self._results[directory] = results
        case = Case(RecordedRun(directory), plan)
        crashed_ns = min((crash.time_ns - case.started_ns for crash in _crashes(results)), default=None)
        observed = Observed(case, results.environment.get("calls", 0), crashed_ns)
        if self._is_checkable or not _mistake(observed.case, results):
            self._deliver_unless_stalled(observed)
        else:
            self._in_doubt.append(observed)
        if results.interrupted:
            raise KeyboardInterrupt
        return observed

    def _must_be_checkable(self, calm: Observed) -> None:
        directory = calm.case.run.directory
        if mistake := _mistake(calm.case, self._results[directory]):
            name = named_system(self._plan).name
            if not calm.record.values.compared:
                hints = _early_exit_hint(calm) + self._client_hint(calm) + failed_calls_hint(directory)
                mistake += hints or self._silence_hint(calm)
            del self._results[directory]  # it is kept
            output = directory / "logs"
            raise UserError(f"{name}: in a run without faults, {mistake}\n  The agents' output is in {output}")
        self._is_checkable = True
        for earlier in self._in_doubt:
            self._deliver_unless_stalled(earlier)
        self._must_print_promises(calm)

    def _must_print_promises(self, calm: Observed) -> None:
        """A first ballot may do without promises. So each node is paused in turn, to make another one lead."""
        directory = calm.case.run.directory
        if not self._system.promised or calm.record.steps("promised") or self._results[directory].violations:
            return
        plan = calm.case.plan
        if "pause" in planned_fault_model(plan).kinds:
            pause_ns = min(plan.settle_ns, LONGEST_PAUSE_NS)
            nodes = enumerate(calm.record.declared.roles)
            pauses = [
                Fault("pause", f"agent:{node}", SECOND + at * pause_ns, duration_ns=pause_ns) for at, node in nodes
            ]
            paused = self._run(replace(plan, faults=tuple(pauses), duration_ns=SECOND + len(pauses) * pause_ns))
            if paused.record.steps("promised") or self._results[paused.case.run.directory].violations:
                return
        del self._results[directory]  # it is kept
        raise UserError(
            f"{named_system(self._plan).name}: {no_match(calm.record, 'promised')}. Correct the pattern, or "
            f"remove it if the acceptors make no promises\n  The agents' output is in {directory / 'logs'}"
        )

    def _silence_hint(self, calm: Observed) -> str:
        """The likely causes if nothing was learned, although nothing crashed."""
        has_crashed = calm.has_crashed or start_error(calm.case.logs)
        if calm.record.decisions or has_crashed or self._is_broken(calm):
            return ""
        if changes := _acknowledged_changes(calm.case):
            return f"\n  {count(changes, 'write')} succeeded, so the program runs. It must print each value that it learns."
        if _has_broken_hook(calm):
            return ""
        patience = f"If your program needs over {calm.length_ns // SECOND} s for its first value, raise recovery_s."
        lines = [_LOAD_ADVICE.get(load_hook(self._system)), patience]
        return "".join(f"\n  {line}" for line in lines if line)

    def _client_hint(self, calm: Observed) -> str:
        if load_hook(self._system) != "submit_command" or not any(request.error for request in calm.record.requests):
            return ""
        hint = "\n  The program of submit_command() must keep reading its input. It does not get environment()."
        if printed := last_lines(calm.case.run.directory / "logs" / CLIENT_LOG, 1):
            hint += f" Its last line in {CLIENT_LOG} is {quoted(printed[0])}."
        return hint

    def must_have_verdicts(self) -> None:
        """A failure of the harness may hide a bug that only the trial reaches, so no search may pass after it."""
        if any(results.violations for results in self._results.values()):
            return
        for directory, results in self._results.items():
            if results.verdict is Verdict.ERROR:
                del self._results[directory]  # it is kept
                raise HarnessFault(
                    f"a run of the trial has no verdict. {results.sentence}\n  Its record is in {directory}"
                )

    def remove_runs(self) -> None:
        for directory in self._results:
            shutil.rmtree(directory, ignore_errors=True)


def _remove_unless_failed(run: Path) -> None:
    if not (run / "results.json").is_file() or not read_results(run).violations:
        shutil.rmtree(run, ignore_errors=True)


def _crashes(results: Results) -> list[Violation]:
    return [violation for violation in results.violations if violation.rule.startswith("crash/")]


def _acknowledged_changes(case: Case) -> int:
    """Only a client gets acknowledgements."""
    if not record_of(case).declared.has_clients:
        return 0
    return sum(call.type == "ok" and not case.is_read(call) for call in case.calls)


def _has_broken_hook(calm: Observed) -> bool:
    """Whether every submission has raised the same error. A refusal only means "wait"."""
    requests = calm.record.requests
    has_one_error = len({request.error for request in requests}) == 1 and bool(requests[0].error)
    return has_one_error and not requests[0].is_refused


def _early_exit_hint(calm: Observed) -> str:
    if not calm.has_ended or calm.record.decisions:
        return ""
    exit_ns = calm.case.notes(FINISHED_NOTE)[-1].time_ns - calm.case.started_ns
    return (
        f"\n  The program had exited with code 0 by {instant(max(0, exit_ns))}. If that is too early, let it wait for its "
        "agents: daemon threads and goroutines end with main()."
    )


def _mistake(case: Case, results: Results) -> str:
    """Why the run gives the checks nothing to look at, or "". A crash comes first, because it may explain the rest."""
    record = record_of(case)
    if results.verdict is Verdict.ERROR or any(map(is_disagreement, results.violations)):
        return ""
    if any(check.violations for check in results.checks if check.name == votes.NAME):  # the search begins with it
        return ""
    if case.notes("aborted"):
        return str(case.notes("aborted")[0].evidence["why"])
    if crashes := _crashes(results):
        return _crash_before_evidence(case, results, crashes[0])
    if not record.decisions and (error := start_error(case.logs)):
        return f"no line matched `learned`, and {error}"
    return _unfit_pattern(case, results)


def _crash_before_evidence(case: Case, results: Results, crash: Violation) -> str:
    """A later crash is a finding."""
    sentence = crash.sentence.removeprefix(f"{crash.anomaly}: ")
    if not record_of(case).values.compared:
        return f"{sentence}\n  If it lacks a file, give the full path: each agent starts in an empty directory."
    if _unfit_pattern(case, results):
        return f"{sentence}\n  No submitted value could be checked. Fix that crash first."
    return ""


def _unfit_pattern(case: Case, results: Results) -> str:
    record = record_of(case)
    for check in results.checks:
        is_on_patterns = check.name in _SAFETY_CHECKS
        has_no_input = check.coverage is not None and not check.coverage.checked
        if is_on_patterns and check.verdict is Verdict.INCONCLUSIVE and not has_no_input:
            return check.summary
    if has_unmasked_checks(case.run.directory):  # the stored lines are not what the learners printed
        return ""
    if record.requests and all(request.learned_ns is None for request in record.requests):
        return (
            f"no submitted value was learned as it is: the first was {quoted(record.requests[0].value)}, and the "
            f"learners printed {quoted(record.decisions[0].value)}. If they wrap or batch values, set `items` to a "
            'pattern for each, such as r"\\b\\d{7}\\b"'
        )
    return ""
