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

from typing import Any

from harness.paxos.oracles.acceptor_memory import END
from harness.paxos.oracles.oracle import NO_BALLOT, BaseOracle, Sink, show
from harness.record.rows import Ballot


class CountedPromises(BaseOracle):
    def __init__(self, sink: Sink) -> None:
        super().__init__(sink)
        self.first_slot: dict[int, int] = {}
        """Agent -> the first slot of its latest phase 1."""
        self.pages: dict[int, tuple[Ballot, dict[int, list[tuple[int, int]]]]] = {}
        """For each candidate: (its ballot, the half-open slot ranges of the pages received from each sender)."""
        self.earlier_pages: dict[tuple[int, int], dict[Ballot, list[tuple[int, int]]]] = {}
        """(agent, sender) -> the pages of earlier ballots."""

    def on_prepare(self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any) -> None:
        self.first_slot[agent] = slot
        prepared, pages = self.pages.get(agent, (NO_BALLOT, {}))
        for sender, covered in pages.items():
            self.earlier_pages.setdefault((agent, sender), {})[prepared] = covered
        self.pages[agent] = (ballot, {})

    def on_heard_promise(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any
    ) -> None:
        """``slot``: first slot of the page; ``extra``: (sender, first slot after the page, or None for the last page);
        ``value``: an earlier ballot whose pages are still valid for the slots below ``slot``, or None."""
        sender, after = extra
        prepared, pages = self.pages.get(agent, (NO_BALLOT, {}))
        if ballot == prepared:
            covered = pages.setdefault(sender, [])
            covered.append((slot, END if after is None else after))
            earlier = self.earlier_pages.get((agent, sender), {}).get(value, ())
            covered.extend((start, min(end, slot)) for start, end in earlier if start < slot)

    def on_leader(self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any) -> None:
        prepared, pages = self.pages.pop(agent, (NO_BALLOT, {}))
        self.earlier_pages = {who: covered for who, covered in self.earlier_pages.items() if who[0] != agent}
        if prepared != ballot:
            pages = {}
        first = self.first_slot.get(agent, 1)
        for sender in extra or ():
            if sender == agent:
                continue
            covered = first
            for start, after in sorted(pages.get(sender, ())):
                if start <= covered:
                    covered = max(covered, after)
            if covered < END:
                got = f"no page that covers slot {covered}" if sender in pages else "none"
                what = (
                    f"leads {show(ballot)} and counts the promise of {self.sink.name(sender)}, but has received {got}"
                )
                self.sink.blame("promise/not-heard", agent, what, time_ns, other=sender, ballot=ballot)
