"""Signs of PySyncObj's bugs. The library logs almost nothing, so most come from the lines of the bundled server."""

import re
from pathlib import Path

from harness.devtools.known_bugs.trial import seen_ns
from harness.record.log_lines import LogLine, Logs
from harness.record.results import Violation, read_results
from harness.record.rows import RecordedRun
from nemesis.faults import Trait, kinds_with

_ELECTED = r"^became leader in term (\d+)"
_DOES_NOT_FIT = "mmap slice assignment is wrong size"
_MEMBERS = re.compile(r"(\d+) members")
_RESTARTS = kinds_with(Trait.RESTARTS, without=Trait.IRREVERSIBLE)
_DIVERGENCE = "agreement/states-differ"


def term_goes_back(violation: Violation, run: Path) -> bool:
    """A leader was elected in a lower term than an earlier one, and no journal has lost an entry that did not fit.

    Plans before generation 5 log no terms. There a majority must have been down at once, which makes it forget them.
    """
    if _logged_before(_DOES_NOT_FIT, violation, run):
        return False
    terms = _terms_before(violation, run)
    if not terms:
        return _majority_was_down(violation, run)
    return terms != sorted(terms)


def entry_missing_from_journal(violation: Violation, run: Path) -> bool:
    """The exception has ended a thread, or a node has restarted from a journal to which it failed to add an entry."""
    if violation.rule.startswith("crash/"):
        return _DOES_NOT_FIT in violation.sentence
    terms = _terms_before(violation, run)
    if violation.rule == _DIVERGENCE and terms != sorted(terms):
        return False
    failures = [line for line, _ in _logged_before(_DOES_NOT_FIT, violation, run)]
    restarts = _restarts_before(violation, run)
    return any(node == line.node and time_ns > line.time_ns for line in failures for time_ns, node in restarts)


def restart_changes_members(violation: Violation, run: Path) -> bool:
    """The digests count different members, and one of the compared nodes has restarted with its disk."""
    if len(set(_MEMBERS.findall(violation.sentence))) < 2:
        return False
    first_sentence, _, _ = violation.sentence.partition(". ")
    compared = re.findall(r"\bn\d+\b", first_sentence)
    return any(node in compared for _, node in _restarts_before(violation, run))


def _logged_before(pattern: str, violation: Violation, run: Path) -> list[tuple[LogLine, re.Match[str]]]:
    until_ns = _until_ns(violation, run)
    return [(line, match) for line, match in Logs(run).search(pattern) if line.time_ns <= until_ns]


def _terms_before(violation: Violation, run: Path) -> list[int]:
    return [int(match[1]) for _, match in _logged_before(_ELECTED, violation, run)]


def _until_ns(violation: Violation, run: Path) -> int:
    results = read_results(run)
    return seen_ns(results, violation) or results.duration_ns


def _restarts_before(violation: Violation, run: Path) -> list[tuple[int, str]]:
    """When each node was taken down, counted from the start of the load."""
    started_ns = read_results(run).started_ns
    until_ns = started_ns + _until_ns(violation, run)
    return [
        (event.time_ns - started_ns, node)
        for event in RecordedRun(run).faults()
        if event.edge == "begin" and event.kind in _RESTARTS and event.time_ns <= until_ns
        for node in event.targets
    ]


def _majority_was_down(violation: Violation, run: Path) -> bool:
    until_ns = read_results(run).started_ns + _until_ns(violation, run)
    nodes = {file.node for file in Logs(run).files if re.fullmatch(r"n\d+", file.node)}
    down: set[str] = set()
    for event in RecordedRun(run).faults():
        if event.kind not in _RESTARTS or event.time_ns > until_ns:
            continue
        if event.edge == "begin":
            down.update(event.targets)
        elif event.edge == "end":
            down.difference_update(event.targets)
        if 2 * len(down) > len(nodes):
            return True
    return False
