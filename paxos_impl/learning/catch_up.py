"""Catch-up client: notices that chosen values are missing, and requests them from the peers.

Rules (Paxos Made Live, section 4.2)
* Heartbeats carry the commit index, so a learner notices when it misses even **the last value**.
* It requests missing values at a limited rate, from one peer after the other.
"""

from paxos_impl.learning.chosen import ChosenValues
from paxos_impl.learning.fetcher import SnapshotFetcher
from paxos_impl.messages import NO_NODE, CatchUp, Learn, value_bytes
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context

SMALL_PAGE_BYTES = 1 << 10


class CatchUpClient(Component):
    def __init__(self, context: Context, chosen: ChosenValues, fetcher: SnapshotFetcher) -> None:
        super().__init__(context)
        self.chosen = chosen
        self.fetcher = fetcher
        self.known_commit = 0
        """The highest commit index that any node has reported. ``commit_source`` is that node."""
        self.commit_source = NO_NODE
        self.asked = 0
        """The number of requests made in the current rotation through the peers. It selects the next peer."""
        self.learned_when_asked = 0
        self.unanswered = 0
        """The requests since the last progress."""
        self.pages_received = 0
        """Pages of chosen values received since the last request."""
        self.was_page_small = False
        self.progress_ns = 0
        """When this learner last received missing data, or learned of a peer that has it."""
        self.on_timer("catch_up", self.on_catch_up_due)

    def is_behind(self) -> bool:
        return self.chosen.learned < self.known_commit

    def raise_commit(self, source: int, commit: int) -> None:
        if commit > self.known_commit:
            self.known_commit, self.commit_source = commit, source

    def ask_soon(self) -> None:
        """Values may still be in flight, so wait for a heartbeat interval before requesting them."""
        if "catch_up" not in self.context.timers:
            self.set_timer("catch_up", self.config.heartbeat_ns)

    def ask_first(self, source: int, commit: int) -> None:
        """Node ``source`` has a snapshot that covers ``commit``: ask it at once, before the others."""
        if commit > self.chosen.learned:
            self.known_commit = max(self.known_commit, commit)
            self.commit_source = source
            self.asked = 0
            self.note_progress()
            self.set_timer("catch_up", 0)

    def on_new_leader(self) -> None:
        """Its phase 1 may have found values that no peer had, so the backoff ends, and it is asked next."""
        has_backed_off = self.unanswered >= len(self.config.learners)
        self.asked = self.unanswered = 0
        if has_backed_off and self.is_behind():
            self.set_timer("catch_up", self.config.retransmit_ns)

    def note_progress(self) -> None:
        self.progress_ns = self.context.now_ns
        self.unanswered = 0

    def on_catch_up_due(self) -> None:
        """Ask one peer after the other, one per retransmission interval, until nothing is missing."""
        if self.is_behind() and not self.fetcher.retry():
            self.ask_next_peer()

    def ask_next_peer(self) -> None:
        """Non-members get no Accepts, and must fetch every value.

        In strict rotation they would mostly ask each other, so they keep asking the leader as long as they make
        progress.
        """
        learned = self.chosen.learned
        if learned > self.learned_when_asked and self.config.collapsed and self.node not in self.local.members().latest:
            self.asked = 0
        self.unanswered = 0 if learned > self.learned_when_asked else self.unanswered + 1
        self.learned_when_asked = learned
        self.asked += 1
        self.ask_for_values(self.catch_up_peer())

    def catch_up_peer(self) -> int:
        """First ask the peer that sent the commit index, then all other learners in turn."""
        peers = [peer for peer in self.config.learners if peer != self.node]
        if self.commit_source in peers:
            peers.remove(self.commit_source)
        if self.commit_source not in (NO_NODE, self.node):
            peers.insert(0, self.commit_source)
        return peers[(self.asked - 1) % len(peers)] if peers else self.node

    def ask_for_values(self, peer: int) -> None:
        self.pages_received = 0
        self.send_request(peer)

    def send_request(self, peer: int) -> None:
        self.send(peer, CatchUp(self.chosen.learned + 1))
        expects_little = self.was_page_small and self.known_commit - self.chosen.learned <= self.config.window
        self.set_timer("catch_up", self.context.timing.catch_up_wait_ns(self.unanswered, expects_little))

    def note_size(self, message: Learn) -> None:
        is_short = len(message.values) <= self.config.window
        self.was_page_small = is_short and sum(map(value_bytes, message.values)) <= SMALL_PAGE_BYTES

    def count_if_out_of_order(self, message: Learn) -> None:
        """A page after a gap brings no progress yet, but it is one of the pages that the request waits for."""
        if message.slot > self.chosen.learned + 1 and message.slot not in self.chosen.decided:
            self.pages_received += 1

    def request_more_values(self, source: int, message: Learn) -> None:
        """Send the next request once all pages of this one have arrived.

        A lost page is requested again after a timeout.
        """
        self.pages_received += 1
        if self.pages_received >= self.config.pages_at_once or message.slot + len(message.values) > message.commit:
            self.ask_for_values(source)
        else:
            self.set_timer("catch_up", self.config.retransmit_ns)

    def on_clock_set_back(self, by_ns: int) -> None:
        self.progress_ns -= by_ns
