"""FlightLimit: how many bytes a leader may have in flight, like TCP's congestion window.

After an outage, all waiting commands are proposed at once. If heartbeats queued behind them on a slow link, the leader
would lose its quorum, and the next one would inherit the same burst.

Rules
* The limit starts small. While it holds proposals back and votes come promptly, it doubles with each round trip.
* While votes come late, it halves with each round trip.
* Votes that are late even at the smallest limit are not late because of it. They set the new standard.
"""

SMALLEST_BYTES = 1 << 12


class FlightLimit:
    def __init__(self, largest_bytes: int, heartbeat_ns: int) -> None:
        self.largest_bytes = largest_bytes
        self.heartbeat_ns = heartbeat_ns
        self.limit_bytes = SMALLEST_BYTES
        self.usual_ns = 0
        """How long a value takes to be chosen if it waits behind few others."""

    def note_chosen(self, size_bytes: int, took_ns: int, sync_ns: int) -> None:
        """Call this only while the limit holds proposals back. Any vote may have waited for one more sync."""
        self.usual_ns = min(self.usual_ns, took_ns)
        if took_ns <= self.usual_ns + self.heartbeat_ns + sync_ns:
            self.limit_bytes = min(self.largest_bytes, self.limit_bytes + size_bytes)
        elif self.limit_bytes > SMALLEST_BYTES:
            self.limit_bytes = max(SMALLEST_BYTES, self.limit_bytes - size_bytes // 2)
        else:
            self.usual_ns = took_ns
