"""Claims: what a message states is true when it is sent, even if no receiver ever acts on it.

Rules
* claim/not-chosen: if a message says that a slot is chosen, it is. That covers the commit index of an Accept, Pace or
  Learn, the floor of a Truncated, and the slot of a snapshot.
* claim/other-value-chosen: up to the commit index that a replica sends, each proposal of its ballot is the chosen value.
  Followers take their votes of that ballot as chosen (Paxos Made Simple 3).
* claim/wrong-value: a value in an Accept, Vote or Promise is the one proposed in its ballot and slot, and one that a
  Learn or Promise calls chosen is the chosen one.
* claim/not-reached: a node has applied or learned the slot that it reports as its position.
* claim/not-promised: an acceptor has made the promise that it reports, and refuses no ballot above it.
* claim/not-resigned: a node announces only its own resignation, and only after it has stepped down.
* claim/no-such-heartbeat: a node answers only a heartbeat that was sent.

Other oracles check the remaining claims: those of Accepted in ``durable_votes.py``, of Prepare in ``durable_promises.py``,
of Reply in ``answers.py``, the rest of Heartbeat in ``heartbeats.py``, and the rest of Promise in ``acceptor_memory.py``.

A message may wait for a sync, so it may state less than its sender knows by then, but never more.
"""

from collections.abc import Callable
from typing import Any

from harness.checkers.agreed_log import brief
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import Unused
from harness.paxos.oracles.oracle import NO_BALLOT, BaseOracle, Sink, show, show_promise
from harness.paxos.oracles.votes import Votes
from paxos_impl import messages
from paxos_impl.messages import Ballot, Value


class _FalseClaim(Exception):
    def __init__(self, rule: str, what: str, slot: int | None = None, values: tuple[Any, ...] = ()) -> None:
        self.rule = rule
        self.what = what
        self.slot = slot
        self.values = values


