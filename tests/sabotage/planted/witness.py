"""Notes at which moments the saboteur has confessed. It is a checker, because the harness deletes most runs."""

import json
from pathlib import Path

from harness import Checker

TRIAL_SEED = 0


class Witness(Checker):
    """It never objects."""

    def __init__(self, notes):
        self.notes = notes

    def check(self, run):
        is_trial = json.loads((run.directory / "plan.json").read_text())["seed"] == TRIAL_SEED
        moments = {_moment(run, line.time_ns, is_trial) for line, _ in run.grep("SABOTAGE")}
        with Path(self.notes).open("a") as notes:
            notes.writelines(f"{moment}\n" for moment in moments)


def _moment(run, time_ns, is_trial):
    is_early = all(time_ns < fault.start_ns for fault in run.faults)
    if is_trial:
        return "trial" if is_early else "trial, after a fault"
    if is_early:
        return "before the faults"
    if all(time_ns >= fault.end_ns for fault in run.faults):
        return "recovery"
    return "faults"
