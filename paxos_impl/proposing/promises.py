"""Paged promises. An acceptor splits a long promise into pages, each covering a range of slots; a candidate joins them.

Rules (Paxos Made Simple, section 2.2)
* A promise counts only when its pages cover every requested slot. Pages are joined by slot range, not counted, because
  an acceptor that is asked twice may paginate differently.
* **Resuming**: an acceptor need not resend what it reported at an earlier ballot, if it confirms that nothing changed.
  A phase 1 that outlasts its ballot can therefore finish under a later one.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

import msgspec

from paxos_impl.messages import Ballot, PastVote, Promise, value_bytes

AFTER_ALL_SLOTS = 1 << 62
"""The end of a last page, which covers all further slots."""
_VOTE_OVERHEAD_BYTES = 32
"""The estimated size of a ``PastVote`` without its value."""


def pages_of_votes(
    votes: Iterable[PastVote], first_slot: int, page_bytes: int
) -> Iterator[tuple[int, tuple[PastVote, ...], bool]]:
    """Yields (the first slot that a page covers, its votes, whether it is the last). The last one may be empty."""
    page: list[PastVote] = []
    size = 0
    start = first_slot
    for vote in votes:
        if vote.slot < first_slot:
            continue  # unrequested votes could fill every page of the answer
        page.append(vote)
        size += _VOTE_OVERHEAD_BYTES + value_bytes(vote.value)
        if size >= page_bytes:
            yield start, tuple(page), False
            page = []
            size = 0
            start = vote.slot + 1
    yield start, tuple(page), True


class PromiseBook:
    """The promises of one ballot, by sender: which slots their pages cover, and the votes that they report."""

    def __init__(self) -> None:
        self.first_slot = 1
        """Phase 1 asked for every slot from here on."""
        self.pages: dict[int, dict[int, int]] = {}
        """Sender -> first slot of a page -> first slot after it."""
        self.last_page: dict[int, int] = {}
        """Sender -> the first slot of its last page, once that has arrived."""
        self.completed: set[int] = set()
        """Senders whose promise is complete: a cache for ``complete``."""
        self.votes: dict[int, list[PastVote]] = {}
        """Slot -> the votes that all senders have reported for it."""
        self.voters: dict[tuple[int, Ballot], set[int]] = {}
        """(slot, ballot) -> the senders that have reported that vote."""
        self.floors: dict[int, int] = {}
        """Sender -> the slot up to which it has compacted its log."""

    def add(self, source: int, message: Promise) -> None:
        """Add a page of an acceptor's promise. The same page again adds nothing."""
        pages = self.pages.setdefault(source, {})
        end = AFTER_ALL_SLOTS if message.last else message.votes[-1].slot + 1
        if pages.get(message.start, 0) >= end:
            return
        pages[message.start] = end
        if message.last:
            self.last_page[source] = message.start
        self.floors[source] = max(self.floors.get(source, 0), message.floor)
        for vote in message.votes:
            self.votes.setdefault(vote.slot, []).append(vote)
            self.voters.setdefault((vote.slot, vote.ballot), set()).add(source)

    def forget(self, source: int) -> None:
        """Drop an acceptor's pages, so that it must report everything again. The votes that it reported are kept."""
        for known in (self.pages, self.last_page, self.floors):
            known.pop(source, None)
        self.completed.discard(source)

    def complete(self) -> list[int]:
        """Senders whose pages cover every slot that was asked for."""
        self.completed.update(
            one for one in self.last_page.keys() - self.completed if self.first_uncovered(one) == AFTER_ALL_SLOTS
        )
        return [source for source in self.last_page if source in self.completed]

    def first_uncovered(self, source: int) -> int:
        """The first slot that the sender's pages do not cover."""
        slot = self.first_slot
        for start, end in sorted(self.pages[source].items()):
            if start <= slot:
                slot = max(slot, end)
        return slot


@dataclass(eq=False)
class ReceivedPages:
    """One acceptor's pages for the current ballot."""

    pages: list[Promise] = field(default_factory=list)
    count: int = 0
    """The number of pages received at this ballot. Any other entries of ``pages`` are from earlier ballots."""
    last_ns: int = 0
    asked: Counter[int] = field(default_factory=Counter)
    """Slot -> how often the candidate has requested the pages from that slot on, not counting retransmissions."""


@dataclass(eq=False)
class EarlierPages:
    """An acceptor's pages from a ballot that failed."""

    ballot: Ballot
    pages: list[Promise]
    told: int
    """The pages cover the slots from the first requested one up to, but excluding, this one."""

    def at(self, ballot: Ballot) -> list[Promise]:
        """These pages, relabelled for ``ballot``, up to the first gap. The acceptor does not vouch for later ones."""
        held = [page for page in self.pages if page.votes and page.start < self.told]
        return [msgspec.structs.replace(page, ballot=ballot, last=False) for page in held]


def first_unreported(pages: list[Promise], first_slot: int) -> int:
    """The first slot from ``first_slot`` on that no page covers.

    Slots after the last reported vote may have votes by now.
    """
    slot = first_slot
    for page in sorted(pages, key=lambda one: one.start):
        if page.start <= slot and page.votes:
            slot = max(slot, page.votes[-1].slot + 1)
    return slot
