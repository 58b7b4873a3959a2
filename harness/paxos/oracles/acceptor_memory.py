"""Acceptor memory: after every restart, an acceptor still remembers the promises and votes that it has sent.

Rules (Part-Time Parliament 2.3; Paxos Made Live 4.1)
* promise/forgotten: each promise that was sent survives restarts,
  and so does the promise that a vote implies (Paxos Made Simple 2.2, 2.5).
* promise/incomplete: for every slot that a promise covers, it reports either the acceptor's latest vote in a lower
  ballot, with that ballot, or that the slot is chosen (PMS 2.2, phase 1b). If a promise is split into pages, this holds
  for each page. Votes reported in an earlier promise may be omitted if no vote was cast since.
* vote/forgotten: each vote that was sent survives restarts, unless a later vote in its slot replaces it (PTP 2.3,
  prevVote).
* snapshot/forgotten: a snapshot that was reported as durable is there after a restart (Paxos Made Live 5.5).

Assumptions about the events
* Nothing is checked unless sent messages are reported (``told_promise``, ``told_vote``, ``told_snapshot``).
* ``Votes`` handles every event first: it tracks each acceptor's votes and its floor,
  the slot up to which it knows every value as chosen.

Sending before a sync is not checked here, only the loss that may follow from it.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from harness.paxos.oracles.events import (
    FirstSlot,
    LastSlot,
    PromisePage,
    Started,
    ToldPromise,
    Unused,
    recovered_commit,
)
from harness.paxos.oracles.oracle import NO_BALLOT, BaseOracle, Sink, show, show_promise
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot

END = 1 << 62
"""Higher than every slot."""
NO_VOTES: tuple[Ballot, list[int]] = (NO_BALLOT, [])
"""Never mutated, because every vote has a ballot."""


@dataclass
class _SentPages:
    """The pages of one promise. They are merged, because a repeated Prepare is answered with only some of them."""

    ballot: Ballot
    first_slot: int = END
    """The lowest slot that a page has covered since the acceptor's last restart."""
    reported: dict[int, Ballot | None] = field(default_factory=dict)
    """Slot -> the ballot of the reported vote, or None if the slot was reported as chosen."""


