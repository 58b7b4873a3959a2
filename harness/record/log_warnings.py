"""Warnings: the exceptions and error messages that nodes logged under faults. They never change a verdict.

A message that is also logged without faults is routine, and no warning, unless it shows a programming error.
"""

import re
from collections.abc import Iterable
from typing import Literal, get_args

import msgspec
from msgspec.structs import replace

Kind = Literal["exception", "error", "network"]
"""From the most to the least remarkable.

``network`` is a lost connection or a timeout, which faults are expected to cause.
"""
MAX_WARNINGS = 200
MAX_WITHOUT_FAULTS = 2000
_PROGRAMMING_ERROR = re.compile(
    r"(NullPointer|IndexOutOfBounds|ConcurrentModification|ClassCast)Exception|StackOverflowError"
    r"|\b(Attribute|Index|Name|Type|UnboundLocal)Error\b"  # Python
    r"|\bruntime error: "  # Go
)
"""A race that faults provoke can also occur while a cluster starts. One such run must not hide it in a campaign."""


class LogWarning(msgspec.Struct, frozen=True):
    message: str
    """The message, with ``*`` in place of numbers and ids. For an exception it ends with the innermost function."""
    kind: Kind
    example: str
    """The first such line. ``seed``, ``node`` and ``time_ns`` say where it was logged."""
    seed: int
    node: str
    time_ns: int
    count: int = 1
    runs: int = 1


class LogWarnings(msgspec.Struct, frozen=True):
    """The warnings of one run, or of several runs after ``merge``."""

    under_faults: tuple[LogWarning, ...] = ()
    """Ordered by kind. Within a kind, programming errors come first, and then the rarest."""
    without_faults: tuple[str, ...] = ()
    """The masked messages that were logged before the first fault. They are not warnings."""
    truncated: bool = False
    """Whether messages were left out because there were too many."""

    @classmethod
    def of(cls, logged: Iterable[LogWarning], without_faults: Iterable[str], truncated: bool = False) -> LogWarnings:
        usual = {message for message in without_faults if not _PROGRAMMING_ERROR.search(message)}
        warnings = sorted((warning for warning in logged if warning.message not in usual), key=_rank)
        truncated |= len(warnings) > MAX_WARNINGS or len(usual) > MAX_WITHOUT_FAULTS
        return cls(tuple(warnings[:MAX_WARNINGS]), tuple(sorted(usual)[:MAX_WITHOUT_FAULTS]), truncated)

    def merge(self, other: LogWarnings) -> LogWarnings:
        """Add up the counts, and drop the messages that either side logged without faults."""
        merged = {warning.message: warning for warning in self.under_faults}
        for new in other.under_faults:
            if old := merged.get(new.message):
                merged[new.message] = replace(old, count=old.count + new.count, runs=old.runs + new.runs)
            else:
                merged[new.message] = new
        return self.of(merged.values(), self.without_faults + other.without_faults, self.truncated or other.truncated)

    @property
    def notable(self) -> list[LogWarning]:
        return [warning for warning in self.under_faults if warning.kind != "network"]

    @property
    def about_network(self) -> list[LogWarning]:
        return [warning for warning in self.under_faults if warning.kind == "network"]


def _rank(warning: LogWarning) -> tuple[int, bool, int, str]:
    is_ordinary = not _PROGRAMMING_ERROR.search(warning.message)
    return get_args(Kind).index(warning.kind), is_ordinary, warning.count, warning.message
