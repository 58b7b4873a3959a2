"""Panel: shared memory between the harness and its code in an agent's process. It outlives the process.

It holds what messages cannot carry because the agent may be paused or dead: clock offset and rate, disk faults, watched
events, and progress. Each word is a signed 64-bit number, accessed atomically.
"""

import time

WATCHED_KINDS = (
    "started",
    "stopped",
    "chosen",
    "applied",
    "installed",
    "snapshot",
    "promised",
    "accepted",
    "recovered",
    "recovered_round",
    "restored",
    "prepare",
    "leader",
    "propose",
    "step_down",
    "cut",
    "stale",
    "unreadable",
    "checkpoint_failed",
    "bounded",
    "appended",
    "synced",
    "sent_prepare",
    "sent_promise",
    "sent_accept",
    "sent_accepted",
    "memory_lost",
    "rejoined",
    "members",
    "read",
    "leased",
    "checksum",
    "state_damaged",
    "state_doubted",
    "state_trusted",
    "takeover",
)
"""Events at which an agent can be held. Each has a bit in ``Word.WATCHED``."""
WATCH_BITS = {kind: 1 << place for place, kind in enumerate(WATCHED_KINDS)}
RATE_ONE = 1_000_000_000


class Word:
    """Word indexes. The harness writes the first group, the agent's process the second. An Enum would be slower."""

    CLOCK_VERSION = 0
    """0: never set; odd: being changed."""
    CLOCK_SINCE_NS = 1
    CLOCK_READ_NS = 2
    """The clock's reading at CLOCK_SINCE_NS."""
    CLOCK_RATE = 3
    """Nanoseconds on the agent's clock per ``RATE_ONE`` real nanoseconds."""
    DISK_FULL = 4
    SLOW_SYNC_NS = 5
    FAIL_SYNCS = 6
    """The total number of syncs that must fail."""
    WATCHED = 7
    """A bit mask of the events at which the agent reports and waits."""
    GO = 8
    """The agent waits after its n-th report (counted in ``REPORTS``) until this word is at least n."""

    REPORTS = 16
    LED_NS = 17
    """When the agent last became leader (real time); 0: it does not lead."""
    APPLIED = 18
    """The slot applied last in this incarnation."""
    CHOSEN = 19
    """The highest slot learned in this incarnation."""
    SYNCS = 20
    SYNCS_FAILED = 21
    SYNCS_SLOWED = 22
    APPENDS_REFUSED = 23
    MEMBERS = 24
    """A bit mask of the latest members; 0 if they have never changed."""
    MEMBERS_SINCE = 25
    """The first slot of that membership."""
    USES_OTHER_CLOCK = 26
    """1 if the time that the agent gets has differed from this panel's clock."""


PANEL_BYTES = 512


class Panel:
    """One agent's panel. ``memory``: PANEL_BYTES of shared, writable memory."""

    def __init__(self, memory: memoryview) -> None:
        self.words = memory[:PANEL_BYTES].cast("q")

    # -- clock --------------------------------------------------------------------------------------------------------

    def now_ns(self) -> int:
        """The agent's clock: CLOCK_MONOTONIC with the injected offset and rate."""
        words = self.words
        while True:  # a sequence lock: read again if the supervisor was changing the clock meanwhile
            version = words[Word.CLOCK_VERSION]
            real_ns = time.monotonic_ns()
            if not version:
                return real_ns
            since_ns = words[Word.CLOCK_SINCE_NS]
            read_ns = words[Word.CLOCK_READ_NS]
            rate = words[Word.CLOCK_RATE]
            if not version & 1 and words[Word.CLOCK_VERSION] == version:
                return read_ns + (real_ns - since_ns) * rate // RATE_ONE

    def real_ns(self, duration_ns: int) -> int:
        """Convert a duration on the agent's clock to real time."""
        rate = self.words[Word.CLOCK_RATE]
        return duration_ns * RATE_ONE // rate if self.words[Word.CLOCK_VERSION] else duration_ns

    def set_clock(self, *, jump_ns: int, rate: float) -> None:
        """Move the agent's clock forward by ``jump_ns``, and run it at ``rate`` from now on."""
        words = self.words
        read_ns = self.now_ns()
        words[Word.CLOCK_VERSION] += 1
        words[Word.CLOCK_SINCE_NS] = time.monotonic_ns()
        words[Word.CLOCK_READ_NS] = read_ns + jump_ns
        words[Word.CLOCK_RATE] = round(rate * RATE_ONE)
        words[Word.CLOCK_VERSION] += 1
