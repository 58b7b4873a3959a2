"""The contract for your own checkers. List them in ``System.checkers`` or in the option ``checkers``."""

from collections.abc import Iterable

from harness.checkers.recording import Recording
from harness.record.results import Violation


class Inconclusive(Exception):
    """Raise this in a checker if the run contains nothing for it to check.

    The run is then INCONCLUSIVE instead of PASS.
    """


class Checker:
    """A check of a recorded run: its history, its faults and its nodes' log lines, all on one clock.

    ::

        class NoTruncation(Checker):
            "Committed entries are never truncated."

            def check(self, run):
                for line, match in run.grep(r"truncating to (\\d+), committed (\\d+)"):
                    if int(match[1]) < int(match[2]):
                        yield run.violation(f"{line.node} truncated committed entries", line)

        class MyStore(System):
            checkers = [NoTruncation]

    ``System.checkers`` takes such classes, their instances, and plain functions of ``run``. The first line of the
    docstring describes the check in reports.
    """

    name: str = ""
    """The name in verdicts and rule ids. By default it comes from the class: ``no-truncation``."""
    time_limit_s: float | None = None
    """Seconds after which ``check`` is ended with an error; by default 60. A function may have this attribute too."""

    def check(self, run: Recording) -> Iterable[Violation | str] | None:
        """Yield or return a ``run.violation(...)`` or a message for each violation.

        A failed ``assert`` is a violation too.
        """
        raise NotImplementedError(f"{type(self).__name__} needs a method check(self, run)")
