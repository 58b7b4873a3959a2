"""Counted promises: a leader has received every promise that it counts, with all its pages (long promises are split).

Rule
* promise/not-heard: a leader has received a promise for exactly its ballot from each acceptor that it counts (Paxos
  Made Simple 2.2, phase 1b), in pages that cover every slot of its phase 1. Pages of an earlier ballot count if the
  acceptor says that they are still valid.

It is not enough that the acceptor did promise,
which ``Promises`` checks: the leader needs the votes that the promise reports.

Assumptions about the events
* Nothing is checked unless received promises are reported (``heard_promise``). A leader's promise to itself is not
  reported; ``DurablePromises`` checks that one.
* The ``prepare`` event carries the first slot of phase 1, and the ``leader`` event the acceptors that were counted.
"""

from dataclasses import dataclass, field

from harness.paxos.oracles.acceptor_memory import END
from harness.paxos.oracles.events import AgentIds, FirstSlot, HeardPromise, Unused
from harness.paxos.oracles.oracle import NO_BALLOT, BaseOracle, Sink, show
from harness.record.rows import Ballot


@dataclass
class _Candidate:
    """An agent's attempts at phase 1 since it last led. A page is represented by the range of slots that it covers."""

    ballot: Ballot = NO_BALLOT
    pages: dict[int, list[range]] = field(default_factory=dict)
    """Acceptor -> the pages received from it for ``ballot``."""
    earlier_pages: dict[tuple[int, Ballot | None], list[range]] = field(default_factory=dict)
    """(acceptor, ballot of an earlier attempt) -> the pages received then."""


class CountedPromises(BaseOracle):
    def __init__(self, sink: Sink) -> None:
        super().__init__(sink)
        self.candidates: dict[int, _Candidate] = {}
        self.first_slot: dict[int, int] = {}
        """Agent -> the first slot of its latest phase 1."""

    def on_prepare(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: FirstSlot, value: Unused, extra: Unused
    ) -> None:
        self.first_slot[agent] = slot
        candidate = self.candidates.setdefault(agent, _Candidate())
        for acceptor, pages in candidate.pages.items():
            candidate.earlier_pages[acceptor, candidate.ballot] = pages
        candidate.ballot = ballot
        candidate.pages = {}

    def on_heard_promise(
        self,
        agent: int,
        inc: int,
        time_ns: int,
        ballot: Ballot,
        slot: FirstSlot,
        value: Ballot | None,
        extra: HeardPromise,
    ) -> None:
        """Note a page of a promise that the agent has received.

        ``value``: an earlier ballot whose pages are still valid for the slots below ``slot``, or None.
        """
        acceptor, next_slot = extra
        still_valid = value
        candidate = self.candidates.get(agent)
        if candidate is None or candidate.ballot != ballot:
            return
        pages = candidate.pages.setdefault(acceptor, [])
        pages.append(range(slot, END if next_slot is None else next_slot))
        for earlier in candidate.earlier_pages.get((acceptor, still_valid), ()):
            if earlier.start < slot:
                pages.append(range(earlier.start, min(earlier.stop, slot)))

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: AgentIds | None
    ) -> None:
        counted_acceptors = extra or ()
        candidate = self.candidates.pop(agent, _Candidate())
        received = candidate.pages if candidate.ballot == ballot else {}
        for acceptor in counted_acceptors:
            if acceptor == agent:
                continue
            missing = _first_uncovered(received.get(acceptor, []), self.first_slot.get(agent, 1))
            if missing is not None:
                got = f"no page that covers slot {missing}" if acceptor in received else "none"
                name = self.sink.name(acceptor)
                what = f"leads {show(ballot)} and counts the promise of {name}, but has received {got}"
                self.sink.blame("promise/not-heard", agent, what, time_ns, other=acceptor, ballot=ballot)


def _first_uncovered(pages: list[range], slot: int) -> int | None:
    """The first slot from ``slot`` on that is in no page; None if the pages cover them all."""
    for page in sorted(pages, key=lambda page: page.start):
        if slot in page:
            slot = page.stop
    return slot if slot < END else None
