"""Promises: they only increase, voters honour them, a leader needs a quorum of them, and they survive restarts.

Rules
* promise/lowered, promise/broken: a promise never gets lower (phase 1b), and nobody votes below its promise (P1a,
  Paxos Made Simple 2.2).
* promise/no-quorum, promise/forgotten: a leader has a quorum of promises, and they survive restarts (PMS 2.2, 2.5). If
  the leader lists the promises that it counted, these must exist.

Assumptions about the events
* Sent promises are inferred from their use: whoever becomes leader must have had a quorum of durable promises,
  including each one that it lists as counted. If the leader lists none, promise/forgotten applies to the quorum, not to
  a single acceptor. (If outgoing messages are reported, ``AcceptorMemory`` checks each one.)
* A vote is a promise too: ``Votes`` passes on each vote whose ballot differs from the acceptor's current promise.

Whether a promise reports all votes is checked by ``AcceptorMemory``.
"""

from typing import Any

from harness.paxos.oracles.ballots import Ballots
from harness.paxos.oracles.electorate import Electorate
from harness.paxos.oracles.events import AgentIds, Unused
from harness.paxos.oracles.lost_memory import LostMemory
from harness.paxos.oracles.oracle import NO_BALLOT, BaseOracle, Sink, show, show_promise
from harness.record.rows import Ballot
from harness.text.plurals import count


class Promises(BaseOracle):
    def __init__(
        self,
        sink: Sink,
        voters: frozenset[int],
        quorum: int,
        ballots: Ballots,
        memory: LostMemory | None = None,
        electorate: Electorate | None = None,
    ) -> None:
        """``voters``: all agents that may ever vote. ``memory`` checks promises and votes that precede recovery."""
        super().__init__(sink)
        self.memory = memory or LostMemory(sink)
        self.voters = voters
        self.electorate = electorate or Electorate(voters, quorum)
        self.ballots = ballots
        self.promise: dict[int, Ballot] = {}
        """Each acceptor's current promise. It is missing between a restart and ``recovered``."""
        self.incarnation: dict[int, int] = {}
        """Acceptor -> the incarnation to which its ``promise`` belongs."""
        self.promised_by: dict[Ballot, int] = {}
        """Ballot -> bit mask of the acceptors that promised exactly this ballot and have not forgotten it."""
        self.led: list[Ballot] = []
        """The ballots that have had a leader."""
        self.counted: dict[Ballot, int] = {}
        """Ballot -> bit mask of the acceptors whose promises its leader says it counted."""

    def supporters(self, ballot: Ballot) -> int:
        """A bit mask of the acceptors that promised the ballot and, if its leader says whom it counted, are listed."""
        promised = self.promised_by.get(ballot, 0)
        return promised & self.counted.get(ballot, promised)

    def remove_from_quorums(self, agent: int) -> None:
        """Stop counting the promises that the agent has made so far."""
        for ballot in self.promised_by:
            self.promised_by[ballot] &= ~(1 << agent)

    def readmit(self, agent: int) -> None:
        """The agent has rejoined after losing its disk, and is not bound by its earlier promise."""
        self.promise.pop(agent, None)

    def on_promised(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self._notice_restart(agent, inc, time_ns, ballot, "promises")
        held = self.promise.get(agent, NO_BALLOT)
        if ballot < held:
            what = f"promises {show(ballot)} after {show(held)}"
            self.sink.blame("promise/lowered", agent, what, time_ns, ballot=ballot, held=held)
        self._record(agent, ballot)

    def voted(self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any) -> None:
        """Treat a vote as a promise.

        ``Votes`` calls this unless the vote's ballot is the acceptor's current promise.
        """
        self._notice_restart(agent, inc, time_ns, ballot, "votes at")
        held = self.promise.get(agent, NO_BALLOT)
        if ballot < held:
            what = f"votes at {show(ballot)} in slot {slot} though it has promised {show(held)}"
            self.sink.blame("promise/broken", agent, what, time_ns, slot, (value,), ballot=ballot, promised=held)
        elif ballot > held:
            self._record(agent, ballot)

    def on_recovered(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot | None, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """``ballot`` is the promise that the acceptor has read from its log. It has forgotten all higher ones."""
        self.incarnation[agent] = inc
        held = ballot or NO_BALLOT
        self._check_no_leader_relied_on_more(agent, time_ns, held)
        for promised in self.promised_by:
            if promised > held:
                self.promised_by[promised] &= ~(1 << agent)
        self._record(agent, held)

    def _check_no_leader_relied_on_more(self, agent: int, time_ns: int, held: Ballot) -> None:
        """A promise above ``held`` may be lost if it was never sent, but not if a leader needed or counted it."""
        bit = 1 << agent
        for led in dict.fromkeys(self.led):  # each ballot once
            mask = self.promised_by.get(led, 0)
            if led <= held or not mask & bit:
                continue
            remaining = mask & ~bit
            _, leader = led
            name = self.sink.name(leader)
            if not self._is_quorum(led, remaining):
                what = f"the quorum that let {name} lead {show(led)} has shrunk to {remaining.bit_count()}"
            elif self.counted.get(led, 0) & bit:
                what = f"{name} counted its promise of {show(led)}"
            else:
                continue
            sentence = f"restarts with {show_promise(held)}; {what}"
            self.sink.blame("promise/forgotten", agent, sentence, time_ns, other=leader, ballot=led, recovered=held)

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: AgentIds | None
    ) -> None:
        counted_acceptors = extra
        promised = self.promised_by.get(ballot, 0)
        if counted_acceptors is not None:
            self.counted[ballot] = counted = sum(1 << int(acceptor) for acceptor in set(counted_acceptors))
            promised &= counted
        if not self._is_quorum(ballot, promised):
            members = self.electorate.at(self.ballots.first_slot.get(ballot, 0))
            have = (promised & members.bits).bit_count()
            what = f"became leader of {show(ballot)} with only {count(have, 'promise')}; a quorum is {members.quorum}"
            self.sink.blame("promise/no-quorum", agent, what, time_ns, ballot=ballot)
        self.led.append(ballot)

    def _is_quorum(self, ballot: Ballot, promised: int) -> bool:
        """Whether these promises are a quorum in the first slot of phase 1.

        Later slots are checked by members/not-promised.
        """
        return self.electorate.is_quorum(self.ballots.first_slot.get(ballot, 0), promised)

    def _notice_restart(self, agent: int, inc: int, time_ns: int, ballot: Ballot, action: str) -> None:
        """If a new incarnation acts without having ``recovered``, its promise is unknown: it may have lost its disk."""
        if self.incarnation.get(agent) != inc:
            self.incarnation[agent] = inc
            self.promise.pop(agent, None)
            self.memory.took_part(agent, time_ns, ballot, action)

    def _record(self, agent: int, ballot: Ballot) -> None:
        self.promise[agent] = ballot
        if agent in self.voters:
            self.promised_by[ballot] = self.promised_by.get(ballot, 0) | 1 << agent
        _, owner = ballot
        if owner != agent:
            self.ballots.mark_seen(ballot)
