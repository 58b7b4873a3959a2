"""The protocol rules that are checked step by step.

They are checked during a simulated run, or afterwards on all nodes' traces, merged by time.

``docs/reference/rules.md`` lists the rules by file, and ``OnlineOracles`` shows when each check is enabled.

Assumptions about the events
* An event is seen before any message that it caused is received. That needs one clock, finer than the network latency.
* ``promised`` and ``accepted`` mean that the record was *appended*. Until it is synced, a power cut may lose it, so a
  vote or promise that is missing after a restart is no violation by itself. ``recovered`` reports the acceptor's state
  after the restart. That state may hold *more* than the events showed, if the node was killed between an append and its
  event.
* ``told_X`` means that an agent sent message X, and ``heard_X`` that it received one. Only the simulator and lockstep
  report these.

The cost is small, because values are compared by identity first (``python -m benchmarks checkers``).
Memory grows with the number of slots.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from harness.paxos.oracles.acceptor_memory import AcceptorMemory
from harness.paxos.oracles.answers import Answers
from harness.paxos.oracles.ballots import Ballots
from harness.paxos.oracles.catch_ups import CatchUps
from harness.paxos.oracles.checksum_quorums import Comparisons, ConfirmedSnapshots
from harness.paxos.oracles.checksums import Checksums
from harness.paxos.oracles.claims import Claims
from harness.paxos.oracles.compaction import Floors, GoneLearners
from harness.paxos.oracles.confirmations import Confirmations
from harness.paxos.oracles.counted_promises import CountedPromises
from harness.paxos.oracles.counted_votes import CountedVotes
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.durable_promises import DurablePromises
from harness.paxos.oracles.durable_votes import DurableVotes
from harness.paxos.oracles.elections import Elections
from harness.paxos.oracles.electorate import Electorate
from harness.paxos.oracles.epochs import Epochs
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
from harness.paxos.oracles.progress import NO_INCARNATION
from harness.paxos.oracles.promises import Promises
from harness.paxos.oracles.reads import Reads
from harness.paxos.oracles.recall import Recall
from harness.paxos.oracles.retransmissions import Retransmissions
from harness.paxos.oracles.returned_votes import ReturnedVotes
from harness.paxos.oracles.situations import Situations
from harness.paxos.oracles.votes import Votes
from harness.record.results import Violation


class OnlineOracles:
    """All oracles behind one call. ``violations`` holds the first ones found."""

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
        adaptive: bool = False,
    ) -> None:
        """Create the oracles that apply to this cluster. A limit of 0 disables the rules that need it.

        * ``voters``, ``quorum``: the initial acceptors, and how many of them make a quorum.
        * ``spares``: agents that may become voters.
        * ``names``: the agents' names, for violation messages.
        * ``first``: handlers for only the first ``chosen`` and the first ``applied`` event of each slot.
        * ``learners``: pass them only if all messages are reported, in their exact order. Many rules need that.
        * ``window``: how many slots a leader may have in flight.
        * ``decree_slots``: after how many slots a membership change takes effect (default: ``window``).
        * ``lag_slots``: how far a candidate may lag behind its voters.
        * ``election_timeout_ns``, ``retransmit_ns``, ``adaptive``, ``reads``: as in the plan.
        * ``blocked_ns``: the longest time for which an ordinary sync blocks an agent.
        * ``lease_ns``: the shortest time that a lease lasts.
        * ``checksums``: the plan's limits (``checksum_every``, ``window``).
        * ``changes_members``, ``epochs``, ``malformed``: whether the plan uses these features.

        Oracles handle an event in the order in which they are added here. Later ones read the state of earlier ones.
        """
        self._sink = sink = Sink(names)
        self.violations = sink.violations
        self.electorate = Electorate(voters, quorum, decree_slots or window)
        self.voters = voters.union(spares)
        """All agents that may ever vote."""
        self.handlers: dict[str, tuple[Handler, ...]] = {}
        self.wanted: set[str] = set()
        """High-volume kinds of event, which are reported only while a check needs them."""
        self._add_core(quorum, first or {})
        self.claims = Claims(sink, self._votes, self._decisions)
        elections = None
        if learners:
            elections = Elections(sink, self._votes.promises, election_timeout_ns, self._decisions, lag_slots)
            answers = Answers(sink, self._votes)
            snapshots = Snapshots(learners, self._memory)
            self._add_oracles(
                Leaderships(sink, self._votes, self._decisions, snapshots),
                Heartbeats(sink, self._votes, self._decisions, snapshots, election_timeout_ns, self.wanted),
                elections,
                answers,
            )
            self._add_message_oracles(learners, election_timeout_ns, retransmit_ns, blocked_ns, adaptive)
            if reads != "log":
                self._add_oracles(Reads(sink, self._decisions, answers, self.memberships))
            if reads == "lease":
                self._add_oracles(Leases(sink, self.electorate, lease_ns))
        if changes_members:
            changes = MemberChanges(sink, self._votes, self._decisions, elections, election_timeout_ns)
            self.memberships.change_listeners.append(changes.decreed)
            self._add_oracles(changes, OperatorAnswers(sink, self.electorate, changes.reached))
        if epochs:
            self._add_oracles(Epochs(sink))
        checksum_every, checksum_window = checksums
        self._add_oracles(Checksums(sink, checksum_every, checksum_window, election_timeout_ns))
        if checksum_every and learners:
            self._add_oracles(
                ConfirmedSnapshots(sink, self.electorate, learners), Comparisons(sink, self.electorate, learners)
            )
        if malformed:
            self._add_oracles(Malformed(sink))
        if window:
            self._add_oracles(OpenSlots(sink, window, self._decisions))
        # No node reports ``first_applied``: ``Decisions`` calls its handlers when a slot is first applied by any agent.
        # For this event the oracles run in reverse order, and the caller's handler from ``first`` runs last.
        of_oracles = reversed(self.handlers["first_applied"])
        self._decisions.first_applied = in_turn([*of_oracles, self._decisions.first_applied])

    def _add_core(self, quorum: int, first: Mapping[str, Handler]) -> None:
        """Ballots, promises, votes and decisions: checked on every backend, and used by the other checks."""
        sink = self._sink
        ballots = Ballots(sink)
        lost_memory = LostMemory(sink)
        promises = Promises(sink, self.voters, quorum, ballots, lost_memory, self.electorate)
        self._votes = votes = Votes(sink, self.voters, quorum, promises)
        durable = DurableVotes(sink, votes)
        self._decisions = decisions = Decisions(sink, votes, durable, first)
        self.situations = Situations(decisions, durable)
        returned = ReturnedVotes(sink, promises, votes, durable)
        self._memory = memory = AcceptorMemory(sink, votes)
        self.recall = Recall(ballots, decisions, memory)
        self.memberships = members = Memberships(sink, lost_memory, ballots, votes, memory, decisions)
        self._add_oracles(
            self.situations, lost_memory, members, returned, ballots, promises, votes, memory, decisions, durable
        )

    def _add_message_oracles(
        self, learners: Sequence[int], timeout_ns: int, retransmit_ns: int, blocked_ns: int, adaptive: bool
    ) -> None:
        """Whether agents act only on the messages that they received and on what is durable."""
        sink = self._sink
        decisions = self._decisions
        counted_votes = CountedVotes(sink, self._votes)
        self.add(self.memberships.lost.disk_handlers)
        self._add_oracles(
            DurablePromises(sink, self._votes.promises),
            CountedPromises(sink),
            counted_votes,
            CatchUps(sink, decisions, learners, timeout_ns),
            Retransmissions(sink, counted_votes, decisions, retransmit_ns, blocked_ns, self.wanted, adaptive),
            Confirmations(sink, self._memory),
            Floors(sink),
            self.claims,
        )
        if self.voters.isdisjoint(learners) and timeout_ns:
            self._add_oracles(GoneLearners(sink, learners, timeout_ns))

    def _add_oracles(self, *oracles: Oracle) -> None:
        for oracle in oracles:
            self.add(oracle.handlers)

    def add(self, handlers: Mapping[str, Handler]) -> None:
        """Add handlers, to be called after the existing ones."""
        for kind, handler in handlers.items():
            self.handlers[kind] = (*self.handlers.get(kind, ()), handler)

    def collect_in(self, violations: list[Violation]) -> None:
        self.violations = self._sink.violations = violations

    def learned_slots(self) -> int:
        """How many slots some learner has learned a value for."""
        return len(self._decisions.chosen)

    def compared_slots(self) -> int:
        """How many slots two learners have learned."""
        return len(self._decisions.compared)

    def positions(self) -> dict[int, tuple[int, int]]:
        """For each agent, its incarnation and the last slot that its state includes."""
        progress_of = self._decisions.progress_of.items()
        return {
            agent: (progress.incarnation, progress.slot)
            for agent, progress in progress_of
            if progress.incarnation != NO_INCARNATION
        }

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
        """Check one step. Steps must come in order of time."""
        for handler in self.handlers.get(kind, ()):
            handler(agent, incarnation, time_ns, ballot, slot, value, extra)
