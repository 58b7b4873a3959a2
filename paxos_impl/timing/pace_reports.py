"""PaceReports: which followers a leader reports its pace to (``takeover.py``).

Each report makes a follower probe, and a leader may be slow because its links are full. So reports are rationed.

Rules
* A follower gets reports only while the leader is much slower than the pace in that follower's last reply.
* **A reply expires**, because the follower may become faster. If it is much slower than the cluster has been, it expires
  soon, and later each time.
* A follower that neither replies nor takes over gets one report for each election timeout.
"""

from paxos_impl.runtime.config import Config
from paxos_impl.timing.backoff import Backoff
from paxos_impl.timing.mechanism import Mechanism
from paxos_impl.timing.views import ProcessView

GAIN_PER_HEARTBEAT = 10
"""A gain below the heartbeat interval divided by this is noise, however large the ratio."""
REPLY_TIMEOUTS = 30
"""A reply is valid for at most this many election timeouts."""
EAGER_TIMEOUTS = 4
"""For this long, a silent follower gets a report with every heartbeat. That is enough for a takeover."""


def is_much_slower(config: Config, pace_ns: int, than_ns: int) -> bool:
    return pace_ns > 2 * than_ns + config.heartbeat_ns // GAIN_PER_HEARTBEAT


class _Follower:
    __slots__ = ("compares_ns", "expiry", "pace_ns", "unanswered")

    def __init__(self, timeout_ns: int) -> None:
        self.pace_ns = 0
        self.compares_ns = 0
        """When it was sent the second report since its last reply."""
        self.expiry = Backoff(timeout_ns, REPLY_TIMEOUTS * timeout_ns)
        self.unanswered = 0
        """The heartbeats since its last reply at which it might have been much faster."""


class PaceReports(Mechanism):
    """Each leadership has its own."""

    def __init__(self, context: ProcessView) -> None:
        super().__init__(context)
        timeout_ns = self.config.election_timeout_ns
        self.followers = {node: _Follower(timeout_ns) for node in self.config.proposers if node != self.node}
        self.beats_per_timeout = max(1, timeout_ns // self.config.heartbeat_ns)

    def recipients(self, pace_ns: int) -> list[int]:
        """Call this at most once for each heartbeat."""
        recipients = []
        for node, follower in self.followers.items():
            if is_much_slower(self.config, pace_ns, follower.pace_ns) or follower.expiry.is_due(self.context.now_ns):
                timeouts, beats = divmod(follower.unanswered, self.beats_per_timeout)
                follower.unanswered += 1
                if follower.unanswered == 2:
                    follower.compares_ns = self.context.now_ns
                if timeouts < EAGER_TIMEOUTS or beats == 0:
                    recipients.append(node)
        return recipients

    def is_urgent(self, node: int) -> bool:
        """Whether the quickest takeover needs this report, so that ``Spacing`` must not hold it back.

        The first report makes the follower probe. It compares at the second, and decides an election timeout later.
        """
        follower = self.followers[node]
        overdue_ns = self.context.now_ns - follower.compares_ns - self.config.election_timeout_ns
        return follower.unanswered == 2 or 0 <= overdue_ns < 2 * self.config.heartbeat_ns

    def note_reply(self, source: int, pace_ns: int, best_ns: int) -> None:
        """``best_ns``: the best pace that this node has ever had."""
        follower = self.followers.get(source)
        if follower is None or not follower.unanswered:
            return
        expiry = follower.expiry
        if not is_much_slower(self.config, pace_ns, best_ns):
            expiry.wait_ns = expiry.longest_ns
        elif not is_much_slower(self.config, follower.pace_ns, best_ns):
            expiry.reset()  # it has just become slow
        expiry.note_attempt(self.context.now_ns)
        follower.pace_ns = pace_ns
        follower.unanswered = 0