class AcceptorMemory(BaseOracle):
    """Records what each agent has sent, and compares that with what it recovers."""

    def __init__(self, sink: Sink, votes: Votes) -> None:
        super().__init__(sink)
        self.floor = votes.floor
        self.latest = votes.latest
        """Acceptor -> slot -> the ballot of the vote that it holds. ``Votes`` maintains this and ``floor``."""
        self.pages: dict[int, _SentPages] = {}
        """Acceptor -> its latest promise."""
        self.promises: dict[int, Ballot] = {}
        """Acceptor -> the highest ballot for which it has sent a promise or a vote."""
        self.votes: dict[int, dict[Ballot, list[int]]] = {}
        """Acceptor -> ballot -> the slots of the votes that it sent, with repetitions."""
        self.last_vote: dict[int, tuple[Ballot, list[int]]] = {}
        """Acceptor -> the entry of ``votes`` for its last vote. A cache: the next vote usually has the same ballot."""
        self.snapshots: dict[int, int] = {}
        """Agent -> the slot of the last durable snapshot that it reported."""

    def on_told_promise(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: FirstSlot, value: Unused, extra: PromisePage
    ) -> None:
        if ballot > self.promises.get(agent, NO_BALLOT):
            self.promises[agent] = ballot
        if extra is None:
            return
        promise = ToldPromise(*extra)
        if promise.since is not None:
            self._check_unchanged_since(agent, time_ns, ballot, slot, tuple(promise.since))
        pages = self.pages.get(agent)
        if pages is None or pages.ballot != ballot:
            pages = self.pages[agent] = _SentPages(ballot)
        pages.first_slot = min(pages.first_slot, slot)
        page = {at: None if chosen else tuple(voted) for at, voted, chosen in promise.votes}
        pages.reported.update(page)
        # A page covers the slots from ``slot`` to its last vote. The last page covers all further slots too.
        if promise.is_last_page:
            self._check_complete(agent, time_ns, ballot, range(slot, END), page)
            self._check_complete(agent, time_ns, ballot, range(pages.first_slot, slot), pages.reported)
        elif page:
            self._check_complete(agent, time_ns, ballot, range(slot, max(page) + 1), page)

    def _check_unchanged_since(self, agent: int, time_ns: int, ballot: Ballot, start: int, since: Ballot) -> None:
        """Check the claim that the promise of ballot ``since`` still describes the slots below ``start``."""
        for slot, voted in self.latest.get(agent, {}).items():
            if slot < start and since <= voted < ballot:
                what = f"claims that nothing below slot {start} has changed since {show(since)}, but it voted at "
                what += f"{show(voted)} in slot {slot}"
                self._report_incomplete(agent, time_ns, ballot, slot, voted, what)
                return

    def _check_complete(
        self, agent: int, time_ns: int, ballot: Ballot, covered: range, sent: dict[int, Ballot | None]
    ) -> None:
        """Votes at or above the promised ballot were cast after the promise, and need not be reported."""
        for slot, voted in self.latest.get(agent, {}).items():
            if slot in covered and voted < ballot and sent.get(slot, NO_BALLOT) not in (None, voted):
                reported = f"a vote at {show(sent[slot])}" if slot in sent else "nothing"
                what = f"reports {reported} for slot {slot}, where it voted at {show(voted)}"
                self._report_incomplete(agent, time_ns, ballot, slot, voted, what)
                return

    def _report_incomplete(self, agent: int, time_ns: int, ballot: Ballot, slot: int, voted: Ballot, what: str) -> None:
        what = f"promises {show(ballot)} and {what}"
        self.sink.blame("promise/incomplete", agent, what, time_ns, slot, ballot=ballot, voted=voted)

    def on_told_vote(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Unused, extra: Unused
    ) -> None:
        last_ballot, slots = self.last_vote.get(agent, NO_VOTES)
        if last_ballot is ballot:
            slots.append(slot)
            return
        if ballot > self.promises.get(agent, NO_BALLOT):
            self.promises[agent] = ballot
        slots = self.votes.setdefault(agent, {}).setdefault(ballot, [])
        slots.append(slot)
        self.last_vote[agent] = (ballot, slots)

    def on_told_snapshot(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        if slot > self.snapshots.get(agent, -1):
            self.snapshots[agent] = slot

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """An agent that lost its disk lost its snapshots too.

        That is harmless: it fetches one before it reports any state.
        """
        self.snapshots.pop(agent, None)

    def on_recovered(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot | None, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if agent in self.pages:
            # A restart may undo a compaction.
            # The slots that reappear need to be reported only if they are requested again.
            self.pages[agent].first_slot = END
        sent = self.promises.get(agent, NO_BALLOT)
        if (ballot or NO_BALLOT) < sent:
            what = f"restarts with {show_promise(ballot)}, but had sent a promise of {show(sent)}"
            self.sink.blame("promise/forgotten", agent, what, time_ns, ballot=sent, recovered=ballot)
        self._drop_compacted_votes(agent)
        self._check_votes_recovered(agent, time_ns)

    def _drop_compacted_votes(self, agent: int) -> None:
        floor = self.floor.get(agent, 0)
        votes = {}
        for voted, slots in self.votes.get(agent, {}).items():
            votes[voted] = [at for at in slots if at > floor]
        self.votes[agent] = votes
        self.last_vote.pop(agent, None)

    def _check_votes_recovered(self, agent: int, time_ns: int) -> None:
        recovered = self.latest.get(agent, {})
        forgotten = []
        for voted, slots in self.votes[agent].items():
            forgotten += [(at, voted) for at in slots if recovered.get(at, NO_BALLOT) < voted]
        if forgotten:
            first = min(at for at, _ in forgotten)
            voted = max(voted for at, voted in forgotten if at == first)
            held = f"a vote at {show(recovered[first])}" if first in recovered else "no vote"
            what = f"restarts with {held} in slot {first}, but had sent a vote at {show(voted)}"
            self.sink.blame("vote/forgotten", agent, what, time_ns, first, ballot=voted, recovered=recovered.get(first))

    def readmit(self, agent: int, *, keep_votes: bool) -> None:
        """The agent has rejoined after losing its disk, and need not remember what it sent before."""
        self.promises.pop(agent, None)
        self.pages.pop(agent, None)
        self.snapshots.pop(agent, None)
        self.last_vote.pop(agent, None)
        if not keep_votes:
            self.votes.pop(agent, None)

    def is_missing(self, agent: int, promise: Ballot | None, floor: int, votes: Mapping[int, Ballot]) -> bool:
        """Whether a promise, or a vote above ``floor``, that the acceptor has sent is missing from the given state."""
        if (promise or NO_BALLOT) < self.promises.get(agent, NO_BALLOT):
            return True
        return any(
            at > floor and votes.get(at, NO_BALLOT) < voted
            for voted, slots in self.votes.get(agent, {}).items()
            for at in slots
        )

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Started
    ) -> None:
        sent = self.snapshots.get(agent, 0)
        commit = recovered_commit(extra)
        if commit is not None and commit < sent:
            what = f"restarts from a snapshot of slot {commit}, but had reported that one of slot {sent} is durable"
            self.sink.blame("snapshot/forgotten", agent, what, time_ns, sent)
