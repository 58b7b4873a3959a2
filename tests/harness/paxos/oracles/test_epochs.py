"""A command that is bound to an epoch is executed in that epoch or not at all."""

from typing import Any

import pytest

from harness.paxos.oracles.epochs import Epochs
from harness.paxos.oracles.oracle import Sink
from harness.record.rows import Command

EPOCH = Command(2, 256, 0, "epoch", "")


class Log:
    """A leader's first own value begins an epoch; slots are applied as they are proposed."""

    def __init__(self) -> None:
        self.sink = Sink({0: "r0"})
        self.oracle = Epochs(self.sink)

    def lead(self, slot: int) -> None:
        self.oracle.on_leader(0, 1, 0, (1, 0), slot, None, None)

    def choose(self, slot: int, *value: Command, skipped: Any = ()) -> None:
        self.oracle.on_propose(0, 1, 0, (1, 0), slot, value, None)
        self.oracle.on_first_applied(0, 1, 0, None, slot, value, [0, list(skipped)])

    @property
    def rules(self) -> list[str]:
        return [violation.rule for violation in self.sink.violations]


def bound(epoch: int, seq: int = 1) -> Command:
    return Command(7, seq, 1, "multi", "", [[], []], [["is", "k", None], ["epoch", "", epoch]])


@pytest.fixture
def log() -> Log:
    log = Log()
    log.lead(3)
    log.choose(3, EPOCH)
    return log


def test_only_commands_of_the_current_epoch_are_executed(log: Log) -> None:
    log.choose(4, bound(3))
    log.lead(5)
    log.choose(5, EPOCH, bound(3, 2), skipped=[[1, "outdated"]])
    log.choose(6, bound(3), skipped=[[0, "duplicate"]])
    assert log.rules == []


def test_leader_without_an_epoch_is_a_violation(log: Log) -> None:
    log.lead(4)
    log.choose(4, bound(3))
    assert log.rules == ["epoch/not-begun"]


def test_executing_a_command_bound_to_an_old_epoch_is_a_violation(log: Log) -> None:
    log.lead(4)
    log.choose(4, EPOCH, bound(3))
    assert log.rules == ["epoch/executed"]


def test_refusing_a_command_bound_to_the_current_epoch_is_a_violation(log: Log) -> None:
    log.choose(4, bound(3), skipped=[[0, "outdated"]])
    assert log.rules == ["epoch/refused"]


def test_retry_bound_to_another_epoch_is_a_violation(log: Log) -> None:
    log.choose(4, bound(3), skipped=[[0, "expired"]])
    log.lead(5)
    log.choose(5, EPOCH, bound(5))
    assert log.rules == ["epoch/bound-anew"]


def test_refusing_an_executed_operation_is_a_violation(log: Log) -> None:
    log.choose(4, bound(3))
    log.lead(5)
    log.choose(5, EPOCH, bound(3), skipped=[[1, "outdated"]])
    assert log.rules == ["epoch/refused"]
