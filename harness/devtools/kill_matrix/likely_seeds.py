"""For each planted bug, the seed that killed it when this module last ran as a program.

`torture matrix --gate` tries that seed first. It is one of the seeds that the gate would try anyway, so a stale one
costs a run, and never decides whether a bug survives. Run this again when the gate has become slow.
"""

import json
import os
from pathlib import Path

from harness.devtools.kill_matrix.gate import DEEP_ABOVE_RUNS, gate
from harness.devtools.kill_matrix.record import read_recorded
from harness.paxos.mutation.trial import SEEDS_PER_TRIAL, Trial

FILE = Path(__file__).with_suffix(".json")


def read_likely_seeds() -> dict[str, int]:
    seeds: dict[str, int] = json.loads(FILE.read_text())
    return seeds


def main() -> None:
    seeds: dict[str, int] = {}

    def note(trial: Trial, ended: int, total: int) -> None:
        print(f"{ended}/{total} {trial.label}", flush=True)
        if trial.killed and trial.mutant:
            seeds[trial.mutant] = trial.base * SEEDS_PER_TRIAL + trial.schedules - 1

    recorded = read_recorded(Path("docs/kill-matrix.json"))
    jobs = os.cpu_count() or 1
    result = gate(recorded, deepest=DEEP_ABOVE_RUNS, harmless_schedules=1, clean_schedules=1, jobs=jobs, progress=note)
    if result.exit_code:
        raise SystemExit("\n".join(("no seeds were written, because:", *result.failures, *result.unknown)))
    FILE.write_text(json.dumps(seeds, indent=1, sort_keys=True) + "\n")


if __name__ == "__main__":
    main()
