"""Collects a run's warnings: the exceptions and errors that nodes logged after the first fault, but never before it."""

import math
from collections import Counter
from collections.abc import Iterator

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.failures.findings.error_lines import HINT, LoggedError, error_at
from harness.programs.checks.facts import shutdown_ns, tested_logs
from harness.record.log_lines import LogFile, LogLine
from harness.record.log_warnings import LogWarning, LogWarnings
from harness.text.abridging import abridged

LONGEST_EXAMPLE = 400


def warnings_of(case: Case) -> LogWarnings:
    first_fault_ns = min((row.time_ns for row in case.faults if row.edge == "begin"), default=math.inf)
    until_ns = shutdown_ns(case, default=math.inf)
    without_faults: set[str] = set()
    counts: Counter[str] = Counter()
    first: dict[str, LogWarning] = {}
    for file in tested_logs(case):
        for line, error in _errors(file):
            logged_ns = case.started_ns + line.time_ns
            if logged_ns < first_fault_ns:
                without_faults.add(error.message)
            elif logged_ns <= until_ns:
                counts[error.message] += 1
                if error.message not in first or line.time_ns < first[error.message].time_ns:
                    example = abridged(line.text, LONGEST_EXAMPLE)
                    warning = LogWarning(error.message, error.kind, example, case.plan.seed, line.source, line.time_ns)
                    first[error.message] = warning
    return LogWarnings.of((replace(first[message], count=count) for message, count in counts.items()), without_faults)


def _errors(file: LogFile) -> Iterator[tuple[LogLine, LoggedError]]:
    texts = file.whole_texts
    resume_at = 0  # an error can span lines, as a traceback does
    for position, text in enumerate(texts):
        if position < resume_at or not HINT.search(text.lower()):
            continue
        if error := error_at(texts, position):
            resume_at = error.position + 1
            yield file.lines[error.position], error
