"""Searches for a violation with all arms, gives the time to those that execute the change, and notes what has run."""

import sys
import time
from collections.abc import Collection, Iterable
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.backends.probe.abilities import why_no_virtual_time
from harness.paxos.gate import arms
from harness.paxos.gate.arms import ARMS, Arm
from harness.paxos.gate.corpus import Corpus
from harness.paxos.gate.real_checks import ask_until_certain, blame
from harness.paxos.gate.revision import Answer
from harness.paxos.gate.scenarios import CostScenario
from harness.paxos.gate.session import WAITING_RUNS_PER_JOB, Session
from harness.paxos.gate.sources import Scope
from harness.paxos.meters.requests import AnyCheck, Checked, CheckTests, Failed
from harness.regression.aim import Aim, Choice
from harness.regression.changed_lines import Line
from harness.regression.result import ArmUse, LineRuns, Reach
from harness.regression.samples import FIRST_SEED
from harness.regression.shares import Tally, shares_of
from harness.text.lists import joined
from harness.text.plurals import count

MIN_SIMULATED_RUNS = len(arms.STRATEGIES)
"""However short the budget is, each strategy is tried."""
MIN_ORDER_REQUESTS = 3
MIN_TOURS = 2
"""For a change to the library."""
MIN_TRIES_IN_VAIN = 3
VARIED = "a variation of a plan that reached a rare line"
"""In place of a source."""


@dataclass
class _Account:
    """What one arm has done."""

    arm: Arm
    aim: Aim
    tally: Tally
    corpus: Corpus
    is_open: bool
    """Whether it takes part in the search."""
    started: int = 0
    runs: int = 0
    runs_on_change: int = 0
    charged_s: float = 0.0
    undecided: list[str] = field(default_factory=list)

    @property
    def mean_s(self) -> float:
        return self.charged_s / self.tally.tries if self.tally.tries else self.arm.typical_s

    @property
    def slots(self) -> int:
        """How much of the machine one of its runs takes."""
        if self.arm is arms.TESTS:
            return WAITING_RUNS_PER_JOB - 1  # they compute more than they wait
        return 1 if self.arm.is_real_time else WAITING_RUNS_PER_JOB

    def learn(self, choice: Choice, answer: Answer) -> None:
        """Note what a request has executed, to aim the next ones."""
        is_varied = choice.source == VARIED
        self.tally.record(answer.executed)
        if not is_varied:
            self.aim.record(choice, answer.executed)
        if isinstance(answer.value, Checked):
            for plan, executed in zip(answer.value.plans, answer.value.executed or [answer.executed], strict=False):
                self.corpus.record(plan, executed, is_varied=is_varied)


class _Run(NamedTuple):
    account: _Account
    choice: Choice
    request: AnyCheck


