"""The exits of forked processes whose program has lived on. Only virtual time records them.

Times count from the start of the load.
"""

from typing import NamedTuple

from harness.checkers.case import Case
from harness.checkers.recording import Exit
from harness.failures.findings import uncaught_errors
from harness.failures.findings.uncaught_errors import Uncaught
from harness.programs.checks.facts import CHILD_EXIT_NOTE, notes
from harness.programs.checks.last_words import ROUNDING_NS
from harness.record.log_lines import LogLine

_LAST_WORDS_NS = 1_000_000_000
_LINGERING_NS = 10_000_000_000
"""Exit handlers and other threads may keep a process alive for this long after its error."""
_QUOTED_LINES = 5


class ChildExit(NamedTuple):
    source: str
    """Its program: NODE or NODE.PROCESS."""
    pid: int
    code: int
    began_ns: int
    ended_ns: int
    has_received: bool
    """Whether it has read a message. Only a system that prints its log records that."""

    def has_printed(self, line: LogLine) -> bool:
        is_in_time = self.began_ns - ROUNDING_NS <= line.time_ns <= self.ended_ns + ROUNDING_NS
        return line.pid == self.pid and line.source == self.source and is_in_time

    def last_lines(self, case: Case, period_ns: int = _LAST_WORDS_NS) -> list[LogLine]:
        lines = case.logs.between(self.ended_ns - period_ns, self.ended_ns + ROUNDING_NS, self.source)
        return list(filter(self.has_printed, lines))

    def exit(self, case: Case) -> Exit:
        output = "\n".join(line.text for line in self.last_lines(case)[-_QUOTED_LINES:])
        return Exit(self.ended_ns, self.source, self.code, output)


def child_exits(case: Case) -> list[ChildExit]:
    exits = []
    for row in notes(case, CHILD_EXIT_NOTE):
        seen = row.evidence
        ended_ns = row.time_ns - seen["ago_ns"] - case.started_ns
        began_ns = ended_ns - seen["lived_ns"]
        exits.append(ChildExit(row.targets[0], seen["pid"], seen["code"], began_ns, ended_ns, seen["has_received"]))
    return exits


def fatal_error(case: Case, child: ChildExit) -> tuple[LogLine, Uncaught] | None:
    """The error of which it has died, after the line with its message.

    Python's report of that looks like a logged traceback, so only the exit shows that it was uncaught.
    """
    if child.code <= 0:
        return None
    lines = child.last_lines(case, _LINGERING_NS)
    texts = [line.text for line in lines]
    error = uncaught_errors.of_main_thread(texts) or uncaught_errors.at_end(texts)
    return (lines[error.position], error) if error else None
