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

from paxos_impl.extensions.decrees import MEMBER
from paxos_impl.extensions.members import Change, Membership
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
from paxos_impl.proposing.leadership import Leadership
from paxos_impl.proposing.quorums import Quorums
from paxos_impl.proposing.requests import Requests
from paxos_impl.proposing.slots import Slots
from paxos_impl.proposing.states import LEADING
from paxos_impl.runtime.component import Component

REQUESTS_KEPT = 1024
ANSWER_TIMEOUTS = 5
"""A live operator is assumed to learn that its change is done within this many election timeouts."""


@dataclass(eq=False, repr=False)
class Changes(Component):
    # The operator repeats its request, and each copy gets the answer for the stage that the change has reached:
    #
    #   1. not safe yet       BUSY   reason_to_wait
    #   2. proposed           BUSY   _propose_if_safe
    #   3. chosen             BUSY   _status_of_chosen_change, until the change is in force and the new members know it
    #   4. leader confirmed   OK     has_led_since_asked
    #
    # A *beat* is the number of a heartbeat.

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
        """Non-member -> its first incarnation with its present disk, which the decree that adds it must name."""
        self.progress_of: dict[int, tuple[int, int]] = {}
        """Node -> (applied slot, time of the report), for the nodes that answer this leader."""
        self.last_answered_beat: dict[int, int] = {}
        """Node -> the last heartbeat that it answered; ``NO_BEAT`` if it has lost its disk and does not vote."""
        self.recent_commits: deque[tuple[int, int]] = deque()
        """(time, commit index) of each heartbeat in the last election timeout."""
        self.awaiting_reply: tuple[ChangeMembers, int] | None = None
        """(request, time) of the last change proposed here, until its operator has been told that it is done."""
        self.beat_at_request: dict[tuple[int, int], int] = {}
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
            self._note_request(message)
        status, reason = self.change_members(message)
        if status in (OK, MALFORMED) and not self.has_led_since_asked(message):
            status = BUSY
            reason = reason or "no quorum has confirmed this leader yet"
        if status == OK and self.awaiting_reply is not None:
            request, _ = self.awaiting_reply
            if request.client == message.client:
                self.awaiting_reply = None
        if status == NOT_LEADER:
            leader = self.leadership.other_leader()
            reply = MembersReply(message.client, message.seq, status, UNKNOWN_SLOT, reason, leader)
        else:
            reply = MembersReply(message.client, message.seq, status, self.local.members().last_change, reason)
        self.send(client_address(message.client), reply)

    def _note_request(self, message: ChangeMembers) -> None:
        self.beat_at_request.setdefault((message.client, message.seq), self.followers.beat)
        if len(self.beat_at_request) > REQUESTS_KEPT:
            oldest = next(iter(self.beat_at_request))
            del self.beat_at_request[oldest]

    def beat_before(self, message: ChangeMembers) -> int:
        return self.beat_at_request.get((message.client, message.seq), self.followers.beat)

    def has_led_since_asked(self, message: ChangeMembers) -> bool:
        """A quorum has answered a heartbeat since the operator first asked.

        Otherwise another leader may have changed the members (Ongaro's thesis, section 6.4).
        """
        confirming = self.followers.answered_after(self.beat_before(message))
        return self.followers.is_quorum_of(self.slots.commit + 1, confirming)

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
        is_proposing = self.proposed is not None and self.is_under_way(self.proposed)
        if is_proposing or not members.is_settled(self.slots.commit + 1):
            return "another change is not in force yet"
        if self.would_undo(members.after(change)):
            return "another operator still waits for the opposite"
        reason = self.reason_to_wait(change, members.after(change))
        if reason:
            return reason
        last_answered = self.last_answered_beat.get(change.add, NO_BEAT)
        if last_answered != NO_BEAT and last_answered <= self.beat_before(message):
            # The node may have lost its disk since its last answer.
            return f"{self.config.names[change.add]} has not answered since this was asked for"
        self.proposed = change.decree(message.client, message.seq)
        self.requests.queue.append(self.proposed)
        self.awaiting_reply = message, self.context.now_ns
        return "proposed"

    # -- the conditions for a change ----------------------------------------------------------------------------------

    def would_undo(self, members: Membership) -> bool:
        """Whether this membership undoes a change whose operator still awaits the reply.

        Two operators could loop forever.
        """
        if self.awaiting_reply is None:
            return False
        request, since_ns = self.awaiting_reply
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
        informed = [node for node, (applied, _) in self.progress_of.items() if applied >= members.last_change - 1]
        voters = [node for node in informed if self.can_vote(node, members.latest)]
        return self.quorums.is_quorum_among(members.latest, voters)

    def can_vote(self, node: int, members: Membership) -> bool:
        """A node that lost its disk votes only after its readmission, which needs a quorum without it."""
        return node in members and self.last_answered_beat.get(node) != NO_BEAT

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
                f"; {self.config.names[node]} has lost its memory and needs a quorum of others"
                for node in members
                if not self.can_vote(node, members)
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
        if node not in self.progress_of or not self.recent_commits:
            return False
        applied, heard_ns = self.progress_of[node]
        _, oldest_commit = self.recent_commits[0]
        is_reachable = heard_ns >= self.context.now_ns - self.config.election_timeout_ns
        return is_reachable and applied >= max(oldest_commit, self.slots.last_open)

    # -- progress of the other nodes ----------------------------------------------------------------------------------

    def note_heartbeat_sent(self) -> None:
        now_ns = self.context.now_ns
        self.recent_commits.append((now_ns, self.slots.commit))
        while self.recent_commits:
            sent_ns, _ = self.recent_commits[0]
            if sent_ns >= now_ns - self.config.election_timeout_ns:
                break
            self.recent_commits.popleft()

    def note_heartbeat_reply(self, source: int, message: HeartbeatReply) -> None:
        if message.ballot == self.leadership.ballot:
            self.progress_of[source] = (message.applied, self.context.now_ns)
            self.last_answered_beat[source] = message.beat

    def on_stepped_down(self) -> None:
        self.proposed = None
        self.progress_of = {}
        self.beat_at_request = {}
        self.last_answered_beat.clear()
        self.recent_commits.clear()

    def on_clock_set_back(self, by_ns: int) -> None:
        self.progress_of = {node: (slot, heard_ns - by_ns) for node, (slot, heard_ns) in self.progress_of.items()}
        self.recent_commits = deque((at_ns - by_ns, commit) for at_ns, commit in self.recent_commits)
