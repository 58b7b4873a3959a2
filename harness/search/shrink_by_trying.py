"""Shrinking where no run repeats another: programs that are not ours, in real time.

Rules
* A smaller plan counts as soon as one run of it breaks a rule of the same kind as the first one did. A caller that
  knows its bug says which violations count (``wanted``): a program with two bugs is else shrunk to the easier one.
* It is given up after ``TRIES`` runs that do not. So a plan that shows the bug in at least half of its runs is given up by
  mistake with a chance of ``0.5 ** TRIES``, 3 %.
* What is left is run as many times more, and the share of runs that show the bug is told.

The order saves runs: first no fault at all (the load and the last power cut alone), then the last faults before the violation,
then halves. Faults that are left move towards the beginning, so that each run is short.
"""

from __future__ import annotations

import shutil
import tempfile
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

import msgspec

from harness.errors import HarnessFault
from harness.record.results import Results, Verdict, Violation, read_results
from harness.runs.judgement import judge_run
from harness.runs.run import run_real
from nemesis.describe import describe
from nemesis.faults import Fault
from nemesis.plan import SECOND, Plan

replace = msgspec.structs.replace
TRIES = 5
FEW = 3
WARM_UP_NS = SECOND
"""Of load before the first fault."""
AFTERWARDS_NS = SECOND
GAP_NS = 2 * SECOND
"""Longest pause between faults that did not overlap."""
DATA, NO_RECOVERY = "lost or wrong data", "no recovery"
KINDS = {"durability": (DATA,), "linearizability": (DATA,), "recovery": (NO_RECOVERY,)}
"""Checker -> what its violations have in common: the same bug shows as this rule or that."""
NO_DATA = ("recovery/node-lost", "recovery/node-ended")
"""A node cannot use what a power cut has left of its disk, so nobody can ask for the data. It is a matter of chance whether a
missing sync shows as this or as lost writes."""
Wanted = Callable[[Results, Path], Sequence[Violation]]
"""The violations that count, given the results and the directory of a run."""


class Shrunk(msgspec.Struct, frozen=True):
    """The smallest plan found. ``kind`` empty: the plan breaks no rule."""

    plan: Plan
    kind: str
    rule: str
    sentence: str
    faults_before: int
    runs: int
    shown: int
    """Of ``share_runs`` runs of the plan, those that showed the bug."""
    share_runs: int
    wall_s: float
    minimal: bool
    """No fault can be left out any more, with the stated chance of being wrong."""
    sentences: tuple[str, ...]


class _BudgetSpent(Exception):
    pass


