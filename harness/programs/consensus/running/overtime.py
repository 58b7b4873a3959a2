"""Lets the faults of a dense load go on until the program has decided enough under them.

A program that decides one value at a time, or drops what it cannot take, may have learned next to nothing when such a
load is over. Its run would be no evidence. So single values follow, and the faults go on.
"""

from collections.abc import Callable

from harness.checkers.case import Case
from harness.programs.consensus.checkers.served_share import STOPPED_SHARE, has_served
from harness.runs.run import Run

ENOUGH_SHARE = 2 * STOPPED_SHARE
"""The share of the values that must be learned. It leaves a margin for those submitted during the heal."""
BUDGETS = 2
"""With its overtime, the load may cost this multiple of ``Virtual.max_calls``."""


class Overtime:
    def __init__(self, run: Run, read_record: Callable[[], Case]) -> None:
        self._run = run
        self._read_record = read_record
        self._has_begun = False

    def ends_faults(self, cost: int) -> bool:
        """``cost``: that of the load so far, in system calls."""
        run = self._run
        virtual = run.plan.virtual
        now_ns = run.backend.now_ns()
        is_due = now_ns >= virtual.usual_end_ns or 0 < virtual.max_calls < cost
        if not is_due:
            return False
        with run.watchdog.paused():
            has_enough = has_served(self._read_record(), ENOUGH_SHARE, until_ns=now_ns)
        if has_enough or 0 < BUDGETS * virtual.max_calls < cost:
            return True
        if not self._has_begun:
            self._has_begun = True
            run.backend.send_to_clients("probe")
        return False
