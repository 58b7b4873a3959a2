"""Reads the lines that accept a cost, and computes their ceilings.

* `work per command +15%` raises the ceiling of each metric with those words in its name. Such lines compound, so the
  lines of several commits accept those commits together, whichever earlier commit they are compared with.
* `memory growth <= 4 kB` sets it. This is for a cost that was near zero.
* Words alone have no ceiling.
"""

import math
import re
import textwrap
from collections.abc import Sequence
from functools import cache
from typing import NamedTuple

from harness.regression.units import Unit

TRAILER = "Gate-Accept"
SYNTAX = "write it like `syncs per command +20%` or `memory growth <= 4 kB`"
_TRAILER_LINE = re.compile(
    rf"^([ \t]*)(?:[*-] +)*{TRAILER}:[ \t]*(\S.*?)(?: \([#!]\d+\))*[ \t\r]*$", re.IGNORECASE | re.MULTILINE
)
"""A squash on a server puts a bullet before each subject, and the number of the pull request after the title."""
_SQUASHED_COMMIT = re.compile(r"^commit [0-9a-f]{40,}\n(?:\w+: .*\n)+((?:\n| {4}.*)+)", re.MULTILINE)
"""How `git merge --squash` quotes a message."""
_NUMBER = r"(?:\d{1,3}(?:,\d{3})+|\d+)(?:\.\d+)?(?:e-\d+)?"
_INCREASE = re.compile(rf"([^+<=≤%]+?)(?: ?\+ ?| )({_NUMBER}) ?%")
_LIMIT = re.compile(rf"([^+<=≤%]+?) ?(?:<=|≤) ?({_NUMBER}) ?(\S*)")
_ATTEMPTED_NUMBER = re.compile(r"[+<=≤%]")
_UNITS: dict[str, tuple[Unit, float]] = {
    "": ("", 1),
    "%": ("share", 0.01),
    "b": ("bytes", 1),
    "kb": ("bytes", 1e3),
    "mb": ("bytes", 1e6),
    "gb": ("bytes", 1e9),
    "ns": ("ns", 1),
    "us": ("ns", 1e3),
    "µs".casefold(): ("ns", 1e3),
    "ms": ("ns", 1e6),
    "s": ("ns", 1e9),
}


class Acceptance(NamedTuple):
    words: str
    factor: float = 1.0
    limit: float = 0.0
    unit: Unit | None = None
    """If it is set, only metrics with this unit are meant."""

    @property
    def is_unlimited(self) -> bool:
        return self.limit == math.inf

    def names(self, metric: str, unit: Unit) -> bool:
        return self.unit in (None, unit) and (self.words == "all" or self.words in metric.casefold())


@cache
def parse(line: str) -> Acceptance | None:
    """``line`` is what follows `Gate-Accept:` or `--accept`. None if it is malformed."""
    text = " ".join(line.casefold().split()).removeprefix(f"{TRAILER.casefold()}: ")
    if increase := _INCREASE.fullmatch(text):
        return Acceptance(increase[1], factor=1 + _number(increase[2]) / 100)
    if (limit := _LIMIT.fullmatch(text)) and limit[3] in _UNITS:
        unit, scale = _UNITS[limit[3]]
        return Acceptance(limit[1], limit=_number(limit[2]) * scale, unit=unit)
    if not text or _ATTEMPTED_NUMBER.search(text):
        return None
    return Acceptance(text, limit=math.inf)


def _number(text: str) -> float:
    return float(text.replace(",", ""))


def lines_in(messages: str) -> tuple[str, ...]:
    """The lines of commit messages, squashed or not. An indented one without a number is taken for a quotation."""
    unquoted = _SQUASHED_COMMIT.sub(lambda commit: textwrap.dedent(commit[1]), messages)
    found = _TRAILER_LINE.findall(unquoted)
    return tuple(line for indent, line in found if not indent or _ATTEMPTED_NUMBER.search(line))


def ceiling(metric: str, unit: Unit, before: float, lines: Sequence[str]) -> float | None:
    """How far the metric may grow from ``before``; None if no line names it. The oldest line comes first."""
    acceptances = [one for one in map(parse, lines) if one and one.names(metric, unit)]
    if not acceptances:
        return None
    highest = before
    for acceptance in acceptances:
        highest = max(highest * acceptance.factor, acceptance.limit)
    return highest
