"""Agreement for any system: values that nodes log must agree or never decrease, and their states must converge.

Rules
-----
* agreement/two-values: all log lines that match an `agreement` pattern with the same key have the same value,
  on all nodes and across restarts.
* agreement/two-claims: only one node logs a line that matches an `agreement` pattern without a value,
  for each key (one leader per term).
* agreement/decreased: a number that matches a `never_decreases` pattern never decreases on a node,
  unless the node lost its disk.
* agreement/states-differ: after the faults are healed, `digest` returns the same value for all nodes.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.blackbox.disk_faults import damages
from harness.checkers.blackbox.facts import declared
from harness.checkers.blackbox.state_digests import MAX_VALUE_LENGTH, compare_digests
from harness.checkers.case import MAX_VIOLATIONS, Case, conclude
from harness.checkers.recording import Recording, listed, seconds, shortened
from harness.record.excuses import Excuse
from harness.record.log_lines import LogLine, Logs
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.systems.declared import groups

NAME = "agreement"
ABOUT = "Values that nodes log agree or never decrease, and their state digests are equal after healing."


class Claim(NamedTuple):
    """A log line that matches a pattern, with the text of the pattern's groups ``key`` and ``value``."""

    line: LogLine
    key: str
    value: str | None
    """None if the pattern has no such group."""


class _Reading(NamedTuple):
    """A logged value that must not decrease."""

    line: LogLine
    text: str
    numbers: tuple[float, ...]


class _NotANumber(Exception):
    pass


def claims(logs: Logs, pattern: str) -> list[Claim]:
    """The nodes' log lines that match one pattern, ordered by time."""
    compiled = re.compile(pattern)
    keys = groups(compiled, "key")
    values = groups(compiled, "value")
    return [
        Claim(line, _joined(match, keys), _joined(match, values) if values else None)
        for line, match in logs.search(compiled)
    ]


def _joined(match: re.Match[str], names: list[str]) -> str:
    return " ".join([match[name] or "" for name in names]).strip()


def check(case: Case) -> CheckResult | None:
    """Check each pattern that the system declares, and its digests. Returns None if it declares neither."""
    settings = declared(case)
    run = Recording(case)
    violations: list[Violation] = []
    excused: list[Excuse] = []
    matched: Counter[str] = Counter()
    gaps: list[str] = []  # the reasons why the check cannot pass
    for patterns, find_violations in (
        (settings.agreement, _conflicts),
        (settings.never_decreases, partial(_decreases, case, excused, across_restarts=True)),
        (settings.never_decreases_until_restart, partial(_decreases, case, excused, across_restarts=False)),
    ):
        for name, pattern in patterns.items():
            matches = claims(case.logs, pattern)
            matched[name] += len(matches)
            try:
                violations += find_violations(run, name, matches)
            except _NotANumber as error:
                gaps.append(f"the pattern {name!r} captured {error}, which is not a number")
    if not matched and not settings.digest:
        return None
    violations.sort(key=lambda violation: violation.time_ns)
    parts = [f"{name}: {count:,} matched" for name, count in matched.items()]
    if settings.digest:
        digests = compare_digests(case)
        if digests.violation:
            violations.append(digests.violation)
        if digests.gap:
            gaps.append(digests.gap)
        parts.append(digests.summary)
        excused += digests.excused
    elif not any(matched.values()) and len(run.nodes) > 1:  # a single node often holds no elections
        gaps.append(f"no log line matched {listed([repr(name) for name in matched])}; compare the patterns with logs/")
    stats: dict[str, Any] = {"matched_lines": dict(matched)}
    if gaps and not violations:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, summary=gaps[0], violations=(), stats=stats, about=ABOUT)
    compared = sum(count > 0 for count in matched.values())
    total = len(matched)
    if settings.digest:
        compared += 1
        total += 1
    coverage = Coverage(compared, total, "invariants", why="no log line matched", optional=True)
    summary = f"no conflict ({'; '.join(parts)})"
    return conclude(NAME, ABOUT, case, (), violations, summary, stats, coverage, excused)


def _conflicts(run: Recording, name: str, matches: Iterable[Claim]) -> Iterator[Violation]:
    """One violation for each key that has two values. A line without a value claims the key for its own node."""
    first: dict[str, tuple[LogLine, str]] = {}
    reported: set[str] = set()
    for line, key, logged in matches:
        value = line.source if logged is None else logged
        before, known = first.setdefault(key, (line, value))
        if known == value or key in reported:
            continue
        reported.add(key)
        what = f"{name} {key}".strip()
        old = shortened(known, MAX_VALUE_LENGTH)
        new = shortened(value, MAX_VALUE_LENGTH)
        if logged is None:
            text = f"{old} (at {seconds(before.time_ns)}) and {new} (at {seconds(line.time_ns)}) both claimed `{what}`"
            violation = run.violation(text, before, line, rule="agreement/two-claims", anomaly="Split brain")
        else:
            restarted = line.source == before.source and line.incarnation != before.incarnation
            again = " after a restart" if restarted else ""
            text = (
                f"{before.source} logged {what} as `{old}` at {seconds(before.time_ns)}, "
                f"but {line.source} logged it as `{new}` at {seconds(line.time_ns)}{again}"
            )
            violation = run.violation(text, before, line, rule="agreement/two-values", anomaly="Divergence")
        yield replace(violation, values=(old, new), details={"pattern": name, "key": key})
        if len(reported) > MAX_VIOLATIONS:
            return


def _decreases(
    case: Case, excused: list[Excuse], run: Recording, name: str, matches: Iterable[Claim], across_restarts: bool
) -> Iterator[Violation]:
    """Compare each number with the previous one of its process and key. Several, such as ``3 17``, compare in order.

    A decrease that damage to the node's files explains is added to ``excused``.
    """
    last: dict[tuple[str, int, str], _Reading] = {}
    for line, key, value in matches:
        if not value:
            continue
        incarnation = 0 if across_restarts else line.incarnation
        owner = (line.source, incarnation, key)
        numbers = tuple(map(_number, value.split()))
        now = _Reading(line, value, numbers)
        previous = last.get(owner, now)
        last[owner] = now
        if numbers >= previous.numbers:
            continue
        before = previous.line
        restarted = line.incarnation != before.incarnation
        subject = f"{name} {key}".strip()
        text = (
            f"{subject} on {line.source} fell from {previous.text} (at {seconds(before.time_ns)}) "
            f"to {value} (at {seconds(line.time_ns)}){' after a restart' if restarted else ''}"
        )
        losses = damages(case, line.node, case.started_ns + line.time_ns)
        if restarted and any(case.started_ns + before.time_ns <= loss.end_ns for loss in losses):
            excused.append(Excuse("state/rollback-after-damage", text))
            continue
        violation = run.violation(text, before, line, rule="agreement/decreased", anomaly="Rollback")
        yield replace(violation, values=(previous.text, value), details={"pattern": name, "key": key})


def _number(text: str) -> float:
    try:
        return int(text, 16 if text[:2].lower() == "0x" else 10)
    except ValueError:
        try:
            return float(text)
        except ValueError:
            raise _NotANumber(repr(shortened(text, 40))) from None
