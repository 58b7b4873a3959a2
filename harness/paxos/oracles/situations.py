"""Coverage points: rare situations that a correct cluster may reach. A campaign counts the runs that reach each.

They use the oracles' state and assumptions (``all_oracles.py``). Messages and power cuts are seen only in the simulator
and in lockstep, so runs on real processes cannot report some of the points.
"""

from harness.checkers.agreed_log import Value
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.durable_votes import DurableVotes
from harness.paxos.oracles.events import (
    FirstFreeSlot,
    Floor,
    LastSlot,
    Outcome,
    PromisePage,
    RecoveredVotes,
    Started,
    ToldPromise,
    Unused,
    recovered_votes,
)
from harness.paxos.oracles.oracle import NO_BALLOT, handlers_of
from harness.record.rows import Ballot

SITUATIONS = {
    "phase 1 lost": "a candidate does not become leader, and tries again",
    "same round": "two nodes run phase 1 with the same round, so only their ids decide which ballot is higher",
    "candidate restarts": "a node restarts during its phase 1",
    "leader restarts": "a leader restarts",
    "leader follows itself": "a node becomes leader twice in a row",
    "late leader": "a leader proposes although there is a leader with a higher ballot",
    "two ballots told": "the promises of one phase 1 report votes of different ballots in one slot",
    "two values told": "the promises of one phase 1 report votes for different values in one slot",
    "value inherited": "a leader proposes a value that phase 1 reported",
    "gap filled": "a leader proposes a no-op, since phase 1 reported no vote in a slot, or one for a no-op",
    "vote in vain": "a value gets a vote, but a different value is chosen in its slot",
    "chosen twice": "quorums in two ballots vote for the value of one slot",
    "vote cut off": "the power of an acceptor fails while a vote waits for its sync",
    "cut undone": "a node restarts with slots that it had compacted, because the compaction was not yet durable",
    "stale vote back": "an acceptor restarts with a vote for a value other than the chosen one",
    "snapshot restored": "a node restarts from a snapshot",
    "snapshot installed": "a learner installs a snapshot from a peer",
    "installed over a vote": "a learner installs a snapshot over a slot in which it voted, before learning its value",
    "leader behind a cut": "a leader learns that others have compacted slots that it has not applied yet",
    "catch-up": "a learner asks a peer for chosen values",
    "command twice": "a command is chosen twice, and executed once",
    "session gone": "a command is chosen whose session has expired",
}


