"""Votes: one value for each ballot and slot, no other value after a quorum voted for one, and chosen values survive.

Rules
* vote/two-values: there is one value for each ballot and slot (Part-Time Parliament 2.1, B1).
* vote/unsafe-value: a proposed value is that of the highest-ballot vote among the quorum whose promises were counted,
  or any value if none of them voted (B3; Paxos Made Simple 2.2, phase 2a). If it is not known which promises were
  counted, some quorum must allow the value.
* vote/contradicts-quorum: once a quorum has voted for a value,
  proposals and votes of higher ballots in that slot have the same value (P2b).
* vote/forgotten: votes that chose a value survive restarts (PTP 2.3, prevVote).
* decision/no-quorum: a value that a learner considers chosen was voted for by a quorum in one ballot (PMS 2.3).

Assumptions about the events
* Sent votes are inferred from their use: a chosen value must have had a quorum of durable votes. So vote/forgotten
  applies to that quorum, not to a single acceptor. (If outgoing messages are reported, ``AcceptorMemory`` checks each
  one.)
* An acceptor's *floor* is the last slot that it has compacted, or that its snapshot or recovered commit index covers.
  Votes up to the floor may be missing.
* ``Promises`` handles every event first: it knows who has promised what. ``Decisions`` reports each value that is
  learned for the first time in its slot.
"""

from dataclasses import dataclass
from typing import Any, NamedTuple

from harness.checkers import vote_rules
from harness.checkers.agreed_log import Value, brief
from harness.paxos.oracles.events import Floor, RecoveredVotes, Started, Unused, recovered_commit, recovered_votes
from harness.paxos.oracles.oracle import NO_BALLOT, BaseOracle, Sink, show
from harness.paxos.oracles.promises import Promises
from harness.record.rows import Ballot
from harness.text.plurals import plural


@dataclass(slots=True, eq=False)
class Tally:
    """The votes of one ballot in one slot. Sets of acceptors are bit masks."""

    value: Any
    ever: int = 0
    """The acceptors that have ever cast this vote."""
    held: int = 0
    """The acceptors that still hold it."""
    durable: int = 0
    """The acceptors that have synced it. Maintained by ``DurableVotes``."""

    def is_for(self, value: Any) -> bool:
        """Identity is tried first, because simulated nodes share their values. The hot handlers inline this."""
        return bool(self.value is value or self.value == value)


class _Vote(NamedTuple):
    ballot: Ballot
    value: Any


_NO_VOTE = _Vote(NO_BALLOT, None)


