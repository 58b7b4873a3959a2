"""Membership changes: a leader's handling of an operator's request to add or remove a member.

Rules (The Part-Time Parliament, section 3.3.6; Ongaro's thesis, section 4.2)
* A node is added only when it has **caught up**, and is a learner until then. Otherwise slots would wait for its vote.
* A change is accepted only if a **quorum** of the new members is reachable and has caught up.
* A new leader changes nothing until it has applied every slot that it inherited, because one of them may hold a change.
* The leader makes one change at a time. It answers ``ok`` when the change is in force and durable on a quorum of the
  new members. Only then may a removed node be switched off. Until then the operator retries (``operator.py``).
* The final answer is like a **read** of the membership: a quorum must confirm the leader after the operator's first
  request.
* A node that has lost its disk asks to be readmitted without an operator (``marker.py``).
"""

from collections import deque
from dataclasses import dataclass

from paxos_impl.agent import Component
from paxos_impl.decrees import MEMBER
from paxos_impl.members import Change, Membership
from paxos_impl.messages import (
    BUSY,
    MALFORMED,
    NO_BEAT,
    NO_NODE,
    NOT_LEADER,
    OK,
    UNKNOWN_SLOT,
    ChangeMembers,
    Command,
    HeartbeatReply,
    Join,
    MembersReply,
    client_address,
    is_client,
)
from paxos_impl.proposing.followers import Followers
from paxos_impl.proposing.leadership import LEADING, Leadership
from paxos_impl.proposing.quorums import Quorums
from paxos_impl.proposing.requests import Requests
from paxos_impl.proposing.slots import Slots

REQUESTS_KEPT = 1024
ANSWER_TIMEOUTS = 5
"""A live operator is assumed to learn that its change is done within this many election timeouts."""


