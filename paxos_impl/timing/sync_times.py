"""SyncTimes: how long this node's latest syncs took. Adaptive timeouts and takeovers are based on it.

A pause or a clock jump during a sync looks exactly like a slow disk, and only another sync can tell them apart.
So a node that is waiting longer because of a slow sync repeats a record in its log, and times that too.
"""


class SyncTimes:
    def __init__(self, election_timeout_ns: int) -> None:
        self.timeout_ns = election_timeout_ns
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

    def allowance_ns(self, since_ns: int, now_ns: int) -> int:
        """How much longer to wait for a peer that has been silent since ``since_ns``, if its disk is like this one.

        A message may wait for the sync that is running, and then for the next. A sync that ended long before the
        silence began says nothing about it.
        """
        sync_ns = 0
        if self.ended_ns + self.latest_ns >= since_ns:
            sync_ns = self.latest_ns
        if self.began_ns is not None:
            sync_ns = max(sync_ns, now_ns - self.began_ns)
        return 2 * sync_ns

    def needs_new_sample(self, since_ns: int, now_ns: int) -> bool:
        """Whether a wait that began at ``since_ns`` would go on for long, only because of a sync that is over."""
        overdue_ns = now_ns - since_ns - self.timeout_ns
        if overdue_ns < 0 or self.began_ns is not None:
            return False
        idle_ns = now_ns - self.ended_ns
        left_ns = self.allowance_ns(since_ns, now_ns) - overdue_ns
        return min(idle_ns, left_ns) > self.timeout_ns // 2

    def on_clock_set_back(self, by_ns: int) -> None:
        self.ended_ns -= by_ns
        if self.began_ns is not None:
            self.began_ns -= by_ns
