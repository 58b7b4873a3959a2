"""Decisions: learners agree, apply in order, and reach the same results and states.

Rules
* decision/two-values, decision/not-chosen: learners agree, and apply what is chosen (Paxos Made Simple 2.1).
* decision/forgotten: a learner never loses a chosen value (PMS 2.3), so it learns each slot once between two restarts.
  If it learns one again, it must have lost the value in between, and could not serve it to its peers.
* decision/order: slots are applied in order (PMS 3), and no snapshot rolls a state back.
* decision/outcomes, decision/states: equal slots give equal results and states (PMS 3).

Assumptions about the events
* ``started`` carries the last slot of the recovered state (``commit``). Without it, the first ``applied`` or
  ``installed`` after the restart is used.
* ``chosen`` means that a learner has obtained a value that it did not have, possibly by reading its own log.
* ``state_rotted`` says that a fault has damaged an agent's state; that state is not compared until the agent reports
  ``state_damaged``, installs a snapshot or restarts.
* ``snapshot``, ``restored``, ``installed`` and ``stopped`` carry a checksum of the state.
  If it is None, nothing is compared.

A value that is lost and never learned again is caught by the liveness check.
``Votes`` and ``DurableVotes`` check that a learned value was chosen.
"""

from collections.abc import Mapping
from typing import Any

from harness.checkers.agreed_log import Value, brief
from harness.paxos.oracles.durable_votes import DurableVotes
from harness.paxos.oracles.events import LastSlot, Outcome, Started, StateDigest, Stopped, Unused, recovered_commit
from harness.paxos.oracles.oracle import BaseOracle, Handler, Sink, ignore
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot

DAMAGED = -1
"""Stored in ``Decisions.outcome`` instead of the agent's id if the outcome was computed from a damaged state."""

NO_INCARNATION = -1


class Progress:
    """One learner's progress, in two parts that a restart resets at different events:

    * the position of its state (``slot``, ``incarnation``), for decision/order;
    * the slots that it knows as chosen (``covered``, ``chosen``, ``chosen_incarnation``), for decision/forgotten.
    """

    __slots__ = ("chosen", "chosen_incarnation", "covered", "incarnation", "open", "slot")

    def __init__(self, life: int = NO_INCARNATION) -> None:
        self.chosen_incarnation = life
        """The incarnation that ``chosen`` and ``covered`` belong to."""
        self.incarnation = NO_INCARNATION
        """The incarnation that ``slot`` belongs to."""
        self.slot = 0
        """The last slot that the learner's state includes."""
        self.chosen: set[int] = set()
        """Slots above ``covered`` that the learner knows to be chosen."""
        self.covered = 0
        """The last slot that this incarnation has applied, or installed from a snapshot; 0 if none."""
        self.open: set[int] | None = None
        """If the agent is leader, the slots in which it has proposed but has not yet learned a chosen value.

        ``OpenSlots`` adds them, and ``Decisions`` removes them.
        """

    def has(self, slot: int) -> bool:
        """Whether the learner knows that the slot is chosen."""
        return slot <= self.covered or slot in self.chosen

    def cover(self, slot: int) -> None:
        """The state now includes all slots up to this one, so they need not be listed any more."""
        self.covered = slot
        if self.chosen:
            self.chosen = {later for later in self.chosen if later > slot}
        if self.open:
            self.open = {later for later in self.open if later > slot}


