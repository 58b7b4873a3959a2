"""Tells a backlog that is being worked off from results that merely keep changing, and from a worker that crawls."""

import math
from collections import defaultdict

from harness.checkers.case import Case
from harness.programs.checks import read_series
from harness.workloads.answers import comparable
lazy from harness.programs.servers.specifications.checking.visible_changes import Pace, VisibleChanges

SLOWER_THAN_MEAN = 3
SLOWER_THAN_CALM = 10
"""A backlog may shrink so much slower than changes appeared in the whole load, and before its first fault."""


class Backlog:
    """Follows one series of rounds of reads. Any change that the clients have sent may still be waiting for a worker."""

    def __init__(self) -> None:
        self.changes = 0
        self.allowed_ns = math.inf
        """How long the changes that the first round lacked may take. Infinite if they cannot be counted."""
        self._answers: dict[object, list[object]] = defaultdict(list)
        """Read -> its different answers so far."""
        self._visible: VisibleChanges | None = None

    def has_advanced(self, part: Case) -> bool:
        """Whether the latest round has an answer that its read never had, apart from what the specification ignores."""
        self.changes = sum(call.type != "fail" and not part.is_read(call) for call in part.calls)
        reads = read_series.last_round(part)
        if not self._answers:
            self._visible = VisibleChanges.of(part)
            if self._visible is not None:
                self.allowed_ns = max(map(_allowed_ns, self._visible.paces(reads)), default=math.inf)
        has_advanced = False
        for read in reads:
            earlier = self._answers[read.node, read.f, read.key, repr(read.value)]
            answer = self._visible.checked_part(read) if self._visible else comparable(read.result)
            if answer not in earlier:
                has_advanced |= bool(earlier)
                earlier.append(answer)
        return has_advanced


def _allowed_ns(pace: Pace) -> float:
    return pace.missing * min(SLOWER_THAN_MEAN * pace.mean_ns, SLOWER_THAN_CALM * pace.calm_ns)
