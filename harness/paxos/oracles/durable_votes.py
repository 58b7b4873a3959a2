"""Durable votes: a value is chosen only by votes that are synced to disk, and a vote is synced before it is sent.

Rules
* decision/not-durable: a value is chosen when a quorum has voted for it and these votes survive a power cut (Part-Time
  Parliament 2.3; Paxos Made Live 4.1). Counting a vote before its sync has ended, even the leader's own, is a violation
  whether or not the power then fails.
* vote/not-durable: an acceptor sends a vote only after it has cast it and synced it to disk (PTP 2.3, prevVote).

Assumptions about the events
* Without ``sync_begun``, ``sync_ended`` and ``power_lost`` nothing is checked.
* A sync covers the votes that the node had ``accepted`` before the sync began. A killed process's writes stay in the
  page cache until the next sync. Votes recovered after a power cut are durable.
* If sent votes are reported (``told_vote``), every vote is checked, not only those that a learner counts.
* Only the first ``chosen`` of a slot that carries a ballot is checked: a learner that catches up from a peer,
  or reads its log, counts no votes.
* ``Votes`` handles every event first: it counts the votes.

Promises are checked by ``DurablePromises``, snapshots by ``AcceptorMemory``.
"""

from typing import Any

from harness.paxos.oracles.events import RecoveredVotes, Unused, recovered_votes
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.paxos.oracles.votes import Tally, Votes
from harness.record.rows import Ballot
from harness.text.plurals import plural

_FIRST_BALLOT: Ballot = (0, 0)
"""Lower ballots, such as ``NO_BALLOT``, are placeholders."""


class DurableVotes(BaseOracle):
    """Tracks each vote from ``Votes.written`` through a sync to ``Tally.durable``."""

    def __init__(self, sink: Sink, votes: Votes) -> None:
        super().__init__(sink)
        self.votes = votes
        self.written = votes.written
        self.sees_syncs = False
        self.syncing: dict[int, list[Tally]] = {agent: [] for agent in votes.voters}
        """Acceptor -> the votes that its running sync covers."""
        self.without_power: set[int] = set()
        """Agents that have not restarted since their power was cut."""
        self.unchecked: set[int] = set()
        """Slots that cannot be checked yet, because none of their ``chosen`` events has carried a ballot."""

    def on_sync_begun(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.sees_syncs = True
        if written := self.written.get(agent):
            self.syncing[agent] += written
            written.clear()

    def on_sync_ended(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if syncing := self.syncing.get(agent):
            bit = 1 << agent
            for tally in syncing:
                tally.durable |= bit
            syncing.clear()

    def on_power_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.without_power.add(agent)

    def on_recovered(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: RecoveredVotes
    ) -> None:
        """Recovered votes are durable after a power cut. After a kill, unsynced ones wait for the next sync."""
        if agent not in self.syncing:
            return
        bit = 1 << agent
        self.syncing[agent].clear()
        written = self.written[agent]
        written.clear()
        durable = agent in self.without_power
        self.without_power.discard(agent)
        for voted_slot, voted_ballot in recovered_votes(extra):
            tally = self.votes.slots.get(voted_slot, {}).get(voted_ballot)
            if tally is None:
                continue
            if durable:
                tally.durable |= bit
            elif not tally.durable & bit:
                written.append(tally)

    def on_told_vote(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Unused, extra: Unused
    ) -> None:
        tallies = self.votes.slots.get(slot)
        tally = None if tallies is None else tallies.get(ballot)
        bit = 1 << agent
        is_durable = tally is not None and tally.durable & bit
        if is_durable or not self.sees_syncs:
            return
        was_cast = tally is not None and tally.ever & bit
        why = "before a sync has covered it" if was_cast else "that it has not cast"
        what = f"sends a vote in slot {slot} at {show(ballot)} {why}"
        self.sink.blame("vote/not-durable", agent, what, time_ns, slot, ballot=ballot)

    def learned(self, agent: int, time_ns: int, ballot: Ballot | None, slot: int, value: Any) -> None:
        """Check that a quorum's votes are durable.

        Called when a slot is first learned, and again while it is ``unchecked``.
        """
        if not self.sees_syncs:
            return
        if ballot is None or ballot < _FIRST_BALLOT:
            self.unchecked.add(slot)
            return
        self.unchecked.discard(slot)
        tally = self.votes.slots.get(slot, {}).get(ballot)
        durable = 0 if tally is None else tally.durable
        if not self.votes.electorate.is_quorum(slot, durable):
            members = self.votes.electorate.at(slot)
            have = (durable & members.bits).bit_count()
            what = (
                f"considers slot {slot} chosen at {show(ballot)} while only {have} "
                f"{plural(have, 'vote is', 'votes are')} durable; a quorum is {members.quorum}"
            )
            self.sink.blame("decision/not-durable", agent, what, time_ns, slot, (value,), ballot=ballot)