class Search:
    def __init__(self, session: Session, scope: Scope) -> None:
        self._session = session
        self._scope = scope
        self._changed = {index for index, line in enumerate(scope.lines) if line.changed}
        self._accounts = {arm.name: self._new_account(arm) for arm in (*ARMS, *arms.TEST_ARMS)}
        self._running: dict[Future[tuple[Answer, float]], _Run] = {}
        self.finished_tests: list[CheckTests] = []
        self.passed_models: dict[str, bool] = {}
        """As in ``Checked.passed_tests``."""

    def _new_account(self, arm: Arm) -> _Account:
        scope = self._scope
        aim = Aim(arm.sources, scope.lines, self._session.seed)
        corpus = Corpus(self._changed, self._session.seed)
        # The TCP server in virtual time is slow, and the simulator checks the protocol better.
        is_open = scope.is_in_library if arm is arms.SERVER else scope.can_affect(arm.can_run)
        account = _Account(arm, aim, Tally(arm.weight, arm.can_run), corpus, is_open or arm in arms.TEST_ARMS)
        if account.is_open and (why := _why_unavailable(arm)):
            self._close(account, why)
        return account

    # -- running

    def run(self, until: float, only: Collection[Arm] = ARMS) -> None:
        """Search until that share of the budget is spent. Runs in real time may still go on. Raises Violated."""
        # The arms that wait start first, so that the others can run meanwhile.
        accounts = [self._accounts[arm.name] for arm in sorted(only, key=lambda arm: not arm.is_real_time)]
        while True:
            while self._has_room() and (account := self._next_account(accounts, until)):
                self._start_next(account)
            is_computing = any(not run.account.arm.is_real_time for run in self._running.values())
            if not is_computing and not self._next_account(accounts, until):
                return
            self._collect(timeout_s=1.0)

    def run_tests(self, batches: Iterable[CheckTests], arm: Arm = arms.TESTS) -> None:
        """A batch is taken only when there is room, so it can depend on results. Raises Violated."""
        account = self._accounts[arm.name]
        self._wait_for_room()
        for batch in batches if account.is_open else ():
            self._submit(_Run(account, Choice("", FIRST_SEED), batch))
            self._wait_for_room()

    def run_for_unentered(self) -> None:
        """Try each source with a fixed seed, while it might enter a changed function that nothing has. Raises Violated."""
        for arm in (arms.SIMULATOR, arms.ORDERS, arms.FILES, arms.TOURS, arms.PROCESSES, arms.TCP):
            account = self._accounts[arm.name]
            for seed, source in enumerate(arm.sources, FIRST_SEED):
                self._wait_for_room()
                may_enter = any(arm.can_run(line.path) for line in self.unentered)
                if account.is_open and may_enter and self._ends_in_time(account):
                    self._start(account, Choice(source, FIRST_SEED if source in arms.SCENARIOS else seed))

    def record_scenario(self, scenario: CostScenario, answer: Answer) -> None:
        """Count a scenario's first run, which the caller has made with the probes. Raises Violated."""
        account = self._accounts[arms.SIMULATOR.name]
        account.started += 1
        run = _Run(account, Choice(arms.source_of(scenario), FIRST_SEED), arms.scenario_check(scenario, FIRST_SEED))
        self._record(run, answer, answer.processor_s)

    def finish(self) -> None:
        """Wait for the runs in real time. Raises Violated."""
        while self._running:
            self._collect(timeout_s=1.0)

    def _wait_for_room(self) -> None:
        while not self._has_room():
            self._collect(timeout_s=1.0)

    def _ends_in_time(self, account: _Account) -> bool:
        return account.mean_s * WAITING_RUNS_PER_JOB / account.slots < self._session.until_late_s

    def _has_room(self) -> bool:
        return sum(run.account.slots for run in self._running.values()) < self._session.jobs * WAITING_RUNS_PER_JOB

    def _next_account(self, accounts: list[_Account], until: float) -> _Account | None:
        """The arm that is furthest behind its share, of those whose next run fits into the time."""
        accounts = [account for account in accounts if account.is_open and self._ends_in_time(account)]
        for account in accounts:
            if account.started < self._minimum(account.arm):
                return account
        left_s = self._session.left_s(until)
        candidates = [one for one in accounts if one.mean_s < left_s and not self._is_beside_the_change(one)]
        for account in candidates:
            if not account.started:
                return account
        if len(candidates) <= 1:
            return next(iter(candidates), None)
        tallies = {one.arm.name: one.tally for one in self._accounts.values() if one.is_open and one.arm in ARMS}
        shares = shares_of(tallies, self._scope.lines)

        def progress(account: _Account) -> float:
            return (account.started + 0.5) * account.mean_s / shares[account.arm.name]

        return min(candidates, key=progress, default=None)

    def _minimum(self, arm: Arm) -> int:
        """The requests that an arm gets however short the budget is."""
        if arm is arms.ORDERS:
            return MIN_ORDER_REQUESTS
        if arm is arms.SIMULATOR:
            return MIN_SIMULATED_RUNS
        if arm is arms.TOURS and self._scope.is_in_library:
            return MIN_TOURS
        return int(arm is arms.PROCESSES or self._scope.is_in_library)

    def _is_beside_the_change(self, account: _Account) -> bool:
        """Whether it has tried each of its sources and entered no changed function, while another arm has."""
        tally = account.tally
        has_tried_all = tally.tries >= max(MIN_TRIES_IN_VAIN, len(account.arm.sources))
        if not self._scope.is_confined or not has_tried_all or tally.tries_by_line:
            return False
        return any(self._accounts[arm.name].tally.tries_by_line for arm in ARMS)

    def _start_next(self, account: _Account) -> None:
        has_had_minimum = account.started >= self._minimum(account.arm)
        if has_had_minimum and (seed := account.corpus.next_variation()):
            request = arms.variations_of(account.arm, account.corpus.parents(), seed)
            self._submit(_Run(account, Choice(VARIED, seed), request))
        else:
            self._start(account, account.aim.choose())

    def _start(self, account: _Account, choice: Choice) -> None:
        self._submit(_Run(account, choice, account.arm.request(choice, str(self._session.scratch))))

    def _submit(self, run: _Run) -> None:
        run.account.started += 1
        self._running[self._session.threads.submit(self._ask, run)] = run

    def _ask(self, run: _Run) -> tuple[Answer, float]:
        """Returns the answer, and how much of the budget it took."""
        session = self._session
        began_s = time.monotonic()
        is_real_time = run.account.arm.is_real_time
        if is_real_time:
            answer = ask_until_certain(session.probed, run.request, session.notes)
        else:
            answer = session.probed.ask(run.request)
        if isinstance(answer.value, Failed) and run.request.store:
            answer = answer._replace(value=blame(answer.value, run.request, session.base))
        has_probed_tests = isinstance(run.request, CheckTests) and not run.request.tree and not self._scope.harness
        is_unit_test = has_probed_tests and run.account.arm is arms.TESTS
        if is_unit_test and answer.value.rule and self._scope.is_confined and not answer.executed:
            sentence = f"no changed function was entered, but {answer.value.sentence}"
            answer = answer._replace(value=Checked(sentence=sentence, undecided=True))
        if is_real_time:
            return answer, max(answer.processor_s, (time.monotonic() - began_s) / WAITING_RUNS_PER_JOB)
        return answer, answer.processor_s + (0.0 if isinstance(answer.value, Failed) else answer.value.tracer_s)

    def _collect(self, timeout_s: float) -> None:
        running = dict.fromkeys(run.account.arm.name for run in self._running.values())
        self._session.show(f"searching ({', '.join(running)})" if running else "searching")
        done, _ = wait(self._running, timeout_s, return_when=FIRST_COMPLETED)
        for future in done:
            self._record(self._running.pop(future), *future.result())

    def _record(self, run: _Run, answer: Answer, charged_s: float) -> None:
        account = run.account
        outcome = answer.value
        account.charged_s += charged_s
        self._session.extra_s += charged_s - answer.processor_s
        runs = 1 if isinstance(outcome, Failed) else outcome.runs
        if not runs and account.arm not in arms.TEST_ARMS:
            self._close(account, "this revision lacks that")
            return
        what = _describe(run)
        account.learn(run.choice, answer)
        if isinstance(run.request, CheckTests) and isinstance(outcome, Checked) and not outcome.is_cut_short:
            self.finished_tests.append(run.request)
        if account.arm is arms.MODELS and isinstance(outcome, Checked):
            self.passed_models |= outcome.passed_tests
        if not isinstance(outcome, Failed) and outcome.undecided:
            account.undecided.append(f"a run had no verdict ({what}): {outcome.sentence}")
            return
        account.runs += runs
        by_run = outcome.executed if isinstance(outcome, Checked) else ()
        for executed in by_run or [answer.executed] * runs:
            self._session.executed.update(executed)
            account.runs_on_change += bool(executed & self._changed)
        self._session.count_run(what, run.request, outcome)

    def _close(self, account: _Account, why: str) -> None:
        if account.is_open:
            account.is_open = False
            self._session.notes.append(f"the search left out the {account.arm.name}: {why}")

    # -- what has run

    @property
    def pending_s(self) -> float:
        """About what the runs in progress will take from each job."""
        return sum(run.account.mean_s for run in self._running.values()) / self._session.jobs

    def charged_s(self, only: Collection[Arm] = (*ARMS, *arms.TEST_ARMS)) -> float:
        return sum(self._accounts[arm.name].charged_s for arm in only)

    @property
    def unentered(self) -> list[Line]:
        """If only constants or fields have changed, one function that uses them is enough. They are found by name."""
        scope = self._scope
        executed = self._session.executed
        if scope.entries:
            return [scope.lines[index] for index in sorted(set(scope.entries) - set(executed))]
        return [] if executed else [scope.lines[index] for index in sorted(self._changed)]

    @property
    def notes(self) -> list[str]:
        notes = [one for account in self._accounts.values() if account.runs for one in _first_of(account.undecided)]
        if unused := [arm.name for arm in ARMS if not self._scope.can_affect(arm.can_run)]:
            notes.insert(0, f"not searched, because they use no changed file: {joined(unused)}")
        if beside := [arm.name for arm in ARMS if self._is_beside_the_change(self._accounts[arm.name])]:
            notes.append(f"not searched further, because their runs entered no changed function: {joined(beside)}")
        return notes

    @property
    def unknown(self) -> list[str]:
        """The arms that have had no verdict at all."""
        return [one for account in self._accounts.values() if not account.runs for one in _first_of(account.undecided)]

    @property
    def reach(self) -> Reach:
        lines = self._scope.lines
        accounts = [account for account in self._accounts.values() if account.runs]
        executed = self._session.executed
        rarest = min(sorted(self._changed & set(executed)), key=executed.__getitem__, default=None)
        return Reach(
            runs=sum(account.runs for account in accounts),
            runs_on_change=sum(account.runs_on_change for account in accounts),
            real_runs=sum(account.runs for account in accounts if account.arm.is_real_time and account.arm in ARMS),
            lines=len(self._changed),
            missed=tuple(lines[index] for index in sorted(self._changed - set(executed))),
            functions=tuple(dict.fromkeys(f"{line.function} in {line.path}" for line in lines)),
            arms=tuple(ArmUse(one.arm.name, one.runs, one.runs_on_change, round(one.charged_s, 1)) for one in accounts),
            never_ran=tuple(dict.fromkeys(f"{line.function} in {line.path}" for line in self.unentered)),
            must_run=True,
            least_run=None if rarest is None else LineRuns(lines[rarest], executed[rarest]),
        )


def _why_unavailable(arm: Arm) -> str | None:
    if arm is arms.SERVER:
        return why_no_virtual_time()
    needs_linux = arm.is_real_time or arm is arms.FILES
    return "that needs Linux" if needs_linux and sys.platform != "linux" else None


def _describe(run: _Run) -> str:
    arm = run.account.arm
    if arm is arms.SIMULATOR:
        return f"{run.choice.source}, seed {run.choice.seed}"
    return arm.name if len(arm.sources) <= 1 else f"{arm.name}, {run.choice.source}"


def _first_of(sentences: list[str]) -> list[str]:
    if len(sentences) > 1:
        return [f"{sentences[0]}; nor had {count(len(sentences) - 1, 'other')}"]
    return sentences
