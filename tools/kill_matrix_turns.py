"""Prints today's share of the planted bugs that take too long for CI, as a value for `torture matrix --ids`.

Together they would take a large part of the night, so they take turns. An argument chooses another day's share.
"""

import datetime
import sys
from pathlib import Path

from harness.devtools.kill_matrix.gate import DEEP_ABOVE_RUNS
from harness.devtools.kill_matrix.record import Recorded, read_recorded
from harness.paxos.mutation.aim import PORTFOLIO

DAYS = 10


def share(recorded: Recorded, day: int) -> list[str]:
    """The bugs are dealt out in the order of their cost, so that each share has cheap ones and costly ones."""
    runs = {row.mutant: row.schedules_mean for row in recorded.rows if row.strategy == PORTFOLIO and row.killed}
    deep = [name for name in sorted(runs, key=runs.__getitem__) if runs[name] > DEEP_ABOVE_RUNS]
    return deep[day % DAYS :: DAYS]


if __name__ == "__main__":
    today = int(sys.argv[1]) if sys.argv[1:] else datetime.date.today().toordinal()
    print(",".join(share(read_recorded(Path("docs/kill-matrix.json")), today)))
