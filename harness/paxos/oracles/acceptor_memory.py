"""Acceptor memory: after every restart, an acceptor still knows what it has sent to others.

Rules (Part-Time Parliament 2.3; Paxos Made Live 4.1)
* promise/forgotten: each promise that was sent survives restarts, and so does the promise that a vote implies (Paxos
  Made Simple 2.2, 2.5).
* promise/incomplete: a promise reports, for every slot it covers, the vote below its ballot with the ballot in which it
  was cast, or that the slot is chosen (PMS 2.2, phase 1b). So does each of its
  pages. Votes reported at an earlier ballot may be omitted if no vote was cast since.
* vote/forgotten: each vote that was sent survives restarts, or a later one in its slot does (PTP 2.3, prevVote).
* snapshot/forgotten: a snapshot that was reported as durable is there after a restart (Paxos Made Live 5.5).

Assumptions about the events
* Without ``told_promise``, ``told_vote`` and ``told_snapshot`` nothing is checked.
* ``Votes`` handles every event first: it knows the votes of each acceptor, and up to which slot everything is known as
  chosen there.

Whether something was durable when it was sent is not checked here; it shows when it is lost.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.paxos.oracles.oracle import NO_BALLOT, Sink, handlers_of, show
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot


class AcceptorMemory:
    def __init__(self, sink: Sink, votes: Votes) -> None:
        self.sink = sink
        self.floor = votes.floor
        """Acceptor -> the slot up to which it knows everything as chosen. Maintained by ``Votes``."""
        self.latest = votes.latest
        self.pages: dict[int, tuple[Ballot, int, dict[int, Ballot | None]]] = {}
        """Acceptor -> (ballot of its latest promise, first slot covered since its start, slot -> reported ballot or None if
        chosen). The pages are merged, because an acceptor that is asked twice repeats only some."""
        self.promises: dict[int, Ballot] = {}
        self.votes: dict[int, dict[Ballot, list[int]]] = {}
        """Acceptor -> ballot -> the slots of the votes that it sent, with repetitions."""
        self.last_vote: dict[int, tuple[Ballot, list[int]]] = {}
        """Acceptor -> the entry of ``votes`` for its last vote. A cache: the next vote usually has the same ballot."""
        self.snapshots: dict[int, int] = {}
        """Agent -> the slot of the last durable snapshot that it reported."""
        self.handlers = handlers_of(self)

    def on_told_promise(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any
    ) -> None:
        if ballot > self.promises.get(agent, NO_BALLOT):
            self.promises[agent] = ballot
        if extra is None:
            return
        last, votes, *since = extra
        if since:
            self._must_hold_since(agent, time_ns, ballot, slot, (since[0][0], since[0][1]))
        of, first, told = self.pages.get(agent, (NO_BALLOT, END, {}))
        if of != ballot:
            first, told = END, {}
        first = min(first, slot)
        self.pages[agent] = (ballot, first, told)
        page = {at: None if chosen else (voted[0], voted[1]) for at, voted, chosen in votes}
        told.update(page)
        if last:
            self._must_be_complete(agent, time_ns, ballot, range(slot, END), page)
            self._must_be_complete(agent, time_ns, ballot, range(first, slot), told)
        elif page:
            self._must_be_complete(agent, time_ns, ballot, range(slot, max(page) + 1), page)

    def _must_hold_since(self, agent: int, time_ns: int, ballot: Ballot, start: int, since: Ballot) -> None:
        """The report at ``since`` holds below ``start`` only if the acceptor has not voted there since."""
        for slot, voted in self.latest.get(agent, {}).items():
            if slot < start and since <= voted < ballot:
                what = (
                    f"claims that nothing below slot {start} has changed since {show(since)}, but it voted at "
                    f"{show(voted)} "
                )
                what += f"in slot {slot}"
                self._incomplete(agent, time_ns, ballot, slot, voted, what)
                return

    def _must_be_complete(
        self, agent: int, time_ns: int, ballot: Ballot, covered: range, told: dict[int, Ballot | None]
    ) -> None:
        """Votes at or above the promised ballot were cast after the promise, and need not be reported."""
        for slot, voted in self.latest.get(agent, {}).items():
            if slot in covered and voted < ballot and told.get(slot, NO_BALLOT) not in (None, voted):
                reported = f"a vote at {show(told[slot])}" if slot in told else "nothing"
                what = f"reports {reported} for slot {slot}, where it voted at {show(voted)}"
                self._incomplete(agent, time_ns, ballot, slot, voted, what)
                return

    def _incomplete(self, agent: int, time_ns: int, ballot: Ballot, slot: int, voted: Ballot, what: str) -> None:
        sentence = f"{self.sink.name(agent)} promises {show(ballot)} and {what}"
        self.sink.add("promise/incomplete", sentence, time_ns, (agent,), slot, ballot=ballot, voted=voted)

    def on_told_vote(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any
    ) -> None:
        spoken, slots = self.last_vote.get(agent, NOTHING_TOLD)
        if spoken is ballot:
            slots.append(slot)
            return
        if ballot > self.promises.get(agent, NO_BALLOT):
            self.promises[agent] = ballot
        slots = self.votes.setdefault(agent, {}).setdefault(ballot, [])
        slots.append(slot)
        self.last_vote[agent] = (ballot, slots)

    def on_told_snapshot(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        if slot > self.snapshots.get(agent, -1):
            self.snapshots[agent] = slot

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        """Its snapshots are gone too, which is harmless: it fetches one before it reports any state."""
        self.snapshots.pop(agent, None)

    def on_recovered(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot | None, slot: int, value: Any, extra: Any
    ) -> None:
        if (
            agent in self.pages
        ):  # a compaction may be undone; the slots that it hid must be reported only if they are requested again
            of, _, reported = self.pages[agent]
            self.pages[agent] = (of, END, reported)
        told = self.promises.get(agent, NO_BALLOT)
        if (ballot or NO_BALLOT) < told:
            what = f"restarts with a promise of {show(ballot)}, but had sent a promise of {show(told)}"
            self.sink.blame("promise/forgotten", agent, what, time_ns, ballot=told, recovered=ballot)
        floor = self.floor.get(agent, 0)
        votes = {voted: [at for at in slots if at > floor] for voted, slots in self.votes.get(agent, {}).items()}
        self.votes[agent] = votes
        self.last_vote.pop(agent, None)
        back = self.latest.get(agent, {})
        forgotten = [(at, voted) for voted in votes for at in votes[voted] if back.get(at, NO_BALLOT) < voted]
        if forgotten:
            first = min(forgotten)[0]
            voted = max(voted for at, voted in forgotten if at == first)
            what = f"restarts with {_vote_at(back.get(first))} in slot {first}, but had sent a vote at {show(voted)}"
            self.sink.blame("vote/forgotten", agent, what, time_ns, first, ballot=voted, recovered=back.get(first))

    def is_missing(self, agent: int, promise: Ballot | None, floor: int, votes: Mapping[int, Ballot]) -> bool:
        """Whether a promise, or a vote above ``floor``, that the acceptor has sent is missing from the given state."""
        if (promise or NO_BALLOT) < self.promises.get(agent, NO_BALLOT):
            return True
        return any(
            at > floor and votes.get(at, NO_BALLOT) < voted
            for voted, slots in self.votes.get(agent, {}).items()
            for at in slots
        )

    def on_started(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        told = self.snapshots.get(agent, 0)
        if isinstance(extra, dict) and int(extra.get("commit", told)) < told:
            what = (
                f"restarts from a snapshot of slot {extra['commit']}, but had reported that one of slot {told} is "
                "durable"
            )
            self.sink.blame("snapshot/forgotten", agent, what, time_ns, told)


END = 1 << 62
"""Higher than every slot."""
NOTHING_TOLD: tuple[Ballot, list[int]] = (NO_BALLOT, [])
"""Never mutated, because every vote has a ballot."""


def _vote_at(ballot: Ballot | None) -> str:
    return "no vote" if ballot is None else f"a vote at {show(ballot)}"
