"""SyncTimes: how long this node's latest syncs took. Adaptive timeouts and takeovers are based on it."""

LONGEST_TIMEOUTS = 4
"""A sync counts as at most this many election timeouts longer than the one before it.

A process that was paused during a sync must not conclude that the disks are that slow.
"""


class SyncTimes:
    def __init__(self, election_timeout_ns: int) -> None:
        self.longest_step_ns = LONGEST_TIMEOUTS * election_timeout_ns
        self.began_ns: int | None = None
        """When the running sync began; None if there is none."""
        self.ended_ns = 0
        self.latest_ns = 0
        self.previous_ns = 0

    def end(self, now_ns: int) -> None:
        if self.began_ns is not None:
            self.previous_ns = self.latest_ns
            self.latest_ns = max(0, now_ns - self.began_ns)
            self.ended_ns = now_ns
            self.began_ns = None

    def usual_ns(self) -> int:
        """The time of a sync, ignoring a single slow one."""
        return min(self.latest_ns, self.previous_ns or self.latest_ns)

    def bounded_latest_ns(self) -> int:
        return min(self.latest_ns, self.previous_ns + self.longest_step_ns)

    def allowance_ns(self, since_ns: int, now_ns: int) -> int:
        """How much longer to wait for a peer that has been silent since ``since_ns``, if its disk is like this one.

        A message may wait for the sync that is running, and then for the next. A sync that ended long before the
        silence began says nothing about it.
        """
        sync_ns = 0
        if self.ended_ns + self.latest_ns >= since_ns:
            sync_ns = self.bounded_latest_ns()
        if self.began_ns is not None:
            running_ns = min(now_ns - self.began_ns, self.latest_ns + self.longest_step_ns)
            sync_ns = max(sync_ns, running_ns)
        return 2 * sync_ns

    def on_clock_set_back(self, by_ns: int) -> None:
        self.ended_ns -= by_ns
        if self.began_ns is not None:
            self.began_ns -= by_ns
