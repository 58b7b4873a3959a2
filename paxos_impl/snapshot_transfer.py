"""Snapshot transfer, page by page, for peers that need slots which have been compacted.

Rules
* A node fetches one snapshot from one peer at a time, because pages of different snapshots cannot be combined.
* A peer can finish fetching a snapshot even if newer ones are taken meanwhile.
* While a peer fetches a large snapshot, the values after it stay in memory for one more snapshot interval. Otherwise a peer
  that is only slightly faster than the clients would need one snapshot after another.

Source: Paxos Made Live, section 5.5.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import filterfalse, islice

from paxos_impl.agent import Context
from paxos_impl.messages import CatchUp, FetchPage, SnapshotPage
from paxos_impl.sessions import StateMachine
from paxos_impl.snapshots import LARGE_BYTES, Snapshots
from paxos_impl.tally import QuorumTest, Tally

PAGES_ON_THE_WAY = 8
"""How many snapshot pages may be requested and not yet received."""

SILENT_TIMEOUTS = 2
READING_NS_PER_BYTE = 20
"""Values are kept for a silent peer for ``SILENT_TIMEOUTS`` election timeouts, plus this time per snapshot byte."""

FETCH_TRIES = 3
"""How often a stalled transfer is retried before the next peer is asked."""


class SnapshotTransfer(Snapshots):
    def __init__(self, context: Context, machine: StateMachine, make_tally: Callable[[QuorumTest], Tally]) -> None:
        super().__init__(context, machine, make_tally)
        self.known_commit = 0
        self.news_ns = 0
        """When missing data last arrived, or a peer that has it became known."""
        self.pages: dict[int, bytes] = {}
        self.pages_of: tuple[int, int] = (-1, 0)
        """(peer, slot) of the snapshot being fetched."""
        self.page_count = 0
        self.whole_up_to = 0
        """No page before this one is missing."""
        self.page_came_ns = 0
        self.pages_asked: dict[int, int] = {}
        """Page -> when it was last requested."""
        self.fetch_tries = 0
        """Retries since the last page arrived."""
        self.served: dict[int, tuple[int, bytes]] = {}
        """Peer -> (slot, content) of the snapshot that it is fetching."""
        self.catching_up: dict[int, int] = {}
        """Lagging peer that has sent a request since the last compaction -> the slot up to which it has everything."""
        self.kept_above: int | None = None
        self.on_timer("kept", self.on_peers_silent)

    def keep_for(self, peer: int, slot: int) -> None:
        """Keep the values after ``slot``, which the peer will request soon or after it has loaded a snapshot."""
        size = len(self.snapshot_data)
        if size > LARGE_BYTES:
            self.catching_up[peer] = slot
            self.set_timer("kept", SILENT_TIMEOUTS * self.config.election_timeout_ns + size * READING_NS_PER_BYTE)

    def on_peers_silent(self) -> None:
        """The lagging peers have caught up or are gone: compact what was kept for them."""
        self.catching_up = {}
        if self.kept_above is not None:
            self.on_checkpoint_durable(self.durable_slot)

    def on_checkpoint_durable(self, slot: int) -> None:
        self.kept_above = max(self.durable_slot, min(self.catching_up.values())) if self.catching_up else None
        self.catching_up = {}
        super().on_checkpoint_durable(slot)

    def cut_slot(self) -> int:
        """Keep what a lagging peer will request, back to the previous snapshot."""
        return super().cut_slot() if self.kept_above is None else min(self.kept_above, super().cut_slot())

    def begin_transfer(self, target: int) -> None:
        if self.snapshot_data:
            self.served[target] = (self.snapshot_slot, self.snapshot_data)
            self.send_page(target, self.snapshot_slot, 0)

    def send_page(self, target: int, slot: int, page: int) -> None:
        size = self.config.page_bytes
        data = self.served[target][1]
        pages = (len(data) + size - 1) // size
        if page < pages:
            self.keep_for(target, slot)
            self.send(target, SnapshotPage(slot, page, pages, data[page * size : (page + 1) * size]))

    def on_fetch_page(self, source: int, message: FetchPage) -> None:
        """Send a page of the snapshot that this peer is fetching, or start over if a restart has lost it."""
        if source in self.served and self.served[source][0] == message.slot:
            self.send_page(source, message.slot, message.page)
        else:
            self.begin_transfer(source)

    def on_snapshot_page(self, source: int, message: SnapshotPage) -> None:
        if not self.may_install(message.slot):
            return
        if not self.same_snapshot(source, message.slot):
            if self.is_fetching() and (source != self.pages_of[0] or message.slot < self.pages_of[1]):
                return
            self.pages_of, self.pages, self.pages_asked = (source, message.slot), {}, {}
        self.pages[message.page] = message.data
        self.page_count = message.pages
        self.page_came_ns = self.news_ns = self.context.now_ns
        self.fetch_tries = 0
        if self.pages_to_fetch(message.pages):
            self.fetch_pages()
            return
        data = self.assemble(message.pages)
        self.pages_of, self.pages = (-1, 0), {}
        self.install(data)
        if self.learned < self.known_commit:
            self.send(source, CatchUp(self.learned + 1))
            self.set_timer("catch_up", self.config.retransmit_ns)

    def is_fetching(self) -> bool:
        """Whether pages are still arriving. Pages from other peers are ignored meanwhile."""
        return bool(self.pages) and self.context.now_ns - self.page_came_ns < self.page_wait_ns()

    def fetch_pages(self) -> None:
        """Request missing pages. Repeat a request only after a timeout, or each duplicate would cause more duplicates."""
        now_ns = self.context.now_ns
        source, slot = self.pages_of
        for page in self.pages_to_fetch(self.page_count):
            if page not in self.pages_asked or now_ns - self.pages_asked[page] >= self.page_wait_ns():
                self.pages_asked[page] = now_ns
                self.send(source, FetchPage(slot, page))
        self.set_timer("catch_up", self.page_wait_ns())

    def page_wait_ns(self) -> int:
        """When a page counts as lost. Pages of a large snapshot queue up, and early retries would fill the link."""
        large = self.page_count * self.config.page_bytes > LARGE_BYTES
        return max(self.config.retransmit_ns, self.config.election_timeout_ns if large else 0)

    def on_clock_set_back(self, by_ns: int) -> None:
        self.page_came_ns -= by_ns
        self.news_ns -= by_ns
        self.pages_asked = {page: asked_ns - by_ns for page, asked_ns in self.pages_asked.items()}

    def same_snapshot(self, source: int, slot: int) -> bool:
        """Only pages of one snapshot of one peer belong together."""
        return self.pages_of == (source, slot)

    def pages_to_fetch(self, pages: int) -> list[int]:
        """The first few missing pages. One at a time would be slow, and all at once would delay other messages."""
        start = self.whole_up_to if self.whole_up_to < len(self.pages) else 0  # 0 if the transfer started over
        missing = list(islice(filterfalse(self.pages.__contains__, range(start, pages)), PAGES_ON_THE_WAY))
        self.whole_up_to = max(0, missing[0] - 1) if missing else 0
        return missing

    def assemble(self, pages: int) -> bytes:
        """The pages in order of their numbers."""
        return b"".join(self.pages[page] for page in range(pages))
