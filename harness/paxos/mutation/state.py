"""How far each trial has come, according to the state file, and which part of it must run next.

Rules
* After each round the result of a trial is appended to the state file, so that an interrupted matrix goes on where it
  stopped. A result counts only for the same source of the bug, whatever file that is in. A survivor goes on only with
  the code that it survived; with other code it begins anew.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.errors import UserError
from harness.paxos.mutation.trial import Task, Trial, joined, short_code
from harness.record.state_file import append
from paxos_impl.mutants.registry import find, hash_of

Progress = Callable[[Trial, int, int], None]
"""(trial that was killed or survived the round, trials ended, trials in all)"""


class Search:
    """What is known of each task: its trial, or the part of it that was run so far."""

    def __init__(self, tasks: Sequence[Task], state: Path | None, progress: Progress | None) -> None:
        self.tasks = tuple(dict.fromkeys(tasks))
        self.ended: dict[Task, Trial] = {}
        self.reached: dict[Task, Trial] = {}
        """Trials that have survived so far and go on."""
        self.schedules = 0
        """Run by us."""
        self._state = state
        self._progress = progress
        self._whole: dict[Task, Task] = {}
        """Part under way -> the task that it is a part of."""
        recorded = {_key(trial): trial for trial in read_trials(state)} if state is not None else {}
        hashes = {task.mutant: hash_of(find(task.mutant)) if task.mutant else "" for task in self.tasks}
        for task in self.tasks:
            found = recorded.get((bare(task.mutant), hashes[task.mutant], task.strategy, task.base))
            if found is None:
                continue
            found = replace(found, mutant=task.mutant)
            if found.over or found.budget >= task.budget:
                self.ended[task] = found
            elif found.code == short_code():
                self.reached[task] = found

    def parts(self, up_to: int) -> Sequence[Task]:
        """What is to be run so that each task ends or reaches so many schedules."""
        self._whole = {}
        for task in self.tasks:
            begin = self.reached[task].schedules if task in self.reached else 0
            end = min(up_to, task.budget)
            if task not in self.ended and begin < end:
                self._whole[replace(task, skip=begin, budget=end - begin)] = task
        return tuple(self._whole)

    def add(self, part: Task, trial: Trial) -> None:
        """Take in the result of a part."""
        task = self._whole[part]
        self.schedules += trial.schedules
        before = [self.reached[task]] if task in self.reached else []
        trial = joined([*before, trial], task.budget if trial.over else part.skip + part.budget)
        if self._state is not None:
            append(self._state, trial)
        if trial.over or trial.budget == task.budget:
            self.ended[task] = trial
            self.reached.pop(task, None)
        else:
            self.reached[task] = trial
        if self._progress is not None:
            self._progress(trial, len(self.ended), len(self.tasks))

    def in_order(self, trials: dict[Task, Trial]) -> list[Trial]:
        """As the tasks were given, in whatever order they ended."""
        return [trials[task] for task in self.tasks if task in trials]


def bare(mutant: str) -> str:
    """The ids without their files, which may have moved."""
    return "+".join(part.rpartition(":")[2] for part in mutant.split("+"))


def _key(trial: Trial) -> tuple[str, str, str, int]:
    return bare(trial.mutant), trial.source_hash, trial.strategy, trial.base


def read_trials(state: Path) -> list[Trial]:
    """The trials of a state file; the last one of a key counts. A line torn at the end is left out."""
    if not state.exists():
        return []
    trials: dict[tuple[str, str, str, int], Trial] = {}
    lines = state.read_bytes().split(b"\n")
    for number, line in enumerate(lines, 1):
        if not line:
            continue
        try:
            trial = msgspec.json.decode(line, type=Trial)
        except msgspec.DecodeError as error:
            if number == len(lines):
                break
            raise UserError(f"{state}, line {number} is not a trial ({error}); remove the line, or the file") from error
        trials[_key(trial)] = trial
    return list(trials.values())
