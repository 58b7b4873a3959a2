"""The runs of a bisection. Each is stored as soon as it has ended, so that the same command resumes."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

import msgspec

from harness.record import state_file
from harness.regression.bisecting.graph import Graph
from harness.regression.bisecting.search import Untestable
from harness.regression.repository import Commit
from nemesis.plan.reproducer import Symptom

FILE = "runs.jsonl"


class Trial(msgspec.Struct, frozen=True, omit_defaults=True):
    """One variation of a plan, or one measurement."""

    symptoms: tuple[Symptom, ...] = ()
    sentence: str = ""
    """The first failure."""
    without_faults: tuple[Symptom, ...] = ()
    """If it has failed: the symptoms of the same run without its faults."""
    obstacle: str = ""
    """Why it is no evidence of a good commit, although it did not fail."""
    value: float | None = None
    """The measured metric."""


class Subject(Protocol):
    """Builds the commits of a system, and runs them."""

    batch: int
    """How many trials are worth running at once."""

    def build(self, commit: Commit) -> None:
        """Raises Untestable."""

    def run(self, numbers: Sequence[int]) -> list[Trial]:
        """Run the latest build. The same number gives every commit the same plan. Raises Untestable."""


class _Row(msgspec.Struct, frozen=True):
    commit: str
    trial: Trial


class Journal:
    """Without a ``file``, nothing is stored. ``progress`` hears of a commit and of what is about to happen to it."""

    def __init__(
        self,
        graph: Graph,
        subject: Subject,
        file: Path | None = None,
        progress: Callable[[int, str], None] = lambda *_: None,
    ) -> None:
        self._graph = graph
        self._subject = subject
        self._file = file
        self._progress = progress
        self._built: int | None = None
        self.trials: defaultdict[int, list[Trial]] = defaultdict(list)
        """For each commit, in the order of their numbers."""
        positions = {commit.hash: position for position, commit in enumerate(graph.commits)}
        for row in state_file.read(file, _Row, "a run of a bisection") if file else ():
            if row.commit in positions:
                self.trials[positions[row.commit]].append(row.trial)

    @property
    def runs(self) -> int:
        return sum(map(len, self.trials.values()))

    def run_more(self, commit: int, most: int) -> None:
        """Add one batch of at most so many trials. Raises Untestable."""
        if self._built != commit:
            self._built = None
            self._progress(commit, "building")
            self._subject.build(self._graph.commits[commit])
            self._built = commit
        trials = self.trials[commit]
        self._progress(commit, f"run {len(trials) + 1} of")
        numbers = range(len(trials), len(trials) + max(1, min(most, self._subject.batch)))
        for trial in self._subject.run(numbers):
            if self._file is not None:
                state_file.append(self._file, _Row(self._graph.commits[commit].hash, trial))
            trials.append(trial)


class NotShown(Untestable):
    """BAD does not show what is looked for, so there is nothing to bisect."""
