"""Promise collector: requests each acceptor's promise page by page, and enters the pages in a ``PromiseBook``.

Rules (Paxos Made Simple, section 2.2)
* Phase 1 asks only for what an acceptor has not reported yet, at this ballot or at an earlier one.
* Pages from an earlier ballot count only if the acceptor confirms that it has not voted since.
"""

from collections.abc import Callable, Collection

from paxos_impl.acceptor import promise_pages_at_once
from paxos_impl.messages import Prepare, Promise
from paxos_impl.proposing.leadership import Leadership
from paxos_impl.proposing.promises import EarlierPages, PromiseBook, ReceivedPages, first_unreported
from paxos_impl.proposing.slots import Slots
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context

MAX_SAME_REQUESTS = 2
"""How often the same promise pages may be requested without waiting. Otherwise duplicates would multiply."""


class PromiseCollector(Component):
    def __init__(
        self, context: Context, leadership: Leadership, slots: Slots, make_book: Callable[[], PromiseBook]
    ) -> None:
        super().__init__(context)
        self.leadership = leadership
        self.slots = slots
        self.make_book = make_book
        self.book = make_book()
        self.received: dict[int, ReceivedPages] = {}
        """Acceptor -> its pages for the current ballot."""
        self.earlier_pages: dict[int, EarlierPages] = {}
        """Acceptor -> its pages for the last ballot that it answered. Cleared when any node leads."""
        self.promised_in: dict[int, int] = {}
        """Acceptor -> the incarnation in which it gave its latest promise. Used only if the membership can change."""

    def begin(self) -> None:
        self.book = self.make_book()
        self.book.first_slot = self.slots.first_slot

    def send_prepare(self, acceptors: Collection[int]) -> None:
        for acceptor in acceptors:
            self.send(acceptor, self.prepare_for(acceptor))

    def prepare_for(self, acceptor: int) -> Prepare:
        """Ask for what this acceptor has not reported yet, at this ballot or at an earlier one."""
        ballot, first_slot = self.leadership.ballot, self.slots.first_slot
        since, resume_at = ballot, first_slot
        if acceptor in self.received:
            resume_at = first_unreported(self.received[acceptor].pages, first_slot)
        elif acceptor in self.earlier_pages:
            since = self.earlier_pages[acceptor].ballot
            resume_at = self.earlier_pages[acceptor].told
        if resume_at > first_slot:
            return Prepare(ballot, first_slot, since, resume_at)
        return Prepare(ballot, first_slot)

    def add(self, source: int, message: Promise) -> None:
        if self.config.by_decree:
            self.note_incarnation(source)
        self.add_promise_page(source, message)
        self.book.add(source, message)

    def note_incarnation(self, source: int) -> None:
        """All pages of a promise must come from one incarnation, because the next one may be a different member."""
        incarnation = self.local.incarnation_of(source)
        if self.promised_in.setdefault(source, incarnation) != incarnation:
            self.promised_in[source] = incarnation
            self.book.forget(source)
            self.received.pop(source, None)
            self.earlier_pages.pop(source, None)

    def add_promise_page(self, source: int, message: Promise) -> None:
        """Reuse what the acceptor reported at an earlier ballot, if it confirms that this still holds."""
        received = self.received.setdefault(source, ReceivedPages())
        before = self.earlier_pages.pop(source, None)
        if before is not None and self.still_holds(before, message):
            for page in before.at(self.leadership.ballot):
                received.pages.append(page)
                self.book.add(source, page)
        received.pages.append(message)
        received.count += 1
        received.last_ns = self.context.now_ns

    def still_holds(self, before: EarlierPages, message: Promise) -> bool:
        """Only the acceptor knows whether it has voted since the earlier ballot."""
        return before.ballot == message.since

    def ask_for_more(self, source: int) -> None:
        """An acceptor sends a few pages at a time. Request the next ones when these have arrived."""
        received = self.received[source]
        if received.count % promise_pages_at_once(self.config) == 0:
            prepare = self.prepare_for(source)
            received.asked[prepare.told] += 1
            if received.asked[prepare.told] <= MAX_SAME_REQUESTS:
                self.send(source, prepare)

    def retransmit(self, acceptors: Collection[int]) -> None:
        complete = self.book.complete()
        self.send_prepare([one for one in acceptors if one not in complete and self.is_silent(one)])

    def is_silent(self, acceptor: int) -> bool:
        """No page of this acceptor's promise has arrived for a retransmission interval."""
        received = self.received.get(acceptor)
        return received is None or self.context.now_ns - received.last_ns >= self.config.retransmit_ns

    def promised(self) -> list[int]:
        """The acceptors whose promise is complete, each once."""
        return self.book.complete()

    def drop_pages(self) -> None:
        """Phase 1 has succeeded, so no later ballot will resume it."""
        self.received, self.earlier_pages = {}, {}

    def drop_earlier_pages(self) -> None:
        """Some node leads, so the acceptors have probably voted since they sent these pages."""
        self.earlier_pages = {}

    def suspend(self) -> None:
        """The ballot is given up. Keep its pages, so that the next phase 1 can resume after them."""
        self.book = self.make_book()
        for source, received in self.received.items():
            end = first_unreported(received.pages, self.slots.first_slot)
            self.earlier_pages[source] = EarlierPages(self.leadership.ballot, received.pages, end)
        self.received = {}

    def on_clock_set_back(self, by_ns: int) -> None:
        for received in self.received.values():
            received.last_ns -= by_ns
