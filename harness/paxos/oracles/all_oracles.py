"""All rules of the protocol that are checked step by step: in the simulator while a run goes on, or in a record merged
by time.

Assumptions about the events
-----------------------------
* An event is seen before any message that follows from it is received. That needs one clock, and links slower than its
  tick.
* ``promised`` and ``accepted`` mean that the record was *appended*. Until it is synced a power cut may take it away,
  and nobody has heard of it. So a vote or promise that is missing after a restart is no violation by itself.
  ``recovered`` says what the acceptor has from then on, even if that is *more* than was seen before (it was killed
  between the append and the event).
* Events called ``told_…`` say that a message leaves an agent, those called ``heard_…`` that one arrives. Only the
  simulator and lockstep have them.

Rules, by the file that checks them
-----------------------------------
* ``ballots.py``: ballot/not-owner, ballot/reused, ballot/not-led, ballot/below-phase-1, ballot/forgotten
* ``promises.py``: promise/lowered, promise/broken, promise/no-quorum, promise/forgotten
* ``votes.py``: vote/two-values, vote/unsafe-value, vote/contradicts-quorum, vote/forgotten, decision/no-quorum
* ``decisions.py``: decision/two-values, decision/not-chosen, decision/order, decision/forgotten, decision/outcomes,
  decision/states
* ``acceptor_memory.py``, if outgoing messages are seen: promise/forgotten, promise/incomplete, vote/forgotten,
  snapshot/forgotten
* ``durable_votes.py``, if syncs are seen: decision/not-durable, vote/not-durable
* ``durable_promises.py``, if outgoing messages are seen, and syncs: promise/not-durable, ballot/not-durable
* ``returned_votes.py``, if syncs are seen: vote/returned
* ``lost_memory.py``: memory/takes-part; memory/not-lost, if disk faults are seen
* ``memberships.py``: members/old-slot, members/too-early; members/not-admitted, members/not-promised, if the
  window is known
* ``member_changes.py``, if members may be added and removed: members/not-as-decreed, members/no-member; members/lagging,
  members/no-quorum-left, members/goes-on, members/disturbs, members/not-known, members/not-filled,
  if outgoing messages are seen
* ``operator_answers.py``, online, if members may be added and removed: members/wrong-answer, members/answered-early
* ``open_slots.py``, online, if leaders are learners too: proposal/window
* ``leaderships.py``, online: phase-1/uncovered, proposal/gap
* ``heartbeats.py``, online, if outgoing messages are seen: commit/not-chosen, stable/not-durable, cut/not-stable,
  leader/deaf, leader/overtaken
* ``catch_ups.py``, online, if messages are seen to leave and arrive: catch-up/unanswered, catch-up/one-peer
* ``retransmissions.py``, online, if messages are seen to leave and arrive: proposal/not-repeated
* ``counted_promises.py``, online, if messages are seen to arrive: promise/not-heard
* ``counted_votes.py``, online, if messages are seen to arrive: decision/not-heard, decision/not-voted
* ``elections.py``, online, if outgoing messages are seen: election/no-pre-vote, election/granted-too-soon,
  election/lagging, election/idle
* ``answers.py``, online, if requests and answers are seen: answer/not-executed, answer/refused, proposal/twice
* ``reads.py``, online, if reads need not take a slot: read/old, read/inherited, read/not-confirmed
* ``leases.py``, online, if leaders hold leases: lease/broken, lease/after-restart, lease/not-granted
* ``epochs.py``, online, if leaders begin epochs: epoch/not-begun, epoch/executed, epoch/refused, epoch/bound-anew
* ``checksums.py``: checksum/false-alarm, checksum/leads; checksum/unnoticed, checksum/overdue, checksum/serves, if it is
  seen what leaves an agent
* ``gone_learners.py``, online, in the classic deployment: stable/held-up
* ``comparisons.py``, online, if states are compared: checksum/not-heard, checksum/still-doubts
* ``confirmed_snapshots.py``, online, if there are checksums: checksum/unconfirmed
* ``confirmations.py``, online, if outgoing messages are seen: leader/confirmed-deposed, leader/confirmed-by-new
* ``floors.py``, online, if outgoing messages are seen: promise/floor
* ``malformed.py``, online, if clients send such requests: proposal/malformed

The cost is small, since values are compared by identity first (``python -m benchmarks checkers``). Memory grows with
the number of slots.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from harness.paxos.oracles.acceptor_memory import AcceptorMemory
from harness.paxos.oracles.answers import Answers
from harness.paxos.oracles.ballots import Ballots
from harness.paxos.oracles.catch_ups import CatchUps
from harness.paxos.oracles.checksums import Checksums
from harness.paxos.oracles.comparisons import Comparisons
from harness.paxos.oracles.confirmations import Confirmations
from harness.paxos.oracles.confirmed_snapshots import ConfirmedSnapshots
from harness.paxos.oracles.counted_promises import CountedPromises
from harness.paxos.oracles.counted_votes import CountedVotes
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.durable_promises import DurablePromises
from harness.paxos.oracles.durable_votes import DurableVotes
from harness.paxos.oracles.elections import Elections
from harness.paxos.oracles.electorate import Electorate
from harness.paxos.oracles.epochs import Epochs
from harness.paxos.oracles.floors import Floors
from harness.paxos.oracles.gone_learners import GoneLearners
from harness.paxos.oracles.heartbeats import Heartbeats
from harness.paxos.oracles.leaderships import Leaderships, Snapshots
from harness.paxos.oracles.leases import Leases
from harness.paxos.oracles.lost_memory import LostMemory
from harness.paxos.oracles.malformed import Malformed
from harness.paxos.oracles.member_changes import MemberChanges
from harness.paxos.oracles.memberships import Memberships
from harness.paxos.oracles.open_slots import OpenSlots
from harness.paxos.oracles.operator_answers import OperatorAnswers
from harness.paxos.oracles.oracle import Handler, Oracle, Sink, in_turn
from harness.paxos.oracles.promises import Promises
from harness.paxos.oracles.reads import Reads
from harness.paxos.oracles.recall import Recall
from harness.paxos.oracles.retransmissions import Retransmissions
from harness.paxos.oracles.returned_votes import ReturnedVotes
from harness.paxos.oracles.situations import Situations
from harness.paxos.oracles.votes import Votes


class OnlineOracles:
    """All these checks behind one call. ``violations`` has what they found, the first ones only."""

    def __init__(
        self,
        voters: frozenset[int],
        quorum: int,
        names: Mapping[int, str] | None = None,
        first: Mapping[str, Handler] | None = None,
        window: int = 0,
        learners: Sequence[int] = (),
        election_timeout_ns: int = 0,
        retransmit_ns: int = 0,
        blocked_ns: int = 0,
        lag_slots: int = 0,
        reads: str = "log",
        lease_ns: int = 0,
        spares: Collection[int] = (),
        decree_slots: int = 0,
        changes_members: bool = False,
        checksums: tuple[int, int] = (0, 0),
        epochs: bool = False,
        malformed: bool = False,
    ) -> None:
        """``voters``: ids of the acceptors; ``quorum``: votes that choose a value; ``names``: agent id -> name, for
        sentences; ``first``: as for ``Decisions``; ``window``: as for ``OpenSlots``, 0: not checked; ``learners``: ids
        of the learners. Without ``learners`` the online rules are not checked, which need the exact order of steps.
        ``election_timeout_ns``: as for ``Heartbeats``; ``retransmit_ns``, ``blocked_ns``: as for ``Retransmissions``;
        ``lag_slots``: as for ``Elections``; ``reads``: which way they go, as ``plan.cluster`` has it;
        ``lease_ns``: as for ``Leases``. ``spares``: agents that may become voters; ``decree_slots``: how many slots behind
        it a decree is in force, if that is known (else ``window``); ``changes_members``: voters may be added and removed.
        ``checksums``: (every, window) as for ``Checksums``; ``epochs``: each leader begins one; ``malformed``: clients send
        requests that must be refused."""
        self._sink = sink = Sink(names)
        self.violations = sink.violations
        self.electorate = Electorate(voters, quorum, decree_slots or window)
        """Who votes in which slot."""
        self.voters = voters.union(spares)
        """All that may ever vote."""
        self.handlers: dict[str, tuple[Handler, ...]] = {}
        self.wanted: set[str] = set()
        """Kinds of events that are reported only while a check needs them, since there are many."""
        self._check_core(quorum, first or {})
        elections = None
        if learners:
            elections = Elections(sink, self._votes.promises, election_timeout_ns, self._decisions, lag_slots)
            answers = Answers(sink, self._votes)
            self._check_leaders(learners, election_timeout_ns, elections, answers)
            self._check_messages(learners, election_timeout_ns, retransmit_ns, blocked_ns)
            if reads != "log":
                self._check(Reads(sink, self._decisions, answers, self._members))
            if reads == "lease":
                self._check(Leases(sink, self.electorate, lease_ns))
        self._hear_first_applied(self._members.on_first_applied)
        if changes_members:
            self._check_changes(elections, election_timeout_ns)
        if epochs:
            epoch = Epochs(sink)
            self._hear_first_applied(epoch.on_first_applied)
            self._check(epoch)
        self._check(Checksums(sink, *checksums, election_timeout_ns))
        if checksums[0] and learners:
            self._check(
                ConfirmedSnapshots(sink, self.electorate, learners), Comparisons(sink, self.electorate, learners)
            )
        if malformed:
            self._check(Malformed(sink))
        if window:
            self._check(OpenSlots(sink, window, self._decisions))
        self._decisions.first_applied = in_turn(self._first_applied)

    def _check_core(self, quorum: int, first: Mapping[str, Handler]) -> None:
        """Ballots, promises, votes and decisions: the checks of every world, on which the others build."""
        sink = self._sink
        ballots, lost_memory = Ballots(sink), LostMemory(sink)
        promises = Promises(sink, self.voters, quorum, ballots, lost_memory, self.electorate)
        self._votes = votes = Votes(sink, self.voters, quorum, promises)
        durable = DurableVotes(sink, votes)
        self._decisions = decisions = Decisions(sink, votes, durable, first)
        self.situations = Situations(decisions, durable)
        self._first_applied: list[Handler] = [self.situations.on_first_applied, decisions.first_applied]
        returned = ReturnedVotes(sink, promises, votes, durable)
        self._memory = memory = AcceptorMemory(sink, votes)
        self.recall = Recall(ballots, decisions, memory)
        self._members = members = Memberships(sink, lost_memory, ballots, votes, memory, decisions)
        self._check(
            self.situations, lost_memory, members, returned, ballots, promises, votes, memory, decisions, durable
        )

    def _check_leaders(self, learners: Sequence[int], timeout_ns: int, elections: Elections, answers: Answers) -> None:
        """How leaders come about, and what they tell agents and clients."""
        snapshots = Snapshots(learners, self._memory)
        self._hear_first_applied(answers.on_first_applied)
        self._check(
            Leaderships(self._sink, self._votes, self._decisions, snapshots),
            Heartbeats(self._sink, self._votes, self._decisions, snapshots, timeout_ns, self.wanted),
            elections,
            answers,
        )

    def _check_messages(self, learners: Sequence[int], timeout_ns: int, retransmit_ns: int, blocked_ns: int) -> None:
        """Whether agents go by the messages that they got and by what is on their disks."""
        sink, decisions = self._sink, self._decisions
        counted_votes = CountedVotes(sink, self._votes)
        self.add(self._members.lost.handlers_of_disks)
        self._check(
            DurablePromises(sink, self._votes.promises),
            CountedPromises(sink),
            counted_votes,
            CatchUps(sink, decisions, learners, timeout_ns),
            Retransmissions(sink, counted_votes, decisions, retransmit_ns, blocked_ns, self.wanted),
            Confirmations(sink, self._memory),
            Floors(sink),
        )
        if self.voters.isdisjoint(learners) and timeout_ns:
            self._check(GoneLearners(sink, learners, timeout_ns))

    def _check_changes(self, elections: Elections | None, timeout_ns: int) -> None:
        """Members that are added and removed."""
        changes = MemberChanges(self._sink, self._votes, self._decisions, elections, timeout_ns)
        operators = OperatorAnswers(self._sink, self.electorate, changes.reached)
        self._members.decreed = changes.decreed
        self._hear_first_applied(changes.on_first_applied, operators.on_first_applied)
        self._check(changes, operators)

    def _check(self, *oracles: Oracle) -> None:
        for oracle in oracles:
            self.add(oracle.handlers)

    def _hear_first_applied(self, *handlers: Handler) -> None:
        """Call these when anybody applies a slot for the first time, before those that are there already."""
        self._first_applied[:0] = handlers

    def add(self, handlers: Mapping[str, Handler]) -> None:
        """Add handlers. They are called after those that are there already."""
        for kind, handler in handlers.items():
            self.handlers[kind] = (*self.handlers.get(kind, ()), handler)

    def positions(self) -> dict[int, tuple[int, int]]:
        """Agent -> (incarnation, slot its state covers)."""
        standings = self._decisions.standings.items()
        return {agent: (one.incarnation, one.slot) for agent, one in standings if one.incarnation >= 0}

    def observe(
        self,
        agent: int,
        incarnation: int,
        time_ns: int,
        kind: str,
        ballot: Any = None,
        slot: int = 0,
        value: Any = None,
        extra: Any = None,
    ) -> None:
        """One step, in the order of time. A kind that no check needs costs one look-up."""
        for handler in self.handlers.get(kind, ()):
            handler(agent, incarnation, time_ns, ballot, slot, value, extra)