class Votes(BaseOracle):
    """Tracks the acceptors' votes, and checks which values leaders may therefore propose."""

    def __init__(self, sink: Sink, voters: frozenset[int], quorum: int, promises: Promises) -> None:
        super().__init__(sink, cut=self.on_floor, installed=self.on_floor)
        self.voters = voters
        self.quorum = quorum
        """The initial quorum size. ``electorate`` has the quorum size for each slot."""
        self.electorate = promises.electorate
        self.promises = promises
        self.slots: dict[int, dict[Ballot, Tally]] = {}
        """Slot -> ballot -> the value that was proposed, and its votes."""
        self.latest: dict[int, dict[int, Ballot]] = {agent: {} for agent in voters}
        """Acceptor -> slot above its floor -> ballot of its vote."""
        self.written: dict[int, list[Tally]] = {agent: [] for agent in voters}
        """Acceptor -> votes written since its last sync began. ``DurableVotes`` removes them."""
        self.floor: dict[int, int] = dict.fromkeys(voters, 0)
        """Acceptor -> the slot up to which it knows everything as chosen."""
        self.chosen: dict[int, Any] = {}
        """Slot -> the value that was learned first."""

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        tallies = self.slots.get(slot)
        if tallies is None:
            tallies = self.slots[slot] = {}
        tally = tallies.get(ballot)
        if tally is not None:
            if tally.value is not value and tally.value != value:
                self._report_two_values(agent, time_ns, ballot, slot, tally.value, value)
            return
        if tallies:
            self._check_against_quorums(agent, time_ns, ballot, slot, value, "proposes")
            self._check_value_is_safe(agent, time_ns, ballot, slot, value)
        tallies[ballot] = Tally(value)

    def on_accepted(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        """Count the vote as a promise and in its tally. If it completes a quorum, check the higher ballots."""
        promises = self.promises
        if promises.promise.get(agent) is not ballot or promises.incarnation.get(agent) != inc:
            promises.voted(agent, inc, time_ns, ballot, slot, value)
        tallies = self.slots.get(slot)
        if tallies is None:
            tallies = self.slots[slot] = {}
        tally = tallies.get(ballot)
        if tally is None:
            self._check_against_quorums(agent, time_ns, ballot, slot, value, "votes for")
            tally = tallies[ballot] = Tally(value)
        elif tally.value is not value and tally.value != value:
            self._report_two_values(agent, time_ns, ballot, slot, tally.value, value)
            return
        bit = 1 << agent
        latest = self.latest.get(agent)
        if latest is None or tally.held & bit:  # not an acceptor, or a repeated vote
            return
        tally.ever |= bit
        tally.held |= bit
        latest[slot] = ballot
        self.written[agent].append(tally)
        if len(tallies) > 1:
            is_quorum = self.electorate.is_quorum
            if is_quorum(slot, tally.held) and not is_quorum(slot, tally.held & ~bit):
                self._check_new_quorum(agent, time_ns, ballot, slot, value)

    def learned(self, agent: int, time_ns: int, ballot: Any, slot: int, value: Any) -> None:
        """Check that a quorum voted for a learned value. Called for a slot's first value, and for a conflicting one."""
        self.chosen.setdefault(slot, value)
        is_quorum = self.electorate.is_quorum
        if vote_rules.is_chosen(self.slots.get(slot, {}), value, lambda tally: is_quorum(slot, tally.ever)):
            return
        tallies = sorted(self.slots.get(slot, {}).items())
        votes = ", ".join(f"{tally.ever.bit_count()} at {show(voted)}" for voted, tally in tallies)
        what = (
            f"considers {brief(value)} chosen in slot {slot}, but no quorum of one ballot voted for it (votes: "
            f"{votes or 'none'})"
        )
        self.sink.blame("decision/no-quorum", agent, what, time_ns, slot, (value,), ballot=ballot)

    def has_quorum(self, slot: int) -> bool:
        """Whether a quorum voted for one value in this slot, in one ballot."""
        return any(self.electorate.is_quorum(slot, tally.ever) for tally in self.slots.get(slot, {}).values())

    def on_floor(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Floor, value: Unused, extra: Unused
    ) -> None:
        self.raise_floor(agent, slot)

    def raise_floor(self, agent: int, slot: int) -> None:
        """The agent knows that all slots up to this one are chosen, and may drop its votes there."""
        if agent not in self.voters or slot < self.floor[agent]:
            return
        # The same floor may be reported twice: when the learner compacts, and when the acceptor does (once the snapshot
        # is durable). The acceptor may vote in between.
        self.floor[agent] = slot
        latest = self.latest[agent]
        for below in [at for at in latest if at <= slot]:
            del latest[below]

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Started
    ) -> None:
        commit = recovered_commit(extra)
        if commit is not None:
            self.raise_floor(agent, commit)

    def on_recovered(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Floor, value: Unused, extra: RecoveredVotes
    ) -> None:
        """Make the tallies match the votes that the acceptor has read from its log. ``slot`` is its floor."""
        if agent not in self.voters:
            return
        # The floor may drop: compacted slots return if the checkpoint was not durable.
        old_floor = self.floor[agent]
        self.floor[agent] = 0
        self.raise_floor(agent, slot)
        floor = self.floor[agent]
        recovered = dict(recovered_votes(extra))
        for returned_slot in range(floor + 1, old_floor + 1):
            self._drop_votes_above(agent, returned_slot, recovered.get(returned_slot, NO_BALLOT))

        before = self.latest[agent]
        for voted_slot in sorted(before):
            kept = recovered.get(voted_slot, NO_BALLOT)
            if kept < before[voted_slot]:
                self._drop_votes_above(agent, voted_slot, kept)
                self._check_chosen_value_survives(agent, voted_slot, kept, time_ns)

        # The log may also hold votes that are not counted, for example if a kill came between an append and its event.
        for voted_slot, kept in recovered.items():
            if before.get(voted_slot) != kept and (tally := self.slots.get(voted_slot, {}).get(kept)):
                tally.ever |= 1 << agent
                tally.held |= 1 << agent
        self.latest[agent] = {voted_slot: kept for voted_slot, kept in recovered.items() if voted_slot > floor}

    def _drop_votes_above(self, agent: int, slot: int, kept: Ballot) -> None:
        for ballot, tally in self.slots.get(slot, {}).items():
            if ballot > kept:
                tally.held &= ~(1 << agent)

    def _check_chosen_value_survives(self, agent: int, slot: int, kept: Ballot, time_ns: int) -> None:
        """The acceptor has lost its votes above ``kept``.

        A quorum must still know the slot as chosen, or hold a vote of the ballot that first chose the value or of a
        later one.
        """
        if slot not in self.chosen:
            return
        tallies = self.slots[slot]
        value = self.chosen[slot]
        choosing = [
            ballot
            for ballot, tally in tallies.items()
            if self.electorate.is_quorum(slot, tally.ever) and tally.is_for(value)
        ]
        chosen_at = min(choosing, default=None)
        if chosen_at is None or kept >= chosen_at:
            return
        holders = sum(1 << other for other in self.voters if self.floor[other] >= slot)
        for ballot, tally in tallies.items():
            if ballot >= chosen_at:
                holders |= tally.held
        if not self.electorate.is_quorum(slot, holders):
            what = (
                f"restarts without its vote in slot {slot}; of the votes that chose {brief(value)} at "
                f"{show(chosen_at)} only {holders.bit_count()} {plural(holders.bit_count(), 'is', 'are')} left"
            )
            self.sink.blame("vote/forgotten", agent, what, time_ns, slot, (value,), ballot=chosen_at)

    # -- violations ----------------------------------------------------------------------------------------------------

    def _report_two_values(self, agent: int, time_ns: int, ballot: Ballot, slot: int, known: Any, value: Any) -> None:
        what = f"{self.sink.name(agent)} has {brief(value)}, but the ballot's value is {brief(known)}"
        sentence = f"slot {slot}, {show(ballot)}: {what}"
        self.sink.add("vote/two-values", sentence, time_ns, (agent,), slot, (known, value), ballot=ballot)

    def _check_against_quorums(
        self, agent: int, time_ns: int, ballot: Ballot, slot: int, value: Any, verb: str
    ) -> None:
        tallies = self.slots[slot]
        lower = vote_rules.rival_ballot(
            tallies, ballot, value, lambda tally: self.electorate.is_quorum(slot, tally.held)
        )
        if lower is None:
            return
        chosen = tallies[lower].value
        what = (
            f"{verb} {brief(value)} in slot {slot} at {show(ballot)}, though a quorum voted for "
            f"{brief(chosen)} at {show(lower)}"
        )
        rule = "vote/contradicts-quorum"
        self.sink.blame(rule, agent, what, time_ns, slot, (chosen, value), ballot=ballot, chosen_at=lower)

    def _check_new_quorum(self, agent: int, time_ns: int, ballot: Ballot, slot: int, value: Any) -> None:
        for higher, tally in self.slots[slot].items():
            if higher > ballot and not tally.is_for(value):
                what = (
                    f"completes a quorum for {brief(value)} in slot {slot} at {show(ballot)}, though "
                    f"{brief(tally.value)} was already proposed at {show(higher)}"
                )
                rule = "vote/contradicts-quorum"
                values = (value, tally.value)
                self.sink.blame(rule, agent, what, time_ns, slot, values, ballot=higher, chosen_at=ballot)
                return

    def _check_value_is_safe(self, agent: int, time_ns: int, ballot: Ballot, slot: int, value: Any) -> None:
        """Report a violation unless some quorum of promises allows this value in phase 1 of this ballot.

        Acceptors that promised the ballot no longer vote below it, so their highest lower votes are fixed. With quorum
        size q, every quorum's highest vote is at least the q-th lowest of these. The leader may also safely use votes
        from a partly received promise that it did not count.
        """
        if slot in self.chosen and (self.chosen[slot] is value or self.chosen[slot] == value):
            return
        promised = self.promises.promised_by.get(ballot, 0)
        counted = self.promises.counted.get(ballot)
        members = self.electorate.at(slot)
        quorum_votes: list[_Vote] = []
        other_votes: list[_Vote] = []
        for acceptor in self.voters:
            bit = 1 << acceptor
            if not promised & bit:
                continue
            was_counted = bit & members.bits and (counted is None or counted & bit)
            if self.floor[acceptor] >= slot:
                if was_counted:
                    return  # it reported the value as chosen
                continue
            vote = self._highest_vote_below(acceptor, slot, ballot)
            if was_counted:
                quorum_votes.append(vote)
            else:
                other_votes.append(vote)
        if len(quorum_votes) < members.quorum:
            return  # promise/no-quorum reports that
        quorum_votes.sort(key=lambda vote: vote.ballot)
        if counted is None:  # assume the quorum that constrains the leader least
            least, least_value = quorum_votes[members.quorum - 1]
        else:
            least, least_value = quorum_votes[-1]
        if least == NO_BALLOT:
            return
        allowed_values = [vote.value for vote in (*quorum_votes, *other_votes) if vote.ballot >= least]
        if value in allowed_values:
            return
        what = (
            f"proposes {brief(value)} in slot {slot} at {show(ballot)}; every quorum that promised it holds a vote of "
            f"{show(least)} or higher for another value ({brief(least_value)})"
        )
        self.sink.blame("vote/unsafe-value", agent, what, time_ns, slot, (value, least_value), ballot=ballot)

    def _highest_vote_below(self, acceptor: int, slot: int, ballot: Ballot) -> _Vote:
        """The vote that the acceptor's promise of this ballot reports for the slot."""
        tallies = self.slots[slot]
        held = [lower for lower, tally in tallies.items() if lower < ballot and tally.held & (1 << acceptor)]
        if not held:
            return _NO_VOTE
        highest = max(held)
        return _Vote(highest, tallies[highest].value)