class Decisions(BaseOracle):
    """``first``: handlers by kind, called only for the first ``chosen`` and the first ``applied`` of each slot."""

    def __init__(self, sink: Sink, votes: Votes, durable: DurableVotes, first: Mapping[str, Handler]) -> None:
        super().__init__(sink, restored=self.on_snapshot)
        self.durable = durable
        self.unchecked = durable.unchecked
        """The slots for which ``DurableVotes`` still waits for a ``chosen`` event with a ballot."""
        self.first_chosen: Handler = first.get("chosen", ignore)
        self.first_applied: Handler = first.get("applied", ignore)
        self.votes = votes
        self.chosen: dict[int, tuple[Any, int, int]] = {}
        """Slot -> (value, agent, incarnation) of the first learner."""
        self.compared: set[int] = set()
        """As in ``LearnedValues``, which would slow the simulator down: the slots that two learners have learned."""
        self.outcome: dict[int, tuple[Any, int]] = {}
        """Slot -> (outcome, agent) of the first learner that applied it."""
        self.state: dict[int, tuple[Any, int]] = {}
        """Slot -> (checksum, agent) of the first state that was reported after it."""
        self.progress_of: dict[int, Progress] = {}
        self.damaged: set[int] = set()
        """Agents whose state is damaged by a fault, and not compared until it is replaced."""

    def progress(self, agent: int) -> Progress:
        """Return the agent's progress, which is created at first use. Hot handlers try ``progress_of`` first."""
        if agent not in self.progress_of:
            self.progress_of[agent] = Progress()
        return self.progress_of[agent]

    def learned_by(self, agent: int, inc: int) -> int | None:
        """The slot up to which this learner knows everything as chosen; None if unknown."""
        progress = self.progress_of.get(agent)
        if progress is None or progress.incarnation != inc:
            return None
        slot = max(progress.slot, progress.covered)
        while slot + 1 in progress.chosen:
            slot += 1
        return slot

    def on_chosen(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot | None, slot: int, value: Value, extra: None
    ) -> None:
        """Check that the value is the one that others have learned, and that this learner did not have it yet."""
        known = self.chosen.get(slot)
        if known is None:
            self.chosen[slot] = (value, agent, inc)
            self.votes.learned(agent, time_ns, ballot, slot, value)
            self.first_chosen(agent, inc, time_ns, ballot, slot, value, extra)
            self.durable.learned(agent, time_ns, ballot, slot, value)
        else:
            if slot in self.unchecked:
                self.durable.learned(agent, time_ns, ballot, slot, value)
            known_value, first_learner, _ = known
            if first_learner != agent:
                self.compared.add(slot)
            if known_value is not value and known_value != value:
                self.votes.learned(agent, time_ns, ballot, slot, value)
                self._report_conflict("decision/two-values", "learns", agent, inc, time_ns, slot, value)
        progress = self.progress_of.get(agent) or self.progress(agent)
        if progress.chosen_incarnation != inc:
            progress.chosen_incarnation = inc
            progress.chosen = set()
            progress.covered = 0
        held = progress.chosen
        if slot <= progress.covered or slot in held:
            what = f"learns {brief(value)} in slot {slot} again without a restart: it had lost the chosen value"
            self.sink.blame("decision/forgotten", agent, what, time_ns, slot, (value,))
        held.add(slot)
        if progress.open:
            progress.open.discard(slot)

    def on_applied(
        self,
        agent: int,
        inc: int,
        time_ns: int,
        ballot: Ballot | None,
        slot: int,
        value: Value | None,
        extra: Outcome | None,
    ) -> None:
        """Check the value, the order of slots, and the *outcome*: a checksum of results, and the skipped commands."""
        known = self.chosen.get(slot)
        if known is not None and value is not None:
            known_value, _, _ = known
            if known_value is not value and known_value != value:
                self._report_conflict("decision/not-chosen", "applies", agent, inc, time_ns, slot, value)
        progress = self.progress_of.get(agent) or self.progress(agent)
        if progress.slot + 1 != slot and progress.incarnation == inc:
            what = f"(incarnation {inc}) applies slot {slot}, but its state is at slot {progress.slot}"
            self.sink.blame("decision/order", agent, what, time_ns, slot)
        progress.incarnation = inc
        progress.slot = slot
        if progress.covered + 1 == slot:  # a fast path for ``cover``
            progress.covered = slot
            progress.chosen.discard(slot)
        else:
            progress.cover(slot)

        outcome = extra
        if outcome is None:
            return
        first = self.outcome.get(slot)
        if first is None:
            self.outcome[slot] = (outcome, DAMAGED if agent in self.damaged else agent)
            self.first_applied(agent, inc, time_ns, ballot, slot, value, outcome)
            return
        expected, other = first
        if agent in self.damaged:
            return
        if other == DAMAGED:
            self.outcome[slot] = (outcome, agent)
        elif outcome != expected:
            what = f"{self.sink.name(agent)} and {self.sink.name(other)} apply slot {slot} with different outcomes"
            self.sink.add("decision/outcomes", what, time_ns, (other, agent), slot, outcomes=[expected, outcome])

    def on_installed(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: StateDigest
    ) -> None:
        progress = self.progress(agent)
        if progress.incarnation == inc and slot < progress.slot:
            what = f"(incarnation {inc}) installs a snapshot up to slot {slot} over its state of slot {progress.slot}"
            self.sink.blame("decision/order", agent, what, time_ns, slot)
        progress.incarnation = inc
        progress.slot = slot
        progress.cover(slot)
        self.damaged.discard(agent)
        self._compare_state(agent, time_ns, slot, digest=extra)

    def on_snapshot(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: StateDigest
    ) -> None:
        self._compare_state(agent, time_ns, slot, digest=extra)

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Started
    ) -> None:
        self.damaged.discard(agent)
        before = self.progress(agent)
        progress = self.progress_of[agent] = Progress(inc)
        commit = recovered_commit(extra)
        has_replayed_slots = before.incarnation == inc  # in a record, recovery may precede ``started``
        if commit is not None and not has_replayed_slots:
            progress.incarnation = inc
            progress.slot = commit
        else:
            progress.incarnation = before.incarnation
            progress.slot = before.slot

    def on_stopped(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Stopped | None
    ) -> None:
        if isinstance(extra, dict):
            self._compare_state(agent, time_ns, int(extra.get("commit", 0)), extra.get("state_digest"))

    def on_state_rotted(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.damaged.add(agent)

    def on_state_damaged(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """The agent discards its state and starts over, as if its disk were empty."""
        self.damaged.discard(agent)
        self.progress_of[agent] = progress = Progress(inc)
        progress.incarnation = inc

    def _compare_state(self, agent: int, time_ns: int, slot: int, digest: Any) -> None:
        if digest is None or agent in self.damaged:
            return
        first_digest, other = self.state.setdefault(slot, (digest, agent))
        if first_digest != digest:
            sentence = f"after slot {slot} the states of {self.sink.name(agent)} and {self.sink.name(other)} differ"
            self.sink.add("decision/states", sentence, time_ns, (other, agent), slot, digests=[first_digest, digest])

    def _report_conflict(self, rule: str, verb: str, agent: int, inc: int, time_ns: int, slot: int, value: Any) -> None:
        chosen, learner, learner_inc = self.chosen[slot]
        sentence = (
            f"{self.sink.name(agent)} (incarnation {inc}) {verb} {brief(value)} in slot {slot}; "
            f"{self.sink.name(learner)} (incarnation {learner_inc}) learned {brief(chosen)}"
        )
        self.sink.add(rule, sentence, time_ns, (learner, agent), slot, (chosen, value))
