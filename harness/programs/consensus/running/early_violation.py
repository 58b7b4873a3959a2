"""Checks the record while a run of a search goes on, so that no time goes into a run whose verdict is known.

The first violation ends the faults. Once it is certain, it also ends the wait for recovery, and there are no final reads.
The verdict still comes from the whole record.

Each look reads the record so far, so the next one comes when the run has grown by a factor. Its growth is measured in
calls and in virtual time. Both are the same in every replay, and so is the end.
"""

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from harness.backends.contract import Lull
from harness.backends.registry import IN_PROCESS
from harness.checkers.case import Case
from harness.programs.checks.crashes import SAME_CRASH_NS
from harness.programs.consensus.checkers import so_far
from harness.programs.consensus.checkers.printed_record import record_of
from harness.programs.consensus.checkers.registry import ABANDONED_NOTE
from harness.record.results import Violation
from harness.runs import early_end
from harness.runs.run import Abandoned, Run
from nemesis.plan import SECOND

FIRST_CALLS = 2500
SHORTEST_PAUSE_NS = 2 * SECOND
RARITY_IN_PROCESS = 2
"""There, a look costs a larger share of a run, and most runs pass."""


@dataclass
class _Look:
    violations: Callable[[Case], Iterable[Violation]]
    growth: float
    due_ns: float
    due_calls: float = FIRST_CALLS


class EarlyViolation:
    def __init__(self, run: Run, load_calls: Callable[[], int]) -> None:
        self._run = run
        self._load_calls = load_calls
        rarity = RARITY_IN_PROCESS if run.backend_name == IN_PROCESS else 1
        self._for_crashes = _Look(so_far.crashes, growth=1.5 * rarity, due_ns=SHORTEST_PAUSE_NS)
        self._for_others = _Look(so_far.other_violations, growth=2 * rarity, due_ns=math.inf)
        self._healed_ns: int | None = None
        self._has_noted = False

    def ends_faults(self) -> bool:
        return self._run.ends_early and any(self._look(look) for look in self._due_looks())

    def next_look(self) -> Lull:
        """During the faults. The calls are those of the load."""
        if not self._run.ends_early:
            return Lull()
        looks = (self._for_crashes, self._for_others)
        return Lull(min(look.due_ns for look in looks), min(look.due_calls for look in looks))

    def faults_have_ended(self) -> None:
        """A healthy run is over before its next look at anything but crashes."""
        self._healed_ns = now_ns = self._run.backend.now_ns()
        self._for_crashes.due_ns = now_ns
        self._for_others.due_ns = now_ns if self._has_noted else now_ns + SHORTEST_PAUSE_NS

    def ends_run(self, *, is_likely: bool = False) -> bool:
        """Abandons the run if its verdict is known. With ``is_likely``, it looks even if no look is due."""
        run = self._run
        if run.abandoned or not run.ends_early or not run.on_track:
            return run.abandoned
        if is_likely:
            self._for_others.due_ns = 0
        for look in self._due_looks():
            if violations := self._look(look):
                look.due_ns = min(map(self._certain_ns, violations))
                if look.due_ns <= run.backend.now_ns():
                    run.note(ABANDONED_NOTE, (), {})
                    run.abandoned = True
                    break
        return run.abandoned

    def leave_if_failed(self) -> None:
        """Raises Abandoned if the record so far has a violation. For a run that cannot wait for the next look."""
        if self._run.abandoned or self._look(self._for_crashes) or self._look(self._for_others):
            self._run.note(ABANDONED_NOTE, (), {})
            raise Abandoned

    def _due_looks(self) -> list[_Look]:
        """A wait is steady, so its time shows its cost."""
        calls = self._load_calls() if self._healed_ns is None else 0
        now_ns = self._run.backend.now_ns()
        looks = (self._for_crashes, self._for_others)
        return [look for look in looks if calls >= look.due_calls or now_ns >= look.due_ns]

    def _look(self, look: _Look) -> list[Violation]:
        run = self._run
        now_ns = run.backend.now_ns()
        look.due_calls = max(FIRST_CALLS, look.growth * self._load_calls())
        if look.due_ns < math.inf:
            elapsed_ns = now_ns - (self._healed_ns or 0)
            look.due_ns = now_ns + max(SHORTEST_PAUSE_NS, (look.growth - 1) * elapsed_ns)
        with run.watchdog.paused():
            case = run.case()
            violations = list(look.violations(case))
            # The trial must still see whether the system file fits the program.
            if violations and not run.plan.faults and not record_of(case).values.compared:
                return []
        if violations and not self._has_noted:
            self._has_noted = True
            run.note(early_end.NOTE, (), {"rule": violations[0].rule})
        return violations

    def _certain_ns(self, violation: Violation) -> int:
        """An exit may still follow a panic, and excuse it. A node that has exited may fail again when it is restarted."""
        if not violation.rule.startswith("crash/"):
            return 0
        since_ns = violation.time_ns - self._run.backend.started_ns
        if violation.rule == "crash/unprovoked":
            since_ns = max(since_ns, self._healed_ns or 0)
        return since_ns + SAME_CRASH_NS