@dataclass(eq=False, repr=False)
class Changes(Component):
    leadership: Leadership
    slots: Slots
    quorums: Quorums
    followers: Followers
    requests: Requests

    def __post_init__(self) -> None:
        super().__post_init__()
        self.proposed: Command | None = None
        """The decree of the last change that this leader proposed."""
        self.newcomers: dict[int, int] = {}
        """Non-member -> the incarnation since which it remembers everything."""
        self.applied_by: dict[int, tuple[int, int]] = {}
        """Agent -> (applied slot, time of the report), for the agents that answer this leader."""
        self.beat_of: dict[int, int] = {}
        """Agent -> the last heartbeat that it answered; ``NO_BEAT`` if it has lost its disk and does not vote."""
        self.commits: deque[tuple[int, int]] = deque()
        """(time, commit index) of each heartbeat in the last election timeout."""
        self.unanswered: tuple[ChangeMembers, int] | None = None
        """(request, time) of the last change proposed here, until its operator has been told that it is done."""
        self.asked_after: dict[tuple[int, int], int] = {}
        """(operator, seq) -> the last heartbeat before this leader first saw the request."""

    def on_join(self, source: int, message: Join) -> None:
        """A node that lost its disk asks for readmission, which takes a decree. A non-member only announces itself."""
        members = self.local.members().latest
        if source not in members:
            self.newcomers[source] = message.since
        if self.leadership.state != LEADING or source not in members or members[source] >= message.since:
            return
        decree = Command(client=0, seq=message.since, session=0, f=MEMBER, key=str(source), value=str(message.since))
        if not self.is_under_way(decree):
            self.requests.queue.append(decree)

    def is_under_way(self, decree: Command) -> bool:
        """The decree is queued, or proposed and not chosen yet."""
        return decree in self.requests.queue or self.slots.is_pending(decree)

    # -- operator requests --------------------------------------------------------------------------------------------

    def on_change_members(self, source: int, message: ChangeMembers) -> None:
        if not is_client(message.client):
            return
        if self.leadership.state == LEADING:
            self.asked_after.setdefault((message.client, message.seq), self.followers.beat)
            if len(self.asked_after) > REQUESTS_KEPT:
                del self.asked_after[next(iter(self.asked_after))]
        status, why = self.change_members(message)
        if status in (OK, MALFORMED) and not self.has_led_since_asked(message):
            status = BUSY
            why = why or "no quorum has confirmed this leader yet"
        if status == OK and self.unanswered is not None:
            request, _ = self.unanswered
            if request.client == message.client:
                self.unanswered = None
        if status == NOT_LEADER:
            reply = MembersReply(message.client, message.seq, status, UNKNOWN_SLOT, why, self.leadership.other_leader())
        else:
            reply = MembersReply(message.client, message.seq, status, self.local.members().last_change, why)
        self.send(client_address(message.client), reply)

    def beat_before(self, message: ChangeMembers) -> int:
        return self.asked_after.get((message.client, message.seq), self.followers.beat)

    def has_led_since_asked(self, message: ChangeMembers) -> bool:
        """A quorum has answered a heartbeat since the operator first asked.

        Otherwise another leader may have changed the members (Ongaro's thesis, section 6.4).
        """
        return self.followers.is_quorum_of(
            self.slots.commit + 1, self.followers.answered_after(self.beat_before(message))
        )

    def change_members(self, message: ChangeMembers) -> tuple[str, str]:
        """Propose the change if that is safe. Returns (status, reason)."""
        if self.leadership.state != LEADING or not self.local.is_sound():
            return NOT_LEADER, ""
        if not self.knows_latest_members():
            return BUSY, "this leader has not applied yet what it took over"
        problem = self.problem_with_change(message)
        if problem:
            return MALFORMED, problem
        members = self.local.members()
        if self.is_done(message, members.latest):
            return self._status_of_chosen_change(members.last_change)
        return BUSY, self._propose_if_safe(message)

    def _status_of_chosen_change(self, first_slot: int) -> tuple[str, str]:
        if self.slots.commit < first_slot - 1:
            return BUSY, f"in force from slot {first_slot} on"
        if not self.new_members_know_change():
            return BUSY, "too few of the new members know of it yet"
        return OK, ""

    def _propose_if_safe(self, message: ChangeMembers) -> str:
        """Queue the decree for a valid change, unless it has to wait. Returns the reason to give the operator."""
        members = self.local.members()
        change = Change(message.add, self.newcomers.get(message.add, 0), message.remove, message.of)
        if not members.is_current(change):
            return f"the latest members are those since slot {members.last_change}"
        if not members.is_settled(self.slots.commit + 1) or (
            self.proposed is not None and self.is_under_way(self.proposed)
        ):
            return "another change is not in force yet"
        if self.would_undo(members.after(change)):
            return "another operator still waits for the opposite"
        why = self.reason_to_wait(change, members.after(change))
        if why:
            return why
        last_answered = self.beat_of.get(change.add, NO_BEAT)
        if last_answered != NO_BEAT and last_answered <= self.beat_before(message):
            # The node may have lost its disk since its last answer.
            return f"{self.config.names[change.add]} has not answered since this was asked for"
        self.proposed = change.decree(message.client, message.seq)
        self.requests.queue.append(self.proposed)
        self.unanswered = message, self.context.now_ns
        return "proposed"

    def would_undo(self, members: Membership) -> bool:
        """Whether this membership undoes a change whose operator still awaits the reply.

        Two operators could loop forever.
        """
        if self.unanswered is None:
            return False
        request, since_ns = self.unanswered
        is_recent = 0 <= self.context.now_ns - since_ns < ANSWER_TIMEOUTS * self.config.election_timeout_ns
        return is_recent and self.is_done(request, self.local.members().latest) and not self.is_done(request, members)

    def problem_with_change(self, message: ChangeMembers) -> str:
        """Why the change is invalid, or ""."""
        if message.add == message.remove:
            return "it names nobody, or the same agent twice"
        for node in (message.add, message.remove):
            if node != NO_NODE and not 0 <= node < len(self.config.names):
                return f"there is no agent {node}"
        if message.add == NO_NODE and set(self.local.members().latest) == {message.remove}:
            return "nobody would be left"
        return ""

    def is_done(self, message: ChangeMembers, members: Membership) -> bool:
        """Whether the members are as requested, no matter who caused the change."""
        return (message.add == NO_NODE or message.add in members) and message.remove not in members

    def new_members_know_change(self) -> bool:
        """A quorum of the latest members knows all earlier slots as chosen, so it can elect a leader on its own."""
        members = self.local.members()
        informed = [one for one, (applied, _) in self.applied_by.items() if applied >= members.last_change - 1]
        return self.quorums.is_quorum_among(
            members.latest, [one for one in informed if self.can_vote(one, members.latest)]
        )

    def can_vote(self, node: int, members: Membership) -> bool:
        """A node that lost its disk votes only after its readmission, which needs a quorum without it."""
        return node in members and self.beat_of.get(node) != NO_BEAT

    def knows_latest_members(self) -> bool:
        """Every slot that this leader inherited is applied.

        One of them may hold a change that an earlier leader proposed (the bug of Raft's single-server changes, 2015).
        """
        applied, _ = self.local.progress()
        return applied >= self.slots.last_open

    def reason_to_wait(self, change: Change, members: Membership) -> str:
        """Why the change must wait to keep the cluster available, or ""."""
        if change.add != NO_NODE and not self.has_caught_up(change.add):
            return f"{self.config.names[change.add]} has not caught up"
        if not self.has_live_quorum(members):
            lost = "".join(
                f"; {self.config.names[one]} has lost its memory and needs a quorum of others"
                for one in members
                if not self.can_vote(one, members)
            )
            return f"too few of the new members are there{lost}"
        return ""

    def has_live_quorum(self, members: Membership) -> bool:
        """A quorum of these members is reachable and has caught up."""
        live = [node for node in members if self.has_caught_up(node) and self.can_vote(node, members)]
        return self.quorums.is_quorum_among(members, live)

    def has_caught_up(self, node: int) -> bool:
        """Whether the node is reachable and at most an election timeout behind.

        The node has answered within the last election timeout, and has applied all inherited slots and all that was
        chosen before that timeout began (Ongaro's thesis, section 4.2.1).
        """
        if node == self.node:
            return True
        if node not in self.applied_by or not self.commits:
            return False
        applied, heard_ns = self.applied_by[node]
        _, oldest_commit = self.commits[0]
        is_reachable = heard_ns >= self.context.now_ns - self.config.election_timeout_ns
        return is_reachable and applied >= max(oldest_commit, self.slots.last_open)

    # -- progress of the other nodes ----------------------------------------------------------------------------------

    def note_heartbeat_sent(self) -> None:
        now_ns = self.context.now_ns
        self.commits.append((now_ns, self.slots.commit))
        while self.commits:
            sent_ns, _ = self.commits[0]
            if sent_ns >= now_ns - self.config.election_timeout_ns:
                break
            self.commits.popleft()

    def note_position(self, source: int, message: HeartbeatReply) -> None:
        if message.ballot == self.leadership.ballot:
            self.applied_by[source] = (message.applied, self.context.now_ns)
            self.beat_of[source] = message.beat

    def on_stepped_down(self) -> None:
        self.proposed = None
        self.applied_by, self.asked_after = {}, {}
        self.beat_of.clear()
        self.commits.clear()

    def on_clock_set_back(self, by_ns: int) -> None:
        self.applied_by = {one: (slot, heard_ns - by_ns) for one, (slot, heard_ns) in self.applied_by.items()}
        self.commits = deque((at_ns - by_ns, commit) for at_ns, commit in self.commits)
