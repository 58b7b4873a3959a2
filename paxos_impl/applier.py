"""Applier: applies chosen values in order, and answers clients.

Rules
* **In order**: a slot is applied when every lower slot is.

Source: Paxos Made Simple, section 3.
"""

from __future__ import annotations

import zlib

import msgspec

from paxos_impl.agent import Agent, Context
from paxos_impl.decrees import DECREES
from paxos_impl.messages import (
    BUSY,
    EXPIRED,
    MALFORMED,
    NO_CLIENT,
    Command,
    LocalRead,
    LocalValue,
    Reply,
    Value,
    client_address,
    is_client,
)
from paxos_impl.sessions import APPLIED, DUPLICATE, Outcome, StateMachine

FORGET_EVERY = 64
"""Sessions drop old, large results at every multiple of this slot."""
_encode = msgspec.msgpack.Encoder().encode


class Applier(Agent):
    """The part of a learner that holds the state."""

    __slots__ = (
        "applied", "decided", "machine", "outcomes",
    )  # fmt: skip

    def __init__(self, context: Context, machine: StateMachine) -> None:
        super().__init__(context)
        self.machine = machine
        self.decided: dict[int, Value] = {}
        """Chosen values above ``floor``."""
        self.applied = 0
        self.outcomes = 0
        """Checksum over the results of all commands so far. Equal logs give equal checksums."""

    def applied_slot(self) -> int:
        return self.applied

    def state_digest(self) -> int | None:
        return zlib.crc32(b"%d" % self.outcomes, self.machine.digest())

    def apply_ready(self) -> None:
        """Apply chosen values up to the first missing slot."""
        while self.may_apply(self.applied + 1):
            self.apply(self.applied + 1)

    def may_apply(self, slot: int) -> bool:
        """Only the next slot: lower slots first."""
        return slot in self.decided

    def apply(self, slot: int) -> None:
        value = self.decided[slot]
        skipped = []
        outcomes = []
        answers = self.answers_clients()
        for place, command in enumerate(value):
            outcome = self.machine.execute(slot, place, command)
            outcomes.append(outcome)
            if outcome.how != APPLIED:
                skipped.append([place, outcome.how])
            if answers:
                self.answer(command, outcome)
        if slot % FORGET_EVERY == 0:
            self.machine.forget_long_results()
        self.applied = slot
        if outcomes:
            self.outcomes = zlib.crc32(_encode(outcomes), self.outcomes)
        self.trace("applied", None, slot, value, [self.outcomes, skipped])
        self.on_applied(slot)

    def on_applied(self, slot: int) -> None:
        """Called after each slot is applied."""

    def answers_clients(self) -> bool:
        """Among collapsed replicas, only the leader answers clients."""
        return self.local.answers_clients()

    def answer(self, command: Command, outcome: Outcome) -> None:
        """A client is answered only when its command is chosen and applied."""
        if (outcome.status == EXPIRED and outcome.how == DUPLICATE) or command.f in DECREES:
            return
        self.send(
            client_address(command.client),
            Reply(command.client, command.seq, outcome.status, outcome.result, self.node),
        )

    def on_local_read(self, source: int, message: LocalRead) -> None:
        if not is_client(message.client):
            self.send(source, Reply(message.client, message.seq, MALFORMED, NO_CLIENT, self.node))
            return
        target = client_address(message.client)
        if self.may_read_locally(message.at_least):
            value = self.machine.store.read(message.key)
            self.send(target, LocalValue(message.client, message.seq, value, self.applied))
        else:
            self.send(target, Reply(message.client, message.seq, BUSY, None, self.node))

    def may_read_locally(self, at_least: int) -> bool:
        """The state must not be older than what this client has read before (PTP section 3.3.4)."""
        return self.applied >= at_least
