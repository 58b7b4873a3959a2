"""FullLink: a leader notices that a link carries about as many messages as its heartbeats, and loses the rest.

The gaps on such a link are too short for it to be slow (``slow_links.py``). But heartbeats keep its queue full, so most
Accepts are lost. Each command that times out meanwhile adds further slots, and the leader never catches up.

Rules
* A link is **full** if votes and other answers arrive at even intervals, and more messages were sent than have arrived.
  Only a queue spaces votes like that: random losses leave uneven gaps, and a slow disk releases them together.
* It counts as full **for a fixed time**. The leader then sends less, so the arrivals no longer show what the link carries.
"""

from collections import deque
from typing import NamedTuple

from paxos_impl.runtime.config import Config

EVEN_GAPS = 6
UNEVENNESS = 1.5
"""Of even gaps, the longest is at most this many times the shortest."""
SHORTEST_GAP_HEARTBEATS = 0.45
"""A faster link has room for an Accept between any two heartbeats."""
LONGEST_GAP_HEARTBEATS = 1.5
"""Longer than the shortest gap of a slow link, so that no rate falls between the two."""
VOTES = 2
"""Answers to heartbeats arrive evenly on any link."""
UNANSWERED = 2
FULL_TIMEOUTS = 10


class _Gap(NamedTuple):
    length_ns: int
    sent: int
    """How many messages this node sent to the peer meanwhile."""
    ends_with_vote: bool


class FullLink:
    def __init__(self, config: Config) -> None:
        self.config = config
        self.gaps: deque[_Gap] = deque(maxlen=EVEN_GAPS)
        self.sent = 0
        """Since the latest arrival."""
        self.until_ns: int | None = None

    def note_arrival(self, now_ns: int, gap_ns: int, is_vote: bool) -> None:
        if SHORTEST_GAP_HEARTBEATS <= gap_ns / self.config.heartbeat_ns <= LONGEST_GAP_HEARTBEATS:
            self.gaps.append(_Gap(gap_ns, self.sent, is_vote))
        else:
            self.gaps.clear()
        self.sent = 0
        if len(self.gaps) == EVEN_GAPS and self._gaps_show_full_queue():
            self.until_ns = now_ns + FULL_TIMEOUTS * self.config.election_timeout_ns

    def _gaps_show_full_queue(self) -> bool:
        lengths_ns = [gap.length_ns for gap in self.gaps]
        are_even = max(lengths_ns) <= UNEVENNESS * min(lengths_ns)
        votes = sum(gap.ends_with_vote for gap in self.gaps)
        unanswered = sum(gap.sent for gap in self.gaps) - len(self.gaps)
        return are_even and votes >= VOTES and unanswered >= UNANSWERED

    def is_full(self, now_ns: int) -> bool:
        return self.until_ns is not None and now_ns <= self.until_ns