class Claims(BaseOracle):
    """Unlike the other oracles, this one gets the messages themselves, through ``check``."""

    def __init__(self, sink: Sink, votes: Votes, decisions: Decisions) -> None:
        super().__init__(sink)
        self.votes = votes
        self.decisions = decisions
        self.chosen_up_to = 0
        self.announced: dict[Ballot, int] = {}
        """The highest commit index that was sent in each ballot."""
        self.last_beat: dict[Ballot, int] = {}
        self.given_up: set[tuple[int, Ballot]] = set()
        """(agent, a ballot from which it has stepped down)"""
        self.rebuilt: set[int] = set()
        """The agents that have discarded a damaged state, and so may be behind what they reported just before."""
        self._checks: dict[type, Callable[[int, Any], None]] = {
            messages.Accept: self._accept,
            messages.Applied: lambda agent, message: self._require_reached(agent, message.slot),
            messages.Heartbeat: self._heartbeat,
            messages.HeartbeatReply: self._heartbeat_reply,
            messages.Learn: self._learn,
            messages.LocalValue: lambda agent, message: self._require_reached(agent, message.version),
            messages.Nack: self._nack,
            messages.Pace: lambda agent, message: self._require_chosen(message.commit),
            messages.PreVote: lambda agent, message: self._require_reached(agent, message.learned),
            messages.PreVoteReply: lambda agent, message: self._require_promised(agent, message.promised),
            messages.Promise: self._promise,
            messages.Resign: self._resign,
            messages.SnapshotPage: lambda agent, message: self._require_chosen(message.slot),
            messages.Truncated: lambda agent, message: self._require_chosen(message.floor),
            messages.Vote: lambda agent, message: self._require_proposed(message.ballot, message.slot, message.value),
        }

    def check(self, agent: int, time_ns: int, message: object) -> None:
        check = self._checks.get(type(message))
        if check is None:
            return
        try:
            check(agent, message)
        except _FalseClaim as claim:
            what = f"says in its {type(message).__name__} that {claim.what}"
            self.sink.blame(claim.rule, agent, what, time_ns, claim.slot, claim.values)

    def on_step_down(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.given_up.add((agent, ballot))

    def on_state_damaged(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.rebuilt.add(agent)

    # -- the messages that make several claims

    def _accept(self, agent: int, message: messages.Accept) -> None:
        self._require_proposed(message.ballot, message.slot, message.value)
        self._require_chosen(message.commit)
        self._require_proposals_chosen(agent, message.ballot, message.commit)

    def _heartbeat(self, agent: int, message: messages.Heartbeat) -> None:
        if message.beat > self.last_beat.get(message.ballot, 0):
            self.last_beat[message.ballot] = message.beat
        self._require_proposals_chosen(agent, message.ballot, message.commit)

    def _heartbeat_reply(self, agent: int, message: messages.HeartbeatReply) -> None:
        if message.beat > self.last_beat.get(message.ballot, 0):
            what = f"it has received heartbeat {message.beat} of {show(message.ballot)}, which was never sent"
            raise _FalseClaim("claim/no-such-heartbeat", what)
        self._require_reached(agent, message.applied)

    def _learn(self, agent: int, message: messages.Learn) -> None:
        for slot, value in enumerate(message.values, message.slot):
            self._require_chosen_value(slot, value)
        self._require_chosen(message.commit)

    def _promise(self, agent: int, message: messages.Promise) -> None:
        for vote in message.votes:
            if vote.chosen:
                self._require_chosen_value(vote.slot, vote.value)
            else:
                self._require_proposed(vote.ballot, vote.slot, vote.value)

    def _nack(self, agent: int, message: messages.Nack) -> None:
        if message.promised < message.ballot:
            what = f"{show_promise(message.promised)} rules out {show(message.ballot)}, which is higher"
            raise _FalseClaim("claim/not-promised", what)
        self._require_promised(agent, message.promised)

    def _resign(self, agent: int, message: messages.Resign) -> None:
        if (agent, message.ballot) not in self.given_up:
            raise _FalseClaim("claim/not-resigned", f"it has stepped down from {show(message.ballot)}, but it has not")

    # -- the claims

    def _require_chosen(self, last_slot: int) -> None:
        while self.chosen_up_to < last_slot:
            slot = self.chosen_up_to + 1
            if slot not in self.votes.chosen and not self.votes.has_quorum(slot):
                what = f"all slots up to {last_slot} are chosen, but no quorum has voted for one value in slot {slot}"
                raise _FalseClaim("claim/not-chosen", what, slot)
            self.chosen_up_to = slot

    def _require_proposals_chosen(self, agent: int, ballot: Ballot, commit: int) -> None:
        """A separate proposer claims less, because the learners that hear it have no votes."""
        announced = self.announced.get(ballot, 0)
        if commit <= announced or agent not in self.votes.voters:
            return
        self.announced[ballot] = commit
        for slot in range(announced + 1, commit + 1):
            proposal = self.votes.slots.get(slot, {}).get(ballot)
            chosen = self.votes.chosen.get(slot)
            if proposal is not None and chosen is not None and not proposal.is_for(chosen):
                what = (
                    f"the proposals of {show(ballot)} are chosen up to slot {commit}, but in slot {slot} it proposed "
                    f"{brief(proposal.value)}, and {brief(chosen)} is chosen"
                )
                raise _FalseClaim("claim/other-value-chosen", what, slot, (chosen, proposal.value))

    def _require_proposed(self, ballot: Ballot, slot: int, value: Value) -> None:
        proposal = self.votes.slots.get(slot, {}).get(ballot)
        if proposal is None or not proposal.is_for(value):
            what = f"{brief(value)} was proposed in slot {slot} at {show(ballot)}, but it was not"
            raise _FalseClaim("claim/wrong-value", what, slot, (value,))

    def _require_chosen_value(self, slot: int, value: Value) -> None:
        for tally in self.votes.slots.get(slot, {}).values():
            if tally.is_for(value) and self.votes.electorate.is_quorum(slot, tally.ever):
                return
        what = f"{brief(value)} is chosen in slot {slot}, but no quorum has voted for it"
        raise _FalseClaim("claim/wrong-value", what, slot, (value,))

    def _require_reached(self, agent: int, slot: int) -> None:
        progress = self.decisions.progress(agent)
        if slot <= progress.slot or agent in self.rebuilt:
            return
        reached = self.decisions.learned_by(agent, progress.incarnation) or 0
        if slot > reached:
            raise _FalseClaim("claim/not-reached", f"it has reached slot {slot}, but it is at slot {reached}", slot)

    def _require_promised(self, agent: int, ballot: Ballot) -> None:
        held = self.votes.promises.promise.get(agent, NO_BALLOT)
        if ballot > held:
            raise _FalseClaim(
                "claim/not-promised", f"it has promised {show(ballot)}, but it holds {show_promise(held)}"
            )
