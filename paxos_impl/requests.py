"""Requests: the part of a proposer that accepts or refuses client commands, and queues them for a slot.

Rules (Paxos Made Simple, section 3)
* A command is refused ("not leader") only if this leader never proposed it. A command that the store cannot execute is
  refused by every leader.
* A retry of a command that waits or is in flight adds nothing.
* Waiting commands are proposed in batches, in their order of arrival.
"""

from __future__ import annotations

from collections import deque

from paxos_impl.agent import Context
from paxos_impl.decrees import is_decree
from paxos_impl.election import LEADING
from paxos_impl.kv import problem_with
from paxos_impl.messages import (
    BUSY,
    MALFORMED,
    NO_CLIENT,
    NOT_LEADER,
    Command,
    Reply,
    Request,
    Value,
    client_address,
    command_bytes,
    is_client,
)
from paxos_impl.promises import PromiseBook
from paxos_impl.quorums import Quorums


class Requests(Quorums):
    def __init__(self, context: Context, promises: PromiseBook) -> None:
        super().__init__(context, promises)
        self.queue: deque[Command] = deque()
        self.in_progress: dict[int, int] = {}
        """Client -> number of its latest command that waits or is in flight."""
        self.handlers[Request] = self.on_request

    def on_request(self, source: int, message: Request) -> None:
        command = message.command
        if not is_client(command.client):
            self.send(source, Reply(command.client, command.seq, MALFORMED, NO_CLIENT, self.node))
            return
        if self.state != LEADING:
            self.refuse(command)
            return
        problem = self.problem_with(command)
        if problem is not None:
            self.send(client_address(command.client), Reply(command.client, command.seq, MALFORMED, problem, self.node))
            return
        if self.is_in_progress(command):
            return
        outcome = self.local.outcome_of(command)
        if outcome is not None:
            self.send(
                client_address(command.client),
                Reply(command.client, command.seq, outcome.status, outcome.result, self.node),
            )
            return
        if self.is_full():
            self.send(client_address(command.client), Reply(command.client, command.seq, BUSY, None, self.node))
            return
        self.take(command)

    def take(self, command: Command) -> None:
        """Queue the command for a slot."""
        self.in_progress[command.client] = command.seq
        self.queue.append(command)

    def is_full(self) -> bool:
        """The queue is bounded. A command that does not fit is refused without being proposed, so it definitely failed."""
        return len(self.queue) >= self.config.queue_commands

    def problem_with(self, command: Command) -> str | None:
        """Refuse a command that no replica could execute. Once chosen, it would stop every replica."""
        if command.f == "open":
            bare = not command.key and command.value is None and command.expected is None
            return None if bare else "a request for a session has neither key nor value"
        if command.seq < 1:
            return f"commands of a session are numbered from 1 on, not {command.seq}"
        return problem_with(command)

    def is_in_progress(self, command: Command) -> bool:
        """A retry of a command that waits or is in flight adds nothing, nor does a late copy of an earlier one.
        (Otherwise copies of two commands of one client, arriving in turn, would each look new and fill the queue.)"""
        return command.seq <= self.in_progress.get(command.client, -1)

    def refuse(self, command: Command) -> None:
        """This node did not propose the command and will not. The answer names the leader, if it is known here."""
        if is_decree(command):
            return  # the node asks again
        hint = self.leader if self.leader != self.node else -1
        self.send(client_address(command.client), Reply(command.client, command.seq, NOT_LEADER, None, hint))

    def next_batch(self) -> Value:
        """Waiting commands in order of arrival, up to the size of a batch."""
        batch: list[Command] = []
        size = 0
        while self.queue and len(batch) < self.config.batch_commands and size < self.config.batch_bytes:
            command = self.queue.popleft()
            batch.append(command)
            size += command_bytes(command)
        return tuple(batch)

    def release(self, value: Value) -> None:
        """The commands of this value are no longer in progress. A later retry is answered from the sessions."""
        for command in value:
            if self.in_progress.get(command.client) == command.seq:
                del self.in_progress[command.client]

    def on_stepped_down(self) -> None:
        """Refuse only the commands that were never proposed. The others may still be chosen."""
        super().on_stepped_down()
        waiting, self.queue = self.queue, deque()
        for command in waiting:
            self.refuse(command)
        self.in_progress = {}
