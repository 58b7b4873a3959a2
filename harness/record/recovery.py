"""How long the service took to recover after a moment, such as the start or the heal of a fault."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from itertools import accumulate, pairwise

from harness.record.availability import Attempt, Availability
from harness.record.periods import total_ns
from harness.record.rows import FaultEvent


def fault_starts_ns(faults: Iterable[FaultEvent], zero_ns: int) -> list[int]:
    return [row.time_ns - zero_ns for row in faults if row.edge == "begin"]


class Recovery:
    """``attempts`` are the operations from which ``measured`` was computed. Times are in ns since the run began."""

    def __init__(self, attempts: Sequence[Attempt], measured: Availability, starts_ns: Iterable[int]) -> None:
        """``starts_ns``: when the faults began."""
        self._starts_ns = list(starts_ns)
        self._measured = measured
        self._last_sent_ns = max((attempt.sent_ns for attempt in attempts), default=0)
        successes = sorted((attempt.ended_ns, attempt.sent_ns) for attempt in attempts if attempt.ok)
        self._successes_ns = [ended_ns for ended_ns, _ in successes]
        self._newest_sent_ns = list(accumulate((sent_ns for _, sent_ns in successes), max))
        """For each success, when the newest request that had succeeded by then was sent."""

    def after_ns(self, moment_ns: int | None) -> int | None:
        """The time until requests succeed again, and go on doing so for the outage threshold. None if they never do."""
        if moment_ns is None:
            return None
        resumed_ns = self._resumed_ns(moment_ns)
        recovered_ns = None if resumed_ns is None else self._steady_ns(resumed_ns)
        return None if recovered_ns is None else recovered_ns - moment_ns

    def _steady_ns(self, recovered_ns: int) -> int | None:
        """Skip the outages that follow closely. None if the last of them did not end with a success."""
        outages = self._measured.outages
        following = bisect_right(outages, recovered_ns, key=lambda outage: outage[1])
        for begin_ns, end_ns in outages[following:]:
            if begin_ns - recovered_ns > self._measured.threshold_ns:
                break
            recovered_ns = end_ns
        return recovered_ns if recovered_ns <= self._successes_ns[-1] else None

    def after_start_ns(self, begin_ns: int | None, end_ns: int | None) -> int | None:
        """Like ``after_ns``, for the start of a fault.

        A fault may act late, or again and again. If most of its outages follow the first recovery, the last one counts.
        """
        first_ns = self.after_ns(begin_ns)
        if begin_ns is None or first_ns is None:
            return None
        _, load_end_ns = self._measured.period
        healed_ns = load_end_ns if end_ns is None else end_ns
        next_fault_ns = min((start_ns for start_ns in self._starts_ns if start_ns > begin_ns), default=load_end_ns)
        relapses = [
            (since_ns, until_ns)
            for since_ns, until_ns in self._measured.outages
            if begin_ns + first_ns <= since_ns < healed_ns and until_ns <= next_fault_ns
        ]
        if total_ns(relapses) <= max(first_ns, self._measured.threshold_ns):
            return first_ns
        _, last_end_ns = relapses[-1]
        recovered_ns = self._steady_ns(last_end_ns)
        return None if recovered_ns is None else recovered_ns - begin_ns

    def _resumed_ns(self, moment_ns: int) -> int | None:
        """Replies that were on their way prove nothing; only the success of a later request does.

        The service resumed at the end of the longest gap before that success.
        """
        first = bisect_left(self._successes_ns, moment_ns)
        proof = bisect_left(self._newest_sent_ns, moment_ns)
        if proof == len(self._successes_ns) and self._last_sent_ns >= moment_ns:
            return None
        gaps = list(pairwise([moment_ns, *self._successes_ns[first : proof + 1]]))
        if not gaps:
            return None
        _, resumed_ns = max(gaps, key=lambda gap: gap[1] - gap[0])
        return resumed_ns