class TryingShrinker:
    """One shrink. ``budget``: most runs. The last run that showed the bug is kept in ``keep``. ``tries``: runs after which a
    smaller plan is given up."""

    def __init__(
        self,
        plan: Plan,
        budget: int,
        keep: Path,
        progress: Callable[[str], None] | None = None,
        *,
        tries: int = TRIES,
        wanted: Wanted | None = None,
    ) -> None:
        self.plan = plan
        self.budget = budget
        self.keep = keep
        self.progress = progress or (lambda text: None)
        self.tries = tries
        self.wanted = wanted or self._of_the_same_kind
        self.runs = 0
        self.kinds: frozenset[str] = frozenset()
        """Of the violations of the first run that had any."""
        self.last: Results | None = None
        self.violations: Sequence[Violation] = ()
        """Those of ``last`` that count."""

    def shrink(self, recorded: Path | None) -> Shrunk:
        """``recorded``: a judged run of the plan that broke a rule, if there is one; else it is run first."""
        began_s = time.monotonic()
        before = len(self.plan.faults)
        known = recorded is not None and self._take(read_results(recorded), recorded)
        if not known and not self._shows(self.plan):
            return Shrunk(
                self.plan, "", "", "", before, self.runs, 0, self.tries, time.monotonic() - began_s, False, ()
            )
        minimal = True
        try:
            self._leap()
            self._leave_out()
            self._spare_last_cut()
        except _BudgetSpent:
            minimal = False
        shown = 0
        for number in range(self.tries):
            self.progress(f"how often does it show? run {number + 1} of {self.tries}")
            shown += self._run(self.plan)
        violation = self.violations[0]
        sentences = tuple(describe(fault, index, ()) for index, fault in enumerate(self.plan.faults))
        wall_s = time.monotonic() - began_s
        return Shrunk(
            plan=self.plan,
            kind=", ".join(sorted(self.kinds)),
            rule=violation.rule,
            sentence=violation.sentence,
            faults_before=before,
            runs=self.runs,
            shown=shown,
            share_runs=self.tries,
            wall_s=wall_s,
            minimal=minimal,
            sentences=sentences,
        )

    def _leap(self) -> None:
        """No fault, or the last one, two, three that began before the violation; else all of those."""
        faults = self._before_violation()
        for count in range(min(FEW, len(faults)) + 1):
            if self._works(faults[len(faults) - count :]):
                return
        if len(faults) > FEW:
            self._works(faults)

    def _before_violation(self) -> tuple[Fault, ...]:
        """The faults in the order in which they began, without those that came after the first violation."""
        assert self.last is not None
        times = [one.time_ns for one in self.violations if one.time_ns]
        end_ns = max(times, default=0) or self.last.duration_ns
        begun = [fault for fault in self.last.faults if fault.begin_ns is not None and fault.begin_ns <= end_ns]
        begun.sort(key=lambda fault: fault.begin_ns or 0)
        planned = self.plan.faults
        return tuple(
            replace(
                planned[one.index],
                trigger=None,
                after_ns=0,
                at_ns=one.begin_ns,
                target=_who(planned[one.index], one.targets),
            )
            for one in begun
            if one.index < len(planned)
        )

    def _leave_out(self) -> None:
        """Ever smaller pieces, until no single fault can be left out."""
        pieces = 2
        while self.plan.faults:
            faults = self.plan.faults
            size = max(1, len(faults) // pieces)
            parts = [faults[at : at + size] for at in range(0, len(faults), size)]
            if any(self._works([fault for other in parts if other is not part for fault in other]) for part in parts):
                pieces = max(2, pieces - 1)
            elif size == 1:
                return
            else:
                pieces = min(len(faults), 2 * pieces)

    def _spare_last_cut(self) -> None:
        """Without the power cut of all nodes at the end, if the bug shows all the same."""
        spared = replace(self.plan, final_power_cut=False)
        if self.plan.final_power_cut and self._shows(spared):
            self.plan = spared

    def _works(self, faults: Sequence[Fault]) -> bool:
        if len(faults) >= len(self.plan.faults):
            return False
        candidate = earlier(replace(self.plan, faults=tuple(faults)))
        if not self._shows(candidate):
            return False
        self.plan = candidate
        self.progress(f"{self.runs} runs: {len(faults)} faults are enough")
        return True

    def _shows(self, plan: Plan) -> bool:
        """Whether one of ``tries`` runs breaks a rule of the kind."""
        for _ in range(self.tries):
            if self.runs >= self.budget:
                raise _BudgetSpent
            if self._run(plan):
                return True
        return False

    def _run(self, plan: Plan) -> bool:
        """Whether one run shows the bug."""
        self.runs += 1
        with tempfile.TemporaryDirectory(prefix="torture-shrink-") as store:
            outcome = run_real(plan, Path(store))
            if outcome.interrupted:
                raise KeyboardInterrupt
            results = judge_run(outcome.directory, errors=outcome.errors)
            if results.verdict is Verdict.ERROR:
                raise HarnessFault(results.sentence)
            if not self._take(results, outcome.directory):
                return False
            shutil.rmtree(self.keep, ignore_errors=True)
            shutil.copytree(outcome.directory, self.keep)
        return True

    def _take(self, results: Results, directory: Path) -> bool:
        """Whether this run shows the bug; it is remembered if so."""
        violations = self.wanted(results, directory)
        if violations:
            self.kinds = self.kinds or kinds_of(results)
            self.last, self.violations = results, violations
        return bool(violations)

    def _of_the_same_kind(self, results: Results, directory: Path) -> list[Violation]:
        if self.kinds and self.kinds.isdisjoint(kinds_of(results)):
            return []
        return [one for check in results.checks for one in check.violations]


def kinds_of(results: Results) -> frozenset[str]:
    """What the violations of a run have in common with others of the same bug; empty: there are none."""
    found: set[str] = set()
    for check in results.checks:
        for violation in check.violations:
            found.update(KINDS.get(check.name, (check.name,)))
            if violation.rule in NO_DATA:
                found.add(DATA)
    return frozenset(found)


def _who(fault: Fault, targets: Iterable[str]) -> str:
    """Whom a triggered fault hit, by name: without its trigger nobody else would know."""
    return f"agent:{','.join(targets)}" if fault.target == "it" else fault.target


def earlier(plan: Plan) -> Plan:
    """The plan with its faults at the beginning and no long pauses between them; it ends soon after the last one. Faults that
    overlapped still do. One with triggers stays as it is."""
    if any(fault.trigger is not None for fault in plan.faults):
        return plan
    faults, shift_ns, busy_until_ns = [], 0, 0
    for place, fault in enumerate(sorted(plan.faults, key=lambda one: one.at_ns or 0)):
        at_ns = fault.at_ns or 0
        gap_ns = at_ns - shift_ns - busy_until_ns
        longest_ns = WARM_UP_NS if place == 0 else GAP_NS
        shift_ns += max(0, gap_ns - longest_ns)
        at_ns -= shift_ns
        busy_until_ns = max(busy_until_ns, at_ns + max(0, fault.duration_ns))
        faults.append(replace(fault, at_ns=at_ns))
    return replace(
        plan, faults=tuple(faults), duration_ns=min(plan.duration_ns, busy_until_ns + AFTERWARDS_NS + WARM_UP_NS)
    )
