"""Tells a backlog that is being worked off from results that merely keep changing."""

from collections import defaultdict

from harness.checkers.blackbox import read_series
from harness.checkers.case import Case
from harness.workloads.answers import comparable


class Backlog:
    """Follows one series of rounds of reads. Any change that the clients have sent may still be waiting for a worker."""

    def __init__(self) -> None:
        self.changes = 0
        self._answers: dict[object, list[object]] = defaultdict(list)
        """Read -> its different answers so far."""

    def has_advanced(self, part: Case) -> bool:
        """Whether the latest round has an answer that its read never had. A flapping result is no progress."""
        self.changes = sum(call.type != "fail" and not part.is_read(call) for call in part.calls)
        has_advanced = False
        for read in read_series.last_round(part):
            earlier = self._answers[read.node, read.f, read.key, repr(read.value)]
            answer = comparable(read.result)
            if answer not in earlier:
                has_advanced |= bool(earlier)
                earlier.append(answer)
        return has_advanced
