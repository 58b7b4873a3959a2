"""Writes the lines that would accept what a gate has measured."""

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from statistics import median_low

from harness.regression.acceptance import parse
from harness.regression.result import Comparison, Finding, GateResult
from harness.regression.units import written

MIN_SCENARIOS_FOR_ONE_LINE = 4
HEADROOM_ERRORS = 2
"""A line leaves room for half the tolerance and this many standard errors, so that it holds with other seeds."""
_ROUNDING = 1.005
"""Writing a value with three digits lowers it by less than this factor."""


def proposed_lines(result: GateResult) -> list[str]:
    """The lines to add to those with a number. They accept each metric that is worse, or has grown and is undecided."""
    proposed: list[str] = []
    for comparison, accepted in result.judged:
        if not comparison.hard:
            continue
        numbered = [line for line in accepted if (one := parse(line)) and not one.is_unlimited]
        if comparison.against:  # an earlier commit's line cannot be replaced any more
            numbered += [line for line in accepted if line not in (*numbered, *result.accepted)]
        proposed += _for_all_scenarios(comparison, [*numbered, *proposed])
        lines = [*numbered, *proposed]
        proposed += [_line(finding, lines) for finding in _grown(comparison, lines)]
    return proposed


def _grown(comparison: Comparison, lines: Sequence[str]) -> Iterator[Finding]:
    for finding in (*comparison.unaccepted("worse", lines), *comparison.unaccepted("unknown", lines)):
        if not finding.within_noise and (finding.head_value or 0) > (finding.base_value or 0):
            yield finding


def _for_all_scenarios(comparison: Comparison, lines: Sequence[str]) -> Iterator[str]:
    """A cost that has grown in most scenarios gets one line, which also covers those that the budget left out."""
    scenarios = Counter(finding.name for finding in comparison.findings)
    increases = defaultdict(list)
    for finding in _grown(comparison, lines):
        if not _was_near_zero(finding):
            increases[finding.name].append(_increase(finding, lines))
    for name, percentages in increases.items():
        if len(percentages) >= max(MIN_SCENARIOS_FOR_ONE_LINE, scenarios[name] / 2):
            yield f"{name} +{median_low(percentages)}%"


def _line(finding: Finding, lines: Sequence[str]) -> str:
    if _was_near_zero(finding):
        return f"{finding.metric} <= {written(_wanted_ceiling(finding) * _ROUNDING, finding.unit)}"
    return f"{finding.metric} +{_increase(finding, lines)}%"


def _was_near_zero(finding: Finding) -> bool:
    return (finding.base_value or 0) <= finding.slack


def _increase(finding: Finding, lines: Sequence[str]) -> int:
    """The percentage by which the ceiling must rise."""
    ceiling = finding.ceiling(lines) or finding.base_value
    assert ceiling
    return math.ceil(100 * (_wanted_ceiling(finding) / ceiling - 1))


def _wanted_ceiling(finding: Finding) -> float:
    assert finding.head_value is not None
    tolerated = max(finding.tolerance * finding.head_value, finding.slack)
    return finding.head_value + tolerated / 2 + HEADROOM_ERRORS * finding.standard_error
