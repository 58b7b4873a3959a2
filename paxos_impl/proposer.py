"""Proposer: runs phase 1 once when it becomes leader, then phase 2 for one slot after the other.

Rules (Paxos Made Simple, sections 2.2 to 3; The Part-Time Parliament, section 3)
* **Phase 1** asks a quorum about all slots that are not known to be chosen. Promises are collected by sender and
  ballot, and count only when all their pages have arrived (``promises.py``). It continues while pages arrive.
* **P2c** in each slot propose the value of the highest-ballot vote reported. Only a slot without any reported vote is
  free.
* **Gaps** below the highest reported slot are closed with no-ops before anything new is proposed after them.
* A new command (``requests.py``) takes the next slot above everything known, but none further than ``window`` from the first
  open one.
* Proposals in flight, inherited ones included, are also bounded **in bytes**, because heartbeats queue behind them.
* **Retransmission** repeats the same value in the same slot and ballot. Of large values, only the first few are resent.
* A slot is chosen when a quorum of acceptors, counted by sender, accepted it in this ballot.
* A leader that waits too long for values that an acceptor of its quorum has deleted from its log steps down, so that a
  new phase 1 asks the nodes that are reachable now.
* **Members** may change by decree (``members.py``). A quorum is then counted among the members of each slot. A leader whose
  promises lack a quorum of the next members repeats phase 1. A removed leader closes its last slots and steps down.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable

import msgspec

from paxos_impl.acceptor import promise_pages_at_once
from paxos_impl.agent import Context
from paxos_impl.election import LEADING, PREPARING
from paxos_impl.learner_watch import LearnerWatch
from paxos_impl.log import EMPTY_CHECKPOINT, AnyRecord, Checkpoint, RoundRecord
from paxos_impl.members import Membership
from paxos_impl.messages import (
    NO_OP,
    Accept,
    Accepted,
    Command,
    Heartbeat,
    PastVote,
    Prepare,
    Promise,
    Truncated,
    Value,
    wire_bytes,
)
from paxos_impl.promises import BEHIND_ALL, Answers, PromiseBook, ToldBefore, told_up_to

RECOVERY_WINDOW = 64
"""The most inherited slots in flight. They were all open before, so a small window would only slow the failover."""
FLIGHT_BYTES = 1 << 18
"""No new slot is started while the values in flight have this many bytes."""
REPEATED_BYTES = 1 << 16
"""The approximate number of bytes that are resent per retransmission interval."""
SAME_QUESTIONS = 2
"""How often the same promise pages may be requested without waiting. Otherwise duplicates would multiply."""
PATIENCE_TIMEOUTS = 2
"""Election timeouts without progress that a leader waits for values compacted elsewhere: enough to ask every peer."""


class Proposal:
    """A slot in flight. ``members`` is set only if the membership can change."""

    __slots__ = ("accepted_by", "members", "sent_ns", "size_bytes", "value")

    def __init__(self, value: Value, sent_ns: int, members: Membership | None = None) -> None:
        self.value = value
        self.size_bytes = wire_bytes(value)
        self.sent_ns = sent_ns
        self.members = members
        self.accepted_by: set[int] = set()


class Proposer(LearnerWatch):
    role = "proposer"

    __slots__ = (
        "chosen_above", "inherited", "make_book", "next_slot", "proposals", "rounds_logged",
    )  # fmt: skip

    def __init__(self, context: Context, make_book: Callable[[], PromiseBook] = PromiseBook) -> None:
        super().__init__(context, make_book())
        self.make_book = make_book
        self.rounds_logged = 0
        """Rounds in the log since its last checkpoint."""
        self.chosen_above: set[int] = set()
        self.next_slot = 1
        self.proposals: dict[int, Proposal] = {}
        self.inherited: deque[tuple[int, Value]] = deque()
        """Slots that phase 1 found open, with the value that each must get."""
        self.handlers.update(
            {
                Promise: self.on_promise,
                Accepted: self.on_accepted,
                Truncated: self.on_truncated,
            }
        )
        self.on_timer("retransmit", self.on_retransmit_due)

    # -- phase 1 ------------------------------------------------------------------------------------------------------

    def begin_phase_1(self) -> None:
        self.ballot = self.next_ballot()
        self.round = self.ballot[0]
        self.state = PREPARING
        self.log_round(self.ballot)
        self.rounds_logged += 1
        self.promises = self.make_book()
        self.commit = self.known_prefix()
        self.chosen_above = set()
        self.first_slot = self.promises.first_slot = self.first_slot_to_prepare()
        self.trace("prepare", self.ballot, self.first_slot)
        self.send_prepare(self.electors())
        self.set_timer("retransmit", self.config.retransmit_ns)
        self.await_leader()

    def known_prefix(self) -> int:
        """Slots up to this need no phase 1: they are chosen and learned here (collapsed), or learners have them (classic)."""
        learned = self.local.learned()
        return max(self.stable, self.applied_by_a_learner()) if learned is None else learned

    def first_slot_to_prepare(self) -> int:
        """Phase 1 covers every slot not known to be chosen, gaps included (Paxos Made Simple, section 3)."""
        return self.commit + 1

    def send_prepare(self, acceptors: Collection[int]) -> None:
        for acceptor in acceptors:
            self.send(acceptor, self.prepare_for(acceptor))

    def prepare_for(self, acceptor: int) -> Prepare:
        """Ask for what this acceptor has not reported yet, at this ballot or at an earlier one."""
        since, told = self.ballot, self.first_slot
        if acceptor in self.answers:
            told = told_up_to(self.answers[acceptor].pages, told)
        elif acceptor in self.earlier_pages:
            since, told = self.earlier_pages[acceptor].ballot, self.earlier_pages[acceptor].told
        if told <= self.first_slot:
            return Prepare(self.ballot, self.first_slot)
        return Prepare(self.ballot, self.first_slot, since, told)

    def on_promise(self, source: int, message: Promise) -> None:
        if not self.counts_promise(message):
            return
        if self.config.by_decree:
            self.note_incarnation(source)
        self.add_promise_page(source, message)
        self.promises.add(source, message)
        if self.has_promises():
            self.become_leader()
        elif not message.last:
            self.ask_for_more(source)

    def add_promise_page(self, source: int, message: Promise) -> None:
        """Reuse what the acceptor reported at an earlier ballot, if it confirms that this still holds."""
        answers = self.answers.setdefault(source, Answers())
        before = self.earlier_pages.pop(source, None)
        if before is not None and self.still_holds(before, message):
            for page in before.at(self.ballot):
                answers.pages.append(page)
                self.promises.add(source, page)
        answers.pages.append(message)
        answers.came += 1
        answers.came_ns = self.context.now_ns

    def still_holds(self, before: ToldBefore, message: Promise) -> bool:
        """Only the acceptor knows whether it has voted since that ballot."""
        return before.ballot == message.since

    def ask_for_more(self, source: int) -> None:
        """An acceptor sends a few pages at a time. Each page restarts the timeout of phase 1."""
        self.set_timer("election", self.wait_ns)
        answers = self.answers[source]
        if answers.came % promise_pages_at_once(self.config) == 0:
            prepare = self.prepare_for(source)
            answers.asked[prepare.told] += 1
            if answers.asked[prepare.told] <= SAME_QUESTIONS:
                self.send(source, prepare)

    def counts_promise(self, message: Promise) -> bool:
        """Only promises for the ballot being prepared count."""
        return self.state == PREPARING and message.ballot == self.ballot

    def become_leader(self) -> None:
        self.state = LEADING
        self.leader = self.node
        self.leader_ballot = self.ballot
        self.failures = 0
        self.clear_timer("election")
        self.answers = {}
        self.earlier_pages = {}
        self.heard_ns = dict.fromkeys(self.promise_quorum(), self.context.now_ns)
        self.learner_heard_ns = dict.fromkeys(self.config.learners, self.context.now_ns)
        self.heed_floors(self.promises.floors)
        self.inherit()
        self.on_leading()
        self.trace("leader", self.ballot, self.next_slot, None, self.promise_quorum())
        self.send_heartbeat()
        self.set_timer("retransmit", self.config.retransmit_ns)
        self.pump()

    def heed_floors(self, floors: dict[int, int]) -> None:
        """Slots that an acceptor has compacted are chosen, although it cannot report their values. So none of them is free."""
        source = max(floors, key=lambda one: floors[one], default=self.node)
        floor = floors.get(source, 0)
        if floor > self.commit:
            self.commit = floor
            self.on_floor(source, floor)

    def inherit(self) -> None:
        """Take over every slot that phase 1 found open. New slots begin after them."""
        self.proposals = {}
        self.inherited = deque()
        reported = self.promises.votes
        top = self.top_slot(reported)
        for slot in self.slots_to_close(reported, top):
            votes = reported.get(slot, [])
            chosen = next((vote.value for vote in votes if vote.chosen), None)
            if chosen is not None and self.local.learn(slot, None, chosen):
                self.chosen_above.add(slot)
                continue
            self.inherited.append((slot, self.value_to_propose(slot, votes)))
        self.next_slot = top + 1
        self.advance_commit()

    def top_slot(self, reported: dict[int, list[PastVote]]) -> int:
        """New commands go above every slot that is chosen or for which a vote was reported."""
        return max(self.commit, *reported) if reported else self.commit

    def slots_to_close(self, reported: dict[int, list[PastVote]], top: int) -> Iterable[int]:
        """Every slot up to ``top`` that is not known to be chosen, also if nobody reported it: a gap would block the
        log for ever (Paxos Made Simple, section 3)."""
        return range(self.commit + 1, top + 1)

    def value_to_propose(self, slot: int, votes: list[PastVote]) -> Value:
        """P2c: a reported chosen value, or else the value of the highest-ballot vote, or else a no-op."""
        if not votes:
            return NO_OP
        best = votes[0]
        for vote in votes[1:]:
            if vote.chosen or (not best.chosen and self.precedes(best.ballot, vote.ballot)):
                best = vote
        return best.value

    def on_floor(self, source: int, floor: int) -> None:
        """Node ``source`` has compacted its log above what is known here. With separate roles, that slot is stable."""
        if not self.config.collapsed:
            self.stable = max(self.stable, floor)
        self.local.behind(source, floor)

    def on_heartbeat_due(self) -> None:
        if self.state == LEADING and self.waits_in_vain():
            self.step_down("values that another node has cut do not come")
            return
        super().on_heartbeat_due()

    def waits_in_vain(self) -> bool:
        """Phase 1 skipped the slots that an acceptor had compacted, and that acceptor is now unreachable, so no later slot
        can be applied here. Another acceptor voted for each of these values, so a new phase 1 with the remaining nodes finds
        them (any two quorums intersect).
        """
        learned = self.local.learned()
        if learned is None or learned >= self.commit:
            return False
        return self.context.now_ns - self.local.news_ns() >= PATIENCE_TIMEOUTS * self.config.election_timeout_ns

    # -- members ------------------------------------------------------------------------------------------------------

    def heed_members(self) -> None:
        """The next slot has new members. If no quorum of them has promised this ballot, others may lead among them, so phase 1
        begins again."""
        slot = self.inherited[0][0] if self.inherited else self.next_slot
        members = self.local.members().at(slot)
        if not self.leads_among(members):
            if self.commit >= slot - 1:
                self.resign(slot)
        elif not self.promised_by(members):
            self.step_down(f"the members of slot {slot} have not promised")
            self.begin_phase_1()

    def resign(self, slot: int) -> None:
        """This leader was removed, and every slot before is chosen. It announces that once more, because it may be switched
        off afterwards (Ongaro's thesis, section 4.2.2).
        """
        self.send_heartbeat()
        self.step_down(f"it is no member from slot {slot} on")

    def is_under_way(self, decree: Command) -> bool:
        return (
            decree in self.queue
            or any(decree in value for _, value in self.inherited)
            or any(decree in proposal.value for proposal in self.proposals.values())
        )

    # -- phase 2 ------------------------------------------------------------------------------------------------------

    def flush(self) -> None:
        if self.state == LEADING and (self.queue or self.inherited or self.config.by_decree):
            if self.config.by_decree:
                self.heed_members()  # it may step down
            if self.state == LEADING:
                self.pump()
        if self.reads:
            super().flush()
        if self.is_log_long() and not self.context.log.checkpointing:
            self.rounds_logged = 0
            self.context.log.start_checkpoint(msgspec.structs.replace(EMPTY_CHECKPOINT, round=self.round))

    def is_log_long(self) -> bool:
        """A classic proposer logs only rounds, so a checkpoint of the last round replaces the whole log."""
        return self.rounds_logged > self.config.rounds_kept and not self.config.collapsed

    def pump(self) -> None:
        """Fill the window: first with inherited slots, then with batches of waiting commands."""
        window = self.config.window
        while self.inherited and len(self.proposals) < max(window, RECOVERY_WINDOW) and self.has_room():
            if self.config.by_decree and not self.knows_members_of(self.inherited[0][0]):
                break
            slot, value = self.inherited.popleft()
            self.propose(slot, value)
        while self.queue and not self.inherited and len(self.proposals) < window and self.may_begin(self.next_slot):
            if not self.has_room():
                break
            slot = self.next_slot
            self.next_slot += 1
            self.propose(slot, self.next_batch())
        if self.config.by_decree and not self.inherited and not self.queue:
            self.fill_to_new_members()

    def has_room(self) -> bool:
        """Limit the bytes in flight, or the acceptors would be busy for so long that the leader considers them dead."""
        size = 0
        for proposal in self.proposals.values():
            size += proposal.size_bytes
        return size < FLIGHT_BYTES

    def fill_to_new_members(self) -> None:
        """Propose no-ops up to the first slot of the new membership, so that it takes effect even without client commands."""
        while self.next_slot < self.local.members().last_change and self.may_begin(self.next_slot):
            self.next_slot += 1
            self.propose(self.next_slot - 1, NO_OP)

    def may_begin(self, slot: int) -> bool:
        """No slot is begun further than ``window`` from the first one that is not known to be chosen (Paxos Made Simple,
        section 3: a leader may be alpha commands ahead). This limits how many slots can wait behind a slow one.
        """
        if self.config.by_decree and not self.knows_members_of(slot):
            return False
        return slot <= self.commit + self.config.window

    def propose(self, slot: int, value: Value) -> None:
        members = self.local.members().at(slot) if self.config.by_decree else None
        self.proposals[slot] = Proposal(value, self.context.now_ns, members)
        self.trace("propose", self.ballot, slot, value)
        message = Accept(self.ballot, slot, value, self.commit)
        for acceptor in self.config.acceptors if members is None else members:
            self.send(acceptor, message)

    def on_accepted(self, source: int, message: Accepted) -> None:
        if not self.counts_accepted(message):
            return
        self.heard_ns[source] = self.context.now_ns
        if self.reads:
            self.note_vote(source, message)
        for slot in self.slots_acknowledged(message):
            proposal = self.proposals.get(slot)
            if proposal is None or (self.config.by_decree and not self.counts_vote(source, slot, proposal)):
                continue
            proposal.accepted_by.add(source)
            if self.is_chosen(proposal):
                self.on_chosen(slot, proposal.value)

    def counts_accepted(self, message: Accepted) -> bool:
        """Only votes for the ballot in which this node leads."""
        return self.state == LEADING and message.ballot == self.ballot

    def counts_vote(self, source: int, slot: int, proposal: Proposal) -> bool:
        """Only votes of the slot's members count, and they are a quorum of these."""
        members = proposal.members or self.local.members().at(slot)
        self.quorum_size = self.majority_of(members)
        return self.votes_in(source, members)

    def slots_acknowledged(self, message: Accepted) -> tuple[int, ...] | range:
        """A vote is for one slot and says nothing about lower ones."""
        return (message.slot,)

    def is_chosen(self, proposal: Proposal) -> bool:
        """A quorum accepted it in this ballot (Paxos Made Simple, section 2.2)."""
        return self.is_quorum(proposal.accepted_by)

    def on_chosen(self, slot: int, value: Value) -> None:
        del self.proposals[slot]
        self.chosen_above.add(slot)
        self.release(value)
        self.learn_chosen(slot, value)
        self.advance_commit()

    def learn_chosen(self, slot: int, value: Value) -> None:
        """The learner in this process takes the value at once. Without one the value is kept for learners that miss it."""
        if not self.local.learn(slot, self.ballot, value):
            self.decided[slot] = value

    def advance_commit(self) -> None:
        """The commit index is the end of the chosen slots *without a gap*."""
        while self.commit + 1 in self.chosen_above:
            self.commit += 1
            self.chosen_above.remove(self.commit)

    def on_truncated(self, source: int, message: Truncated) -> None:
        """An acceptor has compacted slots in which this leader proposed. So they were chosen, perhaps with another value in
        a higher ballot. A replica must apply these values, so it steps down, and a new phase 1 begins above them. A proposer
        without a learner leaves them to the learners. If the slots are known to be chosen, an Accept was late or repeated,
        and nothing is to be done.
        """
        if self.state != LEADING or message.ballot != self.ballot or message.floor <= self.commit:
            return
        self.on_floor(source, message.floor)
        if self.local.learned() is None:
            self.pass_over(message.floor)
        else:
            self.step_down(f"node {source} has cut its log up to slot {message.floor}")

    def pass_over(self, floor: int) -> None:
        """Slots up to ``floor`` are chosen, perhaps with other values than this leader proposed. It stops proposing there
        and claims no value. (With slow acceptors the learners often know first. If the leader stepped down for that, so
        would every leader after it.)"""
        for slot in [slot for slot in self.proposals if slot <= floor]:
            self.release(self.proposals.pop(slot).value)
        while self.inherited and self.inherited[0][0] <= floor:
            self.inherited.popleft()
        self.chosen_above = {slot for slot in self.chosen_above if slot > floor}
        self.next_slot = max(self.next_slot, floor + 1)
        self.commit = floor
        self.advance_commit()

    # -- retransmission -----------------------------------------------------------------------------------------------

    def on_retransmit_due(self) -> None:
        if self.state == PREPARING:
            complete = self.promises.complete()
            self.send_prepare([one for one in self.electors() if one not in complete and self.is_silent(one)])
        elif self.state == LEADING:
            self.retransmit()
        else:
            return
        self.set_timer("retransmit", self.config.retransmit_ns)

    def is_silent(self, acceptor: int) -> bool:
        """No page of this acceptor's promise has arrived for a retransmission interval."""
        answers = self.answers.get(acceptor)
        return answers is None or self.context.now_ns - answers.came_ns >= self.config.retransmit_ns

    def retransmit(self) -> None:
        """Repeat what is undecided, with the same value, slot and ballot, to the acceptors that did not answer. Large values
        are more often delayed than lost, and resending all of them would delay them further.
        """
        before_ns, room = self.context.now_ns - self.config.retransmit_ns, REPEATED_BYTES
        for slot, proposal in self.proposals.items():
            if proposal.sent_ns <= before_ns and room > 0:
                room -= proposal.size_bytes
                proposal.sent_ns = self.context.now_ns
                message = Accept(self.ballot, slot, self.value_to_retransmit(slot, proposal), self.commit)
                for acceptor in proposal.members or self.config.acceptors:
                    if acceptor not in proposal.accepted_by:
                        self.send(acceptor, message)

    def on_clock_set_back(self, by_ns: int) -> None:
        super().on_clock_set_back(by_ns)
        for answers in self.answers.values():
            answers.came_ns -= by_ns
        for proposal in self.proposals.values():
            proposal.sent_ns -= by_ns

    def value_to_retransmit(self, slot: int, proposal: Proposal) -> Value:
        """A ballot has one value in a slot, however often it is sent (PTP section 2.1, B1)."""
        return proposal.value

    # -- heartbeats ---------------------------------------------------------------------------------------------------

    def send_heartbeat(self) -> None:
        self.begin_beat()
        if not self.config.collapsed:
            self.count_stable_of_reachable()
        message = Heartbeat(self.ballot, self.beat, self.commit_index(), self.stable)
        for agent in range(len(self.config.names)):
            self.send(agent, message)
        if "heartbeat" not in self.context.timers:  # unless this is an extra heartbeat for a read
            self.set_timer("heartbeat", self.config.heartbeat_ns)

    def commit_index(self) -> int:
        """Learners may take slots up to this as chosen. So they notice when they miss even the last value."""
        return self.commit

    def on_heartbeat(self, source: int, message: Heartbeat) -> None:
        self.follow(message.ballot)
        self.earlier_pages = {}
        self.note_stable(message.stable)

    # -- giving up ----------------------------------------------------------------------------------------------------

    def on_stepped_down(self) -> None:
        super().on_stepped_down()
        self.proposals = {}
        self.inherited = deque()
        self.promises = self.make_book()
        self.context.discard(self.decided, BEHIND_ALL)
        for source, answers in self.answers.items():
            told = told_up_to(answers.pages, self.first_slot)
            self.earlier_pages[source] = ToldBefore(self.ballot, answers.pages, told)
        self.answers = {}

    # -- recovery -----------------------------------------------------------------------------------------------------

    def recover(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        self.recover_round(checkpoint.round)
        self.rounds_logged = len(records)
        for record in records:
            if isinstance(record, RoundRecord):
                self.recover_round(record.round)
        if not self.context.forgot:
            self.trace("recovered_round", (self.round, self.node))
