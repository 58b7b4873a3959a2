"""Checks plans on real processes, with their real disk."""

from collections.abc import Iterator
from concurrent.futures import Future, wait
from itertools import count

import msgspec

from harness.paxos.gate.revision import Answer, CannotRun
from harness.paxos.gate.scenarios import REAL_CHECKS
from harness.paxos.gate.session import Session
from harness.paxos.meters.requests import Check, Checked, Failed

LIBRARY = "as a library"
USUAL_REAL_RUNS = 3
REAL_TRIES = 3


class RealChecks:
    """Runs plans on real processes, one at a time. They mostly wait, so they run beside the search.

    A stalled machine can leave a run without a verdict, or make it miss a deadline. Such a run is repeated, and a
    liveness violation counts only if every try has one. Any other violation counts at once.
    """

    def __init__(self, session: Session, files_changed: bool) -> None:
        self._session = session
        self.files_changed = files_changed
        """Whether the change touches code that only real processes run."""
        self.passed = 0
        self.undecided: list[str] = []
        first, *others = REAL_CHECKS
        names = (first, LIBRARY, *others)
        self._plans = ((name, seed) for seed in count(1) for name in names)
        self._required = len(names) if files_changed else USUAL_REAL_RUNS
        self._started = 0
        self._running: Future[tuple[str, Check, Answer]] | None = None

    @property
    def is_busy(self) -> bool:
        """Whether a required run has not ended."""
        return self._started < self._required or (self._started == self._required and self._running is not None)

    def collect(self, *, block: bool, keep_going: bool) -> Iterator[frozenset[int]]:
        """Yield the executed lines of each finished run. Raises Violated."""
        while True:
            if self._running is None:
                is_required = self._started == 0 or (self._started < self._required and self._session.spent() < 1)
                if not is_required and not keep_going:
                    return
                self._started += 1
                self._running = self._session.threads.submit(self._run, *next(self._plans))
            if not wait([self._running], timeout=1.0 if block else 0).done:
                if not block:
                    return
                self._session.show("real processes")
                continue
            name, request, answer = self._running.result()
            self._running = None
            yield answer.executed
            self._count(name, request, answer.value)

    def _count(self, name: str, request: Check, outcome: Checked | Failed) -> None:
        if isinstance(outcome, Failed) and self._base_passes(request):
            outcome = Failed("crash/start", f"real processes cannot be run, unlike in the base: {outcome.sentence}")
        elif isinstance(outcome, Failed) or outcome.undecided:
            self.undecided.append(f"the run {name!r} on real processes had no verdict: {outcome.sentence}")
            return
        self._session.count_run(f"real processes, {name}", request, outcome)
        self.passed += 1

    def _base_passes(self, request: Check) -> bool:
        base = self._session.base
        try:
            outcome = base.ask(request).value if base else None
        except CannotRun:
            return False
        return isinstance(outcome, Checked) and not outcome.rule and not outcome.undecided

    def _run(self, name: str, seed: int) -> tuple[str, Check, Answer]:
        store = str(self._session.scratch)
        if name == LIBRARY:
            request = Check(library=True, store=store)
        else:
            request = Check(plan=msgspec.json.encode(REAL_CHECKS[name] | {"seed": seed}), store=store, as_released=True)
        tries = []
        for _ in range(REAL_TRIES):
            tries.append(self._session.probed.ask(request))
            if _doubt(tries[-1].value) is None:
                return name, request, tries[-1]
        if len({_doubt(answer.value) for answer in tries}) == 1:
            return name, request, tries[-1]
        mixed = Checked(sentence=f"its {REAL_TRIES} tries failed in different ways", undecided=True)
        return name, request, tries[-1]._replace(value=mixed)


def _doubt(outcome: Checked | Failed) -> str | None:
    """The kind of an outcome that a stalled machine could have caused; None for any other."""
    if isinstance(outcome, Failed):
        return "error"
    if outcome.undecided:
        return "no verdict"
    return "liveness" if outcome.rule.startswith("liveness/") else None
