"""All rules of the protocol that are checked step by step: in the simulator while a run goes on, or in a record merged
by time.

What is assumed of the events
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
* ``acceptor_memory.py``, if it is seen what leaves an acceptor: promise/forgotten, promise/incomplete, vote/forgotten,
  snapshot/forgotten
* ``durable_votes.py``, if syncs are seen: decision/not-durable, vote/not-durable
* ``durable_promises.py``, if it is seen what leaves an agent, and syncs: promise/not-durable, ballot/not-durable
* ``returned_votes.py``, if syncs are seen: vote/returned
* ``lost_memory.py``: memory/takes-part; memory/not-lost, if it is seen what happens to disks
* ``memberships.py``: members/old-slot, members/too-early; members/not-admitted, members/not-promised, if the
  window is known
* ``member_changes.py``, if members may be added and removed: members/not-as-decreed, members/no-member; members/lagging,
  members/no-quorum-left, members/goes-on, members/disturbs, members/not-known, members/not-filled,
  if it is seen what leaves an agent
* ``operator_answers.py``, online, if members may be added and removed: members/wrong-answer, members/answered-early
* ``open_slots.py``, online, if leaders are learners too: proposal/window
* ``leaderships.py``, online: phase-1/uncovered, proposal/gap
* ``heartbeats.py``, online, if it is seen what leaves a leader: commit/not-chosen, stable/not-durable, cut/not-stable,
  leader/deaf, leader/overtaken
* ``catch_ups.py``, online, if messages are seen to leave and arrive: catch-up/unanswered, catch-up/one-peer
* ``retransmissions.py``, online, if messages are seen to leave and arrive: proposal/not-repeated
* ``counted_promises.py``, online, if messages are seen to arrive: promise/not-heard
* ``counted_votes.py``, online, if messages are seen to arrive: decision/not-heard, decision/not-voted
* ``elections.py``, online, if it is seen what leaves an agent: election/no-pre-vote, election/granted-too-soon,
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
* ``confirmations.py``, online, if it is seen what leaves an agent: leader/confirmed-deposed, leader/confirmed-by-new
* ``floors.py``, online, if it is seen what leaves an agent: promise/floor
* ``malformed.py``, online, if clients send such requests: proposal/malformed

The cost is small, since values are compared by identity first (``python -m benchmarks checkers``). Memory grows with
the number of slots.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from harness.checkers.online.acceptor_memory import AcceptorMemory
from harness.checkers.online.answers import Answers
from harness.checkers.online.ballots import Ballots
from harness.checkers.online.catch_ups import CatchUps
from harness.checkers.online.checksums import Checksums
from harness.checkers.online.comparisons import Comparisons
from harness.checkers.online.confirmations import Confirmations
from harness.checkers.online.confirmed_snapshots import ConfirmedSnapshots
from harness.checkers.online.counted_promises import CountedPromises
from harness.checkers.online.counted_votes import CountedVotes
from harness.checkers.online.decisions import Decisions
from harness.checkers.online.durable_promises import DurablePromises
from harness.checkers.online.durable_votes import DurableVotes
from harness.checkers.online.elections import Elections
from harness.checkers.online.electorate import Electorate
from harness.checkers.online.epochs import Epochs
from harness.checkers.online.floors import Floors
from harness.checkers.online.gone_learners import GoneLearners
from harness.checkers.online.heartbeats import Heartbeats
from harness.checkers.online.leaderships import Leaderships, Snapshots
from harness.checkers.online.leases import Leases
from harness.checkers.online.lost_memory import LostMemory
from harness.checkers.online.malformed import Malformed
from harness.checkers.online.member_changes import MemberChanges
from harness.checkers.online.memberships import Memberships
from harness.checkers.online.open_slots import OpenSlots
from harness.checkers.online.operator_answers import OperatorAnswers
from harness.checkers.online.oracle import Handler, Sink, in_turn
from harness.checkers.online.promises import Promises
from harness.checkers.online.reads import Reads
from harness.checkers.online.recall import Recall
from harness.checkers.online.retransmissions import Retransmissions
from harness.checkers.online.returned_votes import ReturnedVotes
from harness.checkers.online.situations import Situations
from harness.checkers.online.votes import Votes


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
        sink = Sink(names)
        self.electorate = Electorate(voters, quorum, decree_slots or window)
        """Who votes in which slot."""
        self.violations = sink.violations
        ballots = Ballots(sink)
        lost_memory = LostMemory(sink)
        self.voters = voters = voters.union(spares)
        """All that may ever vote."""
        promises = Promises(sink, voters, quorum, ballots, lost_memory, self.electorate)
        votes = Votes(sink, voters, quorum, promises)
        durable = DurableVotes(sink, votes)
        decisions = Decisions(sink, votes, durable, first or {})
        self._standings = decisions.standings
        self.situations, answers = Situations(decisions, durable), Answers(sink, votes)
        hear_first = (self.situations.on_first_applied, decisions.first_applied)
        decisions.first_applied = in_turn((answers.on_first_applied, *hear_first) if learners else hear_first)
        self.handlers: dict[str, tuple[Handler, ...]] = {}
        self.wanted: set[str] = set()
        """Kinds of events that are reported only while a check needs them, since there are many."""
        returned, memory = ReturnedVotes(sink, promises, votes, durable), AcceptorMemory(sink, votes)
        self.recall = Recall(ballots, decisions, memory)
        members = Memberships(sink, lost_memory, ballots, votes, memory, decisions)
        decisions.first_applied = in_turn((members.on_first_applied, decisions.first_applied))
        self.add(self.situations.handlers)
        for oracle in (lost_memory, members, returned, ballots, promises, votes, memory, decisions, durable):
            self.add(oracle.handlers)
        elections = None
        if learners:
            self.add(lost_memory.handlers_of_disks)
            snapshots = Snapshots(learners, memory)
            leaderships = Leaderships(sink, votes, decisions, snapshots)
            heartbeats = Heartbeats(sink, votes, decisions, snapshots, election_timeout_ns, self.wanted)
            elections = Elections(sink, promises, election_timeout_ns, decisions, lag_slots)
            catch_ups = CatchUps(sink, decisions, learners, election_timeout_ns)
            counted_promises, counted_votes = CountedPromises(sink), CountedVotes(sink, votes)
            durable_promises = DurablePromises(sink, promises)
            repeats = Retransmissions(sink, counted_votes, decisions, retransmit_ns, blocked_ns, self.wanted)
            for later in (leaderships, heartbeats, elections, answers, durable_promises):
                self.add(later.handlers)
            for last in (
                counted_promises,
                counted_votes,
                catch_ups,
                repeats,
                Confirmations(sink, memory),
                Floors(sink),
            ):
                self.add(last.handlers)
            if voters.isdisjoint(learners) and election_timeout_ns:
                self.add(GoneLearners(sink, learners, election_timeout_ns).handlers)
            if reads != "log":
                self.add(Reads(sink, decisions, answers, members).handlers)
            if reads == "lease":
                self.add(Leases(sink, self.electorate, lease_ns).handlers)
        if changes_members:
            changes = MemberChanges(sink, votes, decisions, elections, election_timeout_ns)
            members.decreed = changes.decreed
            operators = OperatorAnswers(sink, self.electorate)
            decisions.first_applied = in_turn(
                (changes.on_first_applied, operators.on_first_applied, decisions.first_applied)
            )
            self.add(changes.handlers)
            self.add(operators.handlers)
        if epochs:
            epoch = Epochs(sink)
            decisions.first_applied = in_turn((epoch.on_first_applied, decisions.first_applied))
            self.add(epoch.handlers)
        self.add(Checksums(sink, *checksums, election_timeout_ns).handlers)
        if checksums[0] and learners:
            self.add(ConfirmedSnapshots(sink, self.electorate, learners).handlers)
            self.add(Comparisons(sink, self.electorate, learners).handlers)
        if malformed:
            self.add(Malformed(sink).handlers)
        if window:
            self.add(OpenSlots(sink, window, decisions).handlers)

    def add(self, handlers: Mapping[str, Handler]) -> None:
        """Add handlers. They are called after those that are there already."""
        for kind, handler in handlers.items():
            self.handlers[kind] = (*self.handlers.get(kind, ()), handler)

    def positions(self) -> dict[int, tuple[int, int]]:
        """Agent -> (incarnation, slot its state covers)."""
        standings = self._standings.items()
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
