"""Which log lines report a change of a node's state, such as an election or an installed snapshot."""

import re
from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from harness.failures.explaining.clues import LIKELY, POSSIBLE, STRONG, WEAK
from harness.failures.explaining.decoding.kinds import shape
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.subject import Subject
from harness.failures.findings.error_lines import error_at
from harness.record.log_lines import LogLine
from harness.record.pattern_search import first_match
from nemesis.plan import SECOND

SHAPE_CHARACTERS = 80
MAX_LINES = 200_000
"""Only the last lines before the failure are considered."""
ROUTINE_SHARE = 0.08
FEW = 12
ROUTINE_PER_SECOND = 3
"""A kind of line is routine if there are more than a few, which are that share of all, and come at that rate."""
USUAL_REPEATS = 3
"""A line whose very text occurs this often says little."""
_STACK_TRACE = re.compile(r"\s|Traceback \(|goroutine \d|created by |[\w./-]+\.[\w.()*]+\(.*\)$")
_WORD = re.compile(r"\w+", re.ASCII)


class Report(NamedTuple):
    """A line, and how likely it is that what the node does later depends on the change that it reports."""

    strength: float
    line: LogLine


class Logs:
    def __init__(self, subject: Subject) -> None:
        self._declared = [re.compile(pattern) for pattern in subject.log_events]
        own = (line for line in subject.run.logs if line.node in subject.run.nodes and line.time_ns <= subject.until_ns)
        lines = [line for line in own if line.text.strip() and not _STACK_TRACE.match(line.text)][-MAX_LINES:]
        self._lines: dict[str, list[LogLine]] = defaultdict(list)
        by_kind: dict[str, list[LogLine]] = defaultdict(list)
        self._load = {*subject.writes, *(op.key for op in subject.run.history)}
        load_balance: Counter[str] = Counter()
        for line in lines:
            self._lines[line.node].append(line)
            kind = kind_of_line(line)
            by_kind[kind].append(line)
            load_balance[_opening(kind)] += 1 if self.quotes_load(line) else -1
        most = max(FEW, ROUTINE_SHARE * len(lines), ROUTINE_PER_SECOND * subject.until_ns / SECOND)
        self._changes: dict[str, dict[str, list[LogLine]]] = defaultdict(dict)
        """Node -> kind -> its lines."""
        self._repeats: Counter[tuple[str, str]] = Counter()
        self._kind_counts = {kind: len(same) for kind, same in by_kind.items()}
        for kind, same in by_kind.items():
            is_routine = len(same) > most or load_balance[_opening(kind)] > 0
            if not is_routine or _error_kind(same[0]) not in ("", "network"):
                for line in same:
                    self._changes[line.node].setdefault(kind, []).append(line)
                    self._repeats[line.node, log_text(line.text)] += 1

    def quotes_load(self, line: LogLine) -> bool:
        """Whether it has a key or a value that a client has sent."""
        return not self._load.isdisjoint(_WORD.findall(line.text))

    def between(self, node: str, from_ns: int, until_ns: int) -> list[LogLine]:
        return _between(self._lines[node], from_ns, until_ns)

    def changes(self, node: str, from_ns: int, until_ns: int) -> Iterator[Report]:
        """The last line of each kind in that period, since it supersedes the others. Of errors, also the first."""
        for same in self._changes[node].values():
            if lines := _between(same, from_ns, until_ns):
                strength = self._strength(lines[-1])
                if _error_kind(lines[0]):
                    yield Report(strength, lines[0])
                else:
                    yield Report(strength, lines[-1])

    def is_change(self, line: LogLine) -> bool:
        return kind_of_line(line) in self._changes[line.node]

    def is_notable(self, line: LogLine) -> bool:
        """Whether it reports a change, and is neither a network error nor repeated word for word."""
        return self.is_change(line) and self._strength(line) > WEAK

    def declared(self, node: str, from_ns: int, until_ns: int) -> list[LogLine]:
        """The lines that match the ``log_events`` of the system file."""
        return [line for line in self.between(node, from_ns, until_ns) if self._is_declared(line)]

    def _is_declared(self, line: LogLine) -> bool:
        return any(first_match(pattern, line.text) for pattern in self._declared)

    def _strength(self, line: LogLine) -> float:
        error = _error_kind(line)
        if error == "network":  # faults are expected to cause these
            return WEAK
        if error or self._is_declared(line):
            return STRONG
        if self._repeats[line.node, log_text(line.text)] >= USUAL_REPEATS:
            return WEAK
        return LIKELY if self._kind_counts[kind_of_line(line)] <= USUAL_REPEATS else POSSIBLE


def kind_of_line(line: LogLine) -> str:
    return shape(log_text(line.text))[:SHAPE_CHARACTERS]


def _opening(kind: str) -> str:
    """Such as ``applied *:``. If most lines with an opening quote a request, all of them are routine."""
    return " ".join(kind.split()[:2])


def _error_kind(line: LogLine) -> str:
    error = error_at([line.text], 0)
    return error.kind if error else ""


def _between(lines: list[LogLine], from_ns: int, until_ns: int) -> list[LogLine]:
    first = bisect_left(lines, from_ns, key=lambda line: line.time_ns)
    return lines[first : bisect_right(lines, until_ns, key=lambda line: line.time_ns)]
