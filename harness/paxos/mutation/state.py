"""Tracks mutation-testing trials (searches for one planted bug) in a state file.

Also decides which of their seeds run next.

A trial's result is appended to the state file after each round, so an interrupted run can resume. A result is reused
while the harness, the bug's source and the user's modules that it imports are unchanged, even if its file has moved.
"""

import hashlib
from collections.abc import Callable, Sequence
from pathlib import Path

from msgspec.structs import replace

from harness.paxos.mutation.trial import Task, Trial, joined, short_code
from harness.record import state_file
from harness.systems.loading.imported_files import imported_files
from paxos_impl.mutants.registry import find, hash_of

Progress = Callable[[Trial, int, int], None]
"""Called after each trial's round with that trial, the number of ended trials, and the total."""


class Search:
    """The results so far of a list of tasks. A *part* is the range of a task's seeds that runs in one round."""

    def __init__(self, tasks: Sequence[Task], state: Path | None, progress: Progress | None) -> None:
        self.tasks = tuple(dict.fromkeys(tasks))
        self.ended: dict[Task, Trial] = {}
        self.unfinished: dict[Task, Trial] = {}
        """Unfinished trials that have not detected their bug so far."""
        self.schedules = 0
        """The number of schedules (simulated runs) executed by this search, without those read from the state file."""
        self._state = state
        self._progress = progress
        self._task_of_part: dict[Task, Task] = {}
        """Maps each running part to the task that it belongs to."""
        recorded = {_key(trial): trial for trial in read_trials(state)} if state is not None else {}
        hashes = {task.mutant: hash_of(find(task.mutant)) if task.mutant else "" for task in self.tasks}
        self._imports = {mutant: _hash_of_imports(mutant) for mutant in hashes}
        for task in self.tasks:
            earlier = recorded.get((bare(task.mutant), hashes[task.mutant], task.strategy, task.base))
            if earlier is None or (earlier.code, earlier.imports) != (short_code(), self._imports[task.mutant]):
                continue
            earlier = replace(earlier, mutant=task.mutant)
            if earlier.over or earlier.budget >= task.budget:
                self.ended[task] = earlier
            else:
                self.unfinished[task] = earlier

    def parts(self, up_to: int) -> Sequence[Task]:
        """Begin a round. Returns the parts to run so that each task ends or reaches ``up_to`` schedules."""
        self._task_of_part = {}
        for task in self.tasks:
            begin = self.unfinished[task].schedules if task in self.unfinished else 0
            end = min(up_to, task.budget)
            if task not in self.ended and begin < end:
                self._task_of_part[replace(task, skip=begin, budget=end - begin)] = task
        return tuple(self._task_of_part)

    def add(self, part: Task, trial: Trial) -> None:
        """Join a part's result to its task's earlier results, and store that."""
        task = self._task_of_part[part]
        self.schedules += trial.schedules
        before = [self.unfinished[task]] if task in self.unfinished else []
        # A result answers every budget up to its own. One that is over, as after a kill, answers the whole task.
        budget = task.budget if trial.over else part.skip + part.budget
        trial = replace(joined([*before, trial], budget), imports=self._imports[task.mutant])
        if self._state is not None:
            state_file.append(self._state, trial)
        if trial.over or trial.budget == task.budget:
            self.ended[task] = trial
            self.unfinished.pop(task, None)
        else:
            self.unfinished[task] = trial
        if self._progress is not None:
            self._progress(trial, len(self.ended), len(self.tasks))

    def in_order(self, trials: dict[Task, Trial]) -> list[Trial]:
        return [trials[task] for task in self.tasks if task in trials]


def _hash_of_imports(mutant: str) -> str:
    """The modules that the bug's file imports from its folder. Empty if there are none."""
    files = [Path(file) for part in mutant.split("+") if (file := part.rpartition(":")[0])]
    texts = [
        text
        for file in filter(Path.is_file, files)
        for text in imported_files(file.read_text("utf-8-sig", errors="replace"), file.parent).values()
    ]
    return hashlib.sha256(repr(texts).encode()).hexdigest()[:12] if texts else ""


def bare(mutant: str) -> str:
    """Remove the file names from a bug's ids: ``bugs.py:X1`` becomes ``X1``."""
    return "+".join(part.rpartition(":")[2] for part in mutant.split("+"))


def _key(trial: Trial) -> tuple[str, str, str, int]:
    return bare(trial.mutant), trial.source_hash, trial.strategy, trial.base


def read_trials(state: Path) -> list[Trial]:
    """The trials of a state file. The last one for each key counts, and a torn last line is ignored."""
    return list({_key(trial): trial for trial in state_file.read(state, Trial, "a trial")}.values())
