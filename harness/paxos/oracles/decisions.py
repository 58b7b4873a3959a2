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
* ``state_rotted`` says that a fault has damaged a node's state; that state is not compared until the node reports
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
from harness.paxos.oracles.progress import Progress
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot

DAMAGED = -1
"""Stored in ``Decisions.outcome`` instead of the agent's id if the outcome was computed from a damaged state."""


class Decisions(BaseOracle):
    """Remembers the first report about each slot, and compares every later one with it.

    ``on_KIND`` handles the event of that kind. All handlers take the same arguments; ``inc`` is the agent's incarnation.
    """

    def __init__(self, sink: Sink, votes: Votes, durable: DurableVotes, first: Mapping[str, Handler]) -> None:
        """``first`` has the caller's handlers for the first ``chosen`` and the first ``applied`` event of each slot."""
        super().__init__(sink, restored=self.on_snapshot)
        self.votes = votes
        self.durable = durable
        self.first_chosen: Handler = first.get("chosen", ignore)
        self.first_applied: Handler = first.get("applied", ignore)

        # The first reports, by slot.
        self.chosen: dict[int, tuple[Any, int, int]] = {}
        """(value, agent, incarnation)"""
        self.outcome: dict[int, tuple[Outcome, int]] = {}
        """(what applying the value resulted in, agent)"""
        self.state: dict[int, tuple[int, int]] = {}
        """(checksum of the state after the slot, agent)"""
        self.compared: set[int] = set()
        """The slots that two learners have learned."""

        # The learners.
        self.progress_of: dict[int, Progress] = {}
        self.damaged: set[int] = set()
        """Agents whose state is damaged by a fault, and not compared until it is replaced."""

    def progress(self, agent: int) -> Progress:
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

    # -- learning and applying

    def on_chosen(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot | None, slot: int, value: Value, extra: None
    ) -> None:
        """A learner has obtained a slot's value. The first one's is checked against the votes, the others against it."""
        if slot not in self.chosen:
            self.chosen[slot] = (value, agent, inc)
            self.votes.learned(agent, time_ns, ballot, slot, value)
            self.first_chosen(agent, inc, time_ns, ballot, slot, value, extra)
            self.durable.learned(agent, time_ns, ballot, slot, value)
        else:
            if slot in self.durable.unchecked:  # the earlier learners did not name the ballot
                self.durable.learned(agent, time_ns, ballot, slot, value)
            self._compare_learned(agent, inc, time_ns, ballot, slot, value)

        is_new = self.progress(agent).learn(inc, slot)
        if not is_new:
            what = f"learns {brief(value)} in slot {slot} again without a restart: it had lost the chosen value"
            self.sink.blame("decision/forgotten", agent, what, time_ns, slot, (value,))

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
        """A learner has executed a slot. It must be the chosen value, in the next slot, with the others' outcome."""
        if value is not None and slot in self.chosen and self._is_other_value(slot, value):
            self._report_conflict("decision/not-chosen", "applies", agent, inc, time_ns, slot, value)

        progress = self.progress(agent)
        if progress.incarnation == inc and slot != progress.slot + 1:
            what = f"(incarnation {inc}) applies slot {slot}, but its state is at slot {progress.slot}"
            self.sink.blame("decision/order", agent, what, time_ns, slot)
        progress.move_to(inc, slot)

        outcome = extra
        if outcome is None:
            return
        if slot not in self.outcome:
            self.outcome[slot] = (outcome, DAMAGED if agent in self.damaged else agent)
            self.first_applied(agent, inc, time_ns, ballot, slot, value, outcome)
        elif agent not in self.damaged:
            self._compare_outcome(agent, time_ns, slot, outcome)

    # -- snapshots

    def on_installed(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: StateDigest
    ) -> None:
        """A learner has replaced its state with a peer's snapshot, which must not be older."""
        progress = self.progress(agent)
        if progress.incarnation == inc and slot < progress.slot:
            what = f"(incarnation {inc}) installs a snapshot up to slot {slot} over its state of slot {progress.slot}"
            self.sink.blame("decision/order", agent, what, time_ns, slot)
        progress.move_to(inc, slot)
        self.damaged.discard(agent)
        self._compare_state(agent, time_ns, slot, digest=extra)

    def on_snapshot(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: StateDigest
    ) -> None:
        self._compare_state(agent, time_ns, slot, digest=extra)

    # -- restarts and damaged memory

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Started
    ) -> None:
        """A new incarnation knows no chosen values yet. Its state is at the slot that it has recovered."""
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
        """A fault has damaged the state. The agent does not know yet."""
        self.damaged.add(agent)

    def on_state_damaged(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """The agent has noticed the damage. It discards its state and starts over, as if its disk were empty."""
        self.damaged.discard(agent)
        self.progress_of[agent] = progress = Progress(inc)
        progress.incarnation = inc

    # -- comparisons with the first report

    def _is_other_value(self, slot: int, value: Value) -> bool:
        first_value, _, _ = self.chosen[slot]
        return first_value is not value and bool(first_value != value)

    def _compare_learned(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot | None, slot: int, value: Value
    ) -> None:
        _, first_learner, _ = self.chosen[slot]
        if agent != first_learner:
            self.compared.add(slot)
        if self._is_other_value(slot, value):
            self.votes.learned(agent, time_ns, ballot, slot, value)
            self._report_conflict("decision/two-values", "learns", agent, inc, time_ns, slot, value)

    def _compare_outcome(self, agent: int, time_ns: int, slot: int, outcome: Outcome) -> None:
        expected, other = self.outcome[slot]
        if other == DAMAGED:
            self.outcome[slot] = (outcome, agent)  # the first one from a sound state
        elif outcome != expected:
            what = f"{self.sink.name(agent)} and {self.sink.name(other)} apply slot {slot} with different outcomes"
            self.sink.add("decision/outcomes", what, time_ns, (other, agent), slot, outcomes=[expected, outcome])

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