class Situations:
    """The coverage points that one run has ``reached``. Handles each event before the checks do."""

    def __init__(self, decisions: Decisions, durable: DurableVotes) -> None:
        self.reached: set[str] = set()
        self.votes = durable.votes
        self._decisions = decisions
        self._durable = durable
        self._candidates: dict[int, Ballot] = {}
        """Agent -> the ballot of its phase 1, until it leads or gives up."""
        self._gave_up: set[int] = set()
        """Agents whose last phase 1 did not make them leader."""
        self._first_to_use_round: dict[int, int] = {}
        """Round -> the node that first ran phase 1 with it."""
        self._leaders: dict[int, tuple[Ballot, int]] = {}
        """Agent -> the ballot in which it leads, and its first new slot."""
        self._separate_proposers: set[int] = set()
        """Proposers that run as separate processes, which apply nothing."""
        self._led_last: int | None = None
        self._highest_led: Ballot = NO_BALLOT
        self._highest_promised: Ballot = NO_BALLOT
        self._reported: dict[int, Ballot] = {}
        """Slot -> the ballot of the first vote that a promise of ``_highest_promised`` has reported there."""
        self.handlers = handlers_of(self)

    # -- who leads

    def on_prepare(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if agent in self._candidates or agent in self._gave_up:
            self.reached.add("phase 1 lost")
        self._candidates[agent] = ballot
        round_, _ = ballot
        first_user = self._first_to_use_round.setdefault(round_, agent)
        if first_user != agent:
            self.reached.add("same round")

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: FirstFreeSlot, value: Unused, extra: Unused
    ) -> None:
        self._candidates.pop(agent, None)
        self._gave_up.discard(agent)
        self._leaders[agent] = ballot, slot
        self._highest_led = max(ballot, self._highest_led)
        if agent == self._led_last:
            self.reached.add("leader follows itself")
        self._led_last = agent

    def on_step_down(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self._leaders.pop(agent, None)
        if self._candidates.pop(agent, None) is not None:
            self._gave_up.add(agent)

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Started
    ) -> None:
        self._gave_up.discard(agent)
        if isinstance(extra, dict) and extra.get("role") == "proposer":
            self._separate_proposers.add(agent)
        if self._candidates.pop(agent, None) is not None:
            self.reached.add("candidate restarts")
        if self._leaders.pop(agent, None) is not None:
            self.reached.add("leader restarts")

    # -- what is proposed

    def on_told_promise(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: PromisePage
    ) -> None:
        if ballot > self._highest_promised:
            self._highest_promised = ballot
            self._reported = {}
        if ballot < self._highest_promised or not extra:
            return
        for at, (round_, node), chosen in ToldPromise(*extra).votes:
            voted = (round_, node)
            # A repeated Prepare is also answered with votes of its own ballot.
            if chosen or voted >= ballot:
                continue
            first_reported = self._reported.setdefault(at, voted)
            if first_reported != voted:
                self.reached.add("two ballots told")
                tallies = self.votes.slots.get(at, {})
                tally = tallies.get(first_reported)
                other = tallies.get(voted)
                if tally and other and tally.value != other.value:
                    self.reached.add("two values told")

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        if ballot is not self._highest_led and ballot < self._highest_led:
            self.reached.add("late leader")
        if agent in self._leaders:
            _, first_new = self._leaders[agent]
            if slot < first_new:
                self.reached.add("value inherited" if value else "gap filled")

    # -- what is lost and what is left

    def on_power_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if self._durable.written.get(agent) or self._durable.syncing.get(agent):
            self.reached.add("vote cut off")

    def on_recovered(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Floor, value: Unused, extra: RecoveredVotes
    ) -> None:
        if slot < self.votes.floor.get(agent, 0):
            self.reached.add("cut undone")
        chosen = self.votes.chosen
        for at, voted in recovered_votes(extra):
            tally = self.votes.slots.get(at, {}).get(voted)
            if tally is not None and at in chosen and not tally.is_for(chosen[at]):
                self.reached.add("stale vote back")

    def on_restored(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.reached.add("snapshot restored")

    def on_installed(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        self.reached.add("snapshot installed")
        progress = self._decisions.progress_of.get(agent)
        voted_slots = self.votes.latest.get(agent, ())
        if progress and any(at <= slot and not progress.has(at) for at in voted_slots):
            self.reached.add("installed over a vote")

    def on_heard_cut(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Floor, value: Unused, extra: Unused
    ) -> None:
        led, first_new = self._leaders.get(agent, (NO_BALLOT, 0))
        progress = self._decisions.progress_of.get(agent)
        known = first_new - 1
        if progress is not None and agent not in self._separate_proposers:
            known = max(progress.covered, progress.slot)
        if led == ballot and slot > known:
            self.reached.add("leader behind a cut")

    def on_told_catch_up(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.reached.add("catch-up")

    # -- what is chosen

    def on_first_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Outcome
    ) -> None:
        if not isinstance(extra, (list, tuple)) or len(extra) != 2:
            return
        _results_checksum, skipped = extra
        for _, how in skipped:
            if how == "expired":
                self.reached.add("session gone")
            elif how == "duplicate":
                self.reached.add("command twice")

    def all_reached(self) -> tuple[str, ...]:
        """The points reached so far, in the order of ``SITUATIONS``."""
        reached = self.reached | self._reached_in_tallies()
        return tuple(name for name in SITUATIONS if name in reached)

    def _reached_in_tallies(self) -> set[str]:
        """The points that are cheaper to find afterwards than at every vote."""
        reached = set()
        votes = self.votes
        for slot, value in votes.chosen.items():
            tallies = votes.slots.get(slot, {})
            if len(tallies) < 2:
                continue
            if any(tally.ever and tally.value != value for tally in tallies.values()):
                reached.add("vote in vain")
            if sum(votes.electorate.is_quorum(slot, tally.ever) for tally in tallies.values()) > 1:
                reached.add("chosen twice")
        return reached
