"""Operator: asks the cluster to change its members, one change after the other, until each is in force.

A request states the desired result (this node is a member, that one is not), so it is idempotent and can be retried at
a new leader. This class does no I/O: the host sends what is in ``outbox``, delivers the replies, and calls ``on_time``
at ``deadline_ns``.
"""

from collections import deque
from collections.abc import Sequence

import msgspec

from paxos_impl.messages import BUSY, MALFORMED, NO_NODE, OK, UNKNOWN_SLOT, ChangeMembers, MembersReply


class ChangeRequest(msgspec.Struct, eq=False):
    add: int = NO_NODE
    remove: int = NO_NODE
    status: str = ""
    """``ok``: in force; ``malformed``: rejected; otherwise still pending."""
    why: str = ""
    """The reason in the cluster's last reply."""
    asked: int = 0
    """The number of requests sent."""

    @property
    def ended(self) -> bool:
        return self.status in (OK, MALFORMED)


class Operator:
    """``client``: a client id that no session uses; ``servers``: the agents that may lead."""

    def __init__(self, client: int, servers: Sequence[int], retry_ns: int, pause_ns: int) -> None:
        self.client = client
        self.servers = tuple(servers)
        self.retry_ns = retry_ns
        """The timeout after which the next agent is asked."""
        self.pause_ns = pause_ns
        """The pause between a reply and the next request."""
        self.outbox: list[tuple[int, ChangeMembers]] = []
        self.deadline_ns: int | None = None
        self.pending: deque[ChangeRequest] = deque()
        self.seq = 0
        self._server = 0
        """The index in ``servers`` of the agent being asked."""
        self._members_since = UNKNOWN_SLOT
        """The first slot of the latest known membership."""
        self._answered = False

    def request(self, change: ChangeRequest, now_ns: int) -> None:
        """Queue a change. It begins when the earlier ones have ended."""
        self.pending.append(change)
        if len(self.pending) == 1:
            self._begin(now_ns)

    def on_reply(self, source: int, reply: MembersReply, now_ns: int) -> None:
        if reply.client != self.client or reply.seq != self.seq or not self.pending:
            return
        change = self.pending[0]
        self._answered = True
        if reply.status in (OK, MALFORMED):
            change.status = reply.status
            change.why = reply.why
            self._members_since = reply.of
            self.pending.popleft()
            self._begin(now_ns)
            return
        if reply.status == BUSY:
            change.why = reply.why
            is_new_membership = reply.of != self._members_since
            self._members_since = reply.of
            self.deadline_ns = now_ns + (0 if is_new_membership else self.pause_ns)
            return
        if reply.leader in self.servers and reply.leader != source:
            self._server = self.servers.index(reply.leader)
        elif source == self.servers[self._server]:
            self._server = (self._server + 1) % len(self.servers)
        self.deadline_ns = now_ns + self.pause_ns

    def on_time(self, now_ns: int) -> None:
        """Called at the deadline: ask again, or ask the next agent if there was no reply."""
        if not self.pending:
            self.deadline_ns = None
            return
        if not self._answered:
            self._server = (self._server + 1) % len(self.servers)
        self._ask(now_ns)

    def _begin(self, now_ns: int) -> None:
        self.seq += 1
        self.deadline_ns = None
        if self.pending:
            self._ask(now_ns)

    def _ask(self, now_ns: int) -> None:
        change = self.pending[0]
        change.asked += 1
        message = ChangeMembers(self.client, self.seq, change.add, change.remove, self._members_since)
        self.outbox.append((self.servers[self._server], message))
        self._answered = False
        self.deadline_ns = now_ns + self.retry_ns
