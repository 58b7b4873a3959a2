"""Spacing: a request is not repeated to a peer faster than that peer answers.

Pre-votes, Prepares and pace reports are repeated at about the rate of heartbeats, in case they are lost. On a
link that carries fewer messages than that, the copies would crowd out everything else, including their own answers.

Rules
* A peer gets **one request of each kind in two round trips**, and at least one per election timeout.
* Only **late answers** count. Silence may be a loss or a partition, after which the next request should arrive soon.
"""

from collections.abc import Iterable

from paxos_impl.timing.mechanism import Mechanism
from paxos_impl.timing.views import ProcessView

LONGEST_TIMEOUTS = 0.75
"""The longest wait. A leader that keeps pausing may double it, and its reports must stay within ``GAP_TIMEOUTS``."""
REMEMBERED_ROUNDS = 6
"""An answer to an older round is about an election timeout late, or more."""


class Spacing(Mechanism):
    def __init__(self, context: ProcessView) -> None:
        super().__init__(context)
        self.began_ns: dict[int, int] = {}
        """When each recent round of ``round_trips.py`` began. Slow peers answer after a round is complete."""
        self.forgotten = 0
        """The latest round that was removed from those. Heartbeats count up from 1, and probes down from -1."""
        self.round_trip_ns: dict[int, int] = {}
        """Peer -> how long its latest answer took."""
        self.sent_ns: dict[tuple[int, type], int] = {}
        """(peer, kind of request) -> when the latest one was sent."""

    def note_round(self, key: int) -> None:
        if len(self.began_ns) >= REMEMBERED_ROUNDS:
            self.forgotten = next(iter(self.began_ns))
            del self.began_ns[self.forgotten]
        self.began_ns[key] = self.context.now_ns

    def note_answer(self, peer: int, key: int) -> None:
        if key in self.began_ns:
            self.round_trip_ns[peer] = self.context.now_ns - self.began_ns[key]
        elif 0 < key <= self.forgotten or self.forgotten <= key < 0:
            self.round_trip_ns[peer] = self.config.election_timeout_ns

    def take_due(self, kind: type, peers: Iterable[int]) -> list[int]:
        """Those of the peers that get a request of this kind now."""
        now_ns = self.context.now_ns
        due = []
        for peer in peers:
            wait_ns = min(2 * self.round_trip_ns.get(peer, 0), LONGEST_TIMEOUTS * self.config.election_timeout_ns)
            if (peer, kind) not in self.sent_ns or now_ns - self.sent_ns[peer, kind] >= wait_ns:
                self.sent_ns[peer, kind] = now_ns
                due.append(peer)
        return due

    def on_clock_set_back(self, by_ns: int) -> None:
        """Measurements across the jump would be wrong, so start again."""
        self.began_ns = {}
        self.round_trip_ns = {}
        self.sent_ns = {}
