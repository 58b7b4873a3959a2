"""Runs the newer code's own tests in batches, first those that reach the change, and of these the nearest.

The tests of the Paxos run with the probes. Those of the harness need the whole project, so they run in ``code``.
"""

import math
from collections.abc import Iterator, Sequence
from pathlib import Path

from harness.paxos.gate.entered_functions import EnteredFunctions
from harness.paxos.gate.nearest_tests import SYSTEM_TESTS, NearestTests
from harness.paxos.gate.search import Search
from harness.paxos.gate.session import WAITING_RUNS_PER_JOB, Session
from harness.paxos.gate.sources import SYSTEM, Scope
from harness.paxos.meters.requests import CheckTests
from harness.regression.changed_lines import Line
from harness.text.plurals import count

NEEDED_BY_TESTS = ("tests", "benchmarks", "docs", "tools", "pyproject.toml")
QUICK = "not slow and not nightly"
SLOW = "slow and not nightly"
FILES_AT_ONCE = {QUICK: 10, SLOW: 3}
"""Starting pytest takes a second or two."""
NEAREST_FILES = 8
MIN_BATCH_S = 8.0
MAX_BATCH_S = 40.0
LIMIT_SHARE_AFTER_TESTS = 0.7
"""The tests of a huge change leave this much of the gate's limit to the search and the costs."""


class UnitTestStage:
    """Each method that runs tests raises Violated."""

    def __init__(self, session: Session, scope: Scope, search: Search, nearest: NearestTests, code: Path) -> None:
        self._session = session
        self._search = search
        self._code = code
        self._nearest = nearest
        changed = [*(path for path in scope.files if path.startswith(SYSTEM)), *scope.harness]
        files = self._nearest.of_change(changed, _functions(scope.lines))
        beside = EnteredFunctions(code).beside(_functions(scope.lines))
        slow = list(filter(self._nearest.has_slow_tests, files))
        self._files = {QUICK: sorted(files, key=beside.__contains__), SLOW: slow}
        self._spared = beside if scope.is_confined else set()
        """Their quick tests run only to look for a function that nothing else has entered."""
        self._waiting = {marks: self._wanted(marks) for marks in self._files}
        self._probed = {file for file in files if scope.is_in_system and file.startswith(SYSTEM_TESTS)}
        self._reaching = set(files) - beside
        if changed and not files:
            session.notes.append("no unit test was run, because tests/ has none for the changed files")

    def run_nearest(self) -> None:
        """The quick tests of a few files, however short the budget is."""
        nearest = self._waiting[QUICK][:NEAREST_FILES]
        while files := [file for file in nearest if file in self._waiting[QUICK]]:
            self._search.run_tests([self._batch(QUICK, files, MAX_BATCH_S)])
        self._search.finish()

    def run_reaching(self, marks: str) -> None:
        """The tests in all files that may reach the change, whatever the budget, unless they endanger the gate's limit."""
        session = self._session
        self._waiting[marks] = self._wanted(marks)  # a batch may have been cut short
        while files := [file for file in self._waiting[marks] if file in self._reaching]:
            if session.until_late_s < LIMIT_SHARE_AFTER_TESTS * session.limit_s:
                return
            self._search.run_tests([self._batch(marks, files, math.inf)])

    def run(self, marks: str, until: float) -> None:
        self._search.run_tests(self._batches(marks, until))

    def run_for_unentered(self) -> None:
        """Whether a function was entered must not depend on the budget, so this ignores it."""
        self._search.run_tests(self._batches_for_unentered())
        self._waiting[QUICK] = [file for file in self._waiting[QUICK] if file not in self._spared]

    @property
    def notes(self) -> Iterator[str]:
        for marks, kind in ((QUICK, "quick"), (SLOW, "slow")):
            if left := self._wanted(marks):
                some = f"{len(left)} of {count(len(self._files[marks]), 'file')}"
                yield f"no time was left for the {kind} tests in {some}, such as {left[0]}"
        if spared := self._spared.intersection(self._unfinished(QUICK)):
            yield f"the quick tests in {count(len(spared), 'file')} were not run, as they entered no changed function before"

    @property
    def skipped(self) -> list[str]:
        files = {*self._wanted(QUICK), *self._wanted(SLOW)}
        return [f"tests in {count(len(files), 'file')}"] if files else []

    def _wanted(self, marks: str) -> list[str]:
        return [file for file in self._unfinished(marks) if marks == SLOW or file not in self._spared]

    def _unfinished(self, marks: str) -> list[str]:
        finished = {file for batch in self._search.finished_tests if batch.marks == marks for file in batch.files}
        return [file for file in self._files[marks] if file not in finished]

    def _batches(self, marks: str, until: float) -> Iterator[CheckTests]:
        while self._waiting[marks] and (left_s := self._session.left_s(until)) > self._search.pending_s:
            yield self._batch(marks, self._waiting[marks], max(MIN_BATCH_S, left_s))

    def _batches_for_unentered(self) -> Iterator[CheckTests]:
        self._waiting = {marks: self._unfinished(marks) for marks in self._files}
        while (unentered := self._search.unentered) and not self._session.is_late:
            paths = dict.fromkeys(line.path for line in unentered)
            nearest = self._nearest.of_change(paths, _functions(unentered))
            turns = [(marks, file) for file in nearest for marks in (QUICK, SLOW) if file in self._waiting[marks]]
            if not turns:
                return
            marks, _ = turns[0]
            yield self._batch(marks, [file for kind, file in turns if kind == marks], MAX_BATCH_S * len(turns))

    def _batch(self, marks: str, files: Sequence[str], allowed_s: float) -> CheckTests:
        """Take the first file, and the next ones that run in the same place."""
        session = self._session
        is_probed = files[0] in self._probed
        taken = [file for file in files if (file in self._probed) == is_probed][: FILES_AT_ONCE[marks]]
        self._waiting[marks] = [file for file in self._waiting[marks] if file not in taken]
        allowed_s = min(allowed_s, session.until_late_s / WAITING_RUNS_PER_JOB)
        return CheckTests(tuple(taken), marks, str(session.scratch), allowed_s, "" if is_probed else str(self._code))


def _functions(lines: Sequence[Line]) -> set[tuple[str, str]]:
    return {(line.path, line.function) for line in lines}
