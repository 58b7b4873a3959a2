"""Finds the lines that one process printed just before it stopped. Times count from the start of the load.

A node can restart and fail again within a millisecond, so the time alone does not say which process printed a line.
"""

from harness.checkers.case import Case
from harness.host.run_cache import cached_for_run
from harness.programs.checks.runtime_errors import has_low_level
from harness.text.ansi import without_ansi
from harness.text.masking import masked

_RECENT_NS = 1_000_000_000
_RECORDING_DELAY_NS = 100_000_000
_ROUTINE_LINES = 300
ROUNDING_NS = 1_000_000
"""Log stamps may be rounded to milliseconds, so a line can seem this much later than the exit."""


def last_words(case: Case, process: str, time_ns: int, output: str, period_ns: int = _RECENT_NS) -> list[str]:
    """The lines of the process's last period. ``output``, the few that were recorded with the stop, identifies it."""
    recorded = without_ansi(output).strip().splitlines()
    recent = case.logs.between(time_ns - period_ns, time_ns + ROUNDING_NS, process)
    own = [line for line in recent if recorded and line.text.strip() == recorded[-1].strip()]
    if not own:
        return recorded
    return [line.text for line in recent if line.incarnation == own[-1].incarnation]


def without_routine(case: Case, process: str, lines: list[str]) -> list[str]:
    """Leave out what cannot be why it stopped: lines of a low level, and those that it printed before any fault."""
    first_fault_ns = min((row.time_ns for row in case.faults if row.edge == "begin"), default=0) - case.started_ns
    calm = case.logs.last(_ROUTINE_LINES, {process}, -case.started_ns, first_fault_ns - _RECORDING_DELAY_NS)
    texts = frozenset([line.text for line in calm])
    routine = cached_for_run((without_routine, texts), lambda: set(map(masked, texts)))
    important = [line for line in lines if not has_low_level(line)]
    if not routine:  # masking is slow, and a program that ends by itself may have printed everything in its last second
        return important
    return [line for line in important if masked(line) not in routine]
