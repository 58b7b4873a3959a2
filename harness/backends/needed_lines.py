"""Chooses the lines that stay when the middle of a long log is dropped: those that a check reads.

These are the matches of the system's patterns, assertions, and a runtime's reports of bugs with the lines around them.
"""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from functools import cached_property
from itertools import accumulate

from harness.programs.checks.runtime_errors import starts_report
from harness.record import assertions
from harness.record.line_matches import allowing_padding
from harness.record.log_format import ABRIDGED, LOAD_BEGINS, STAMP
from harness.record.log_lines import searchable_lines
from harness.record.pattern_search import first_match
lazy from harness.system_kind import kind_declared_by
lazy from harness.systems.loading.declared import declared_by
lazy from harness.systems.system import System

CONTEXT_BYTES = 128 << 10
"""How much stays on each side of a report of a bug, for its stack and its reason."""
_STAMP = re.compile(STAMP.pattern.encode(), re.MULTILINE)


def patterns_of(system: System) -> tuple[str, ...]:
    """The regular expressions of a system file that the checks look for in the logs."""
    bug_line = re.compile(system.bug_line or "").pattern
    patterns = (*declared_by(system).patterns, bug_line, *kind_declared_by(system).line_patterns(system))
    return tuple(filter(None, patterns))


class NeededLines:
    """Chooses from one log, part by part. Its first part begins as if a report had come just before it."""

    def __init__(self, patterns: Iterable[str]) -> None:
        self._sources = tuple(patterns)
        self._owed_bytes = CONTEXT_BYTES
        """The context of the last report that lies in the next part."""

    @cached_property
    def _patterns(self) -> list[re.Pattern[str]]:
        """Few logs grow long enough to need them."""
        exact = [re.compile(pattern) for pattern in self._sources]
        return list(dict.fromkeys([*exact, *map(allowing_padding, exact)]))

    def among(self, lines: Sequence[bytes], count: int) -> list[int]:
        """The positions of the needed ones among the first ``count`` of these stamped lines.

        The others are only searched for reports. They must be the first of the next call.
        """
        starts = list(accumulate(map(len, lines), initial=0))
        searched = bisect_right(starts, starts[count] + CONTEXT_BYTES)
        texts = searchable_lines(_STAMP.sub(b"", b"".join(lines[:searched])))
        matching = set(filter(self._is_read, set(texts[:count])))
        needed = {position for position in range(count) if texts[position] in matching}
        covered = bisect_left(starts, self._owed_bytes, hi=count)
        needed.update(range(covered))
        until_bytes = self._owed_bytes
        beginnings = {text for text in set(texts) if starts_report(text.removesuffix("\n"))}
        for report in (position for position, text in enumerate(texts) if text in beginnings):
            until_bytes = max(until_bytes, starts[report + 1] + CONTEXT_BYTES)
            first = max(covered, bisect_right(starts, starts[report] - CONTEXT_BYTES) - 1)
            covered = bisect_left(starts, until_bytes, hi=count)
            needed.update(range(first, covered))
        self._owed_bytes = max(0, until_bytes - starts[count])
        return sorted(needed)

    def _is_read(self, text: str) -> bool:
        """A line that a pattern misses only for its padding or its length stays too, because the checks report that."""
        if assertions.KEY in text or LOAD_BEGINS in text:
            return True
        variants = {text, text.replace("\0", "").replace(ABRIDGED, "")}
        return any(first_match(pattern, variant) for pattern in self._patterns for variant in variants)
