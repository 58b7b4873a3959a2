"""Epochs: each new leader starts an epoch.

A command that is bound to (guarded by) an epoch is executed in it or not at all.

Rules (Paxos Made Live 5.3)
* epoch/not-begun: a leader's first new value begins a new epoch.
* epoch/executed: a bound command is executed only if its slot lies in the epoch that it is bound to.
* epoch/refused: a command is not refused as outdated if its slot lies in its epoch, or if it was executed before.
* epoch/bound-anew: all attempts of an operation are bound to the same epoch. Otherwise one that waited through a leader
  change would still be executed.

Assumptions about the events
* ``leader`` carries the leader's first new slot.
  An epoch begins at the slot of its ``epoch`` command, which also numbers it.
* Only the first ``applied`` event of each slot is used, in slot order; its ``extra`` lists the skipped commands.

That a client reports an operation as failed only if it was not executed is checked by ``witness``.
"""

from typing import Any

from harness.checkers.agreed_log import Value
from harness.paxos.oracles.events import FirstFreeSlot, Outcome, Unused, skipped_commands
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.record.rows import Ballot, client_name


class Epochs(BaseOracle):
    """Derives the epoch from the chosen log, independently of the agents."""

    def __init__(self, sink: Sink) -> None:
        super().__init__(sink)
        self.epoch = 0
        self.first_new: dict[int, int] = {}
        """Leader -> its first new slot, until it has proposed there."""
        self.executed: set[tuple[int, int]] = set()
        self.bound: dict[tuple[int, int], int] = {}
        """(client, seq) -> the epoch that its first attempt named."""

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstFreeSlot, value: Unused, extra: Unused
    ) -> None:
        self.first_new[agent] = slot

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        if self.first_new.get(agent) == slot:
            del self.first_new[agent]
            if not any(command.f == "epoch" for command in value):
                self.sink.blame("epoch/not-begun", agent, f"begins no epoch at {show(ballot)}", time_ns, slot)
        for command in value:
            client = command.client
            seq = command.seq
            epoch = _epoch_of(command)
            if epoch is None:
                continue
            first = self.bound.setdefault((client, seq), epoch)
            if first != epoch:
                what = f"command {seq} of client {client_name(client)} was bound to epoch {first}, and now to {epoch}"
                self.sink.add("epoch/bound-anew", what, time_ns, (agent,), slot)

    def on_first_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Value | None, extra: Outcome
    ) -> None:
        skipped = skipped_commands(extra)
        for index, command in enumerate(value or ()):
            if command.f == "epoch":
                self.epoch = slot
                continue
            epoch = _epoch_of(command)
            skipped_as = skipped.get(index)
            if epoch is None:
                continue
            name = client_name(command.client)
            what = f"in epoch {self.epoch}: command {command.seq} of client {name}, which is bound to {epoch}"
            if skipped_as is None and epoch != self.epoch:
                self.sink.blame("epoch/executed", agent, f"executes {what}", time_ns, slot)
            elif skipped_as is None:
                self.executed.add((command.client, command.seq))
            elif skipped_as == "outdated" and (command.client, command.seq) in self.executed:
                self.sink.blame("epoch/refused", agent, f"refuses {what} and was executed there", time_ns, slot)
            elif skipped_as == "outdated" and epoch == self.epoch:
                self.sink.blame("epoch/refused", agent, f"refuses {what}", time_ns, slot)


def _epoch_of(command: Any) -> int | None:
    """The epoch that the guard of a ``multi`` command (a transaction) requires, or None."""
    tests = command.expected if command.f == "multi" else ()
    return next((int(operand) for test, _, operand in tests if test == "epoch"), None)
