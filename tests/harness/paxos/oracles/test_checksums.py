"""Memory damage is detected and repaired, without false alarms, and a damaged node serves no clients."""

import pytest

from harness.paxos.oracles.checksums import Checksums
from harness.paxos.oracles.oracle import Sink

MS = 1_000_000


class Events:
    def __init__(self, every: int = 5) -> None:
        self.sink = Sink({0: "r0", 1: "r1"})
        self.oracle = Checksums(self.sink, every, 1, 100 * MS)
        self.now_ns = 0

    def __call__(self, agent: int, kind: str, slot: int = 0, value: object = None, after_ms: int = 1) -> None:
        self.now_ns += after_ms * MS
        self.oracle.handlers[kind](agent, 1, self.now_ns, None, slot, value, None)

    @property
    def rules(self) -> list[str]:
        return [violation.rule for violation in self.sink.violations]


@pytest.fixture
def events() -> Events:
    return Events()


def test_noticed_and_repaired_state_damage_passes(events: Events) -> None:
    events(1, "state_rotted", 4)
    events(1, "checksum", 5)
    events(1, "state_damaged", 5)
    events(1, "told_answer", value="not_leader")
    events(1, "state_trusted", 9)
    events(1, "told_answer", value="ok")
    events(1, "leader", 10)
    assert events.rules == []


def test_damage_report_without_damage_is_a_false_alarm(events: Events) -> None:
    events(0, "state_rotted", 4)
    events(1, "state_damaged", 5)
    assert events.rules == ["checksum/false-alarm"]


def test_doubting_the_state_when_no_node_is_corrupted_is_a_false_alarm(events: Events) -> None:
    events(1, "state_doubted", 5)
    assert events.rules == ["checksum/false-alarm"]
    other = Events()
    other(0, "state_rotted", 4)
    other(1, "state_doubted", 5)
    assert other.rules == []


def test_corruption_that_a_checksum_comparison_misses_is_a_violation(events: Events) -> None:
    events(1, "state_rotted", 4)
    events(1, "checksum", 5)
    events(1, "state_rotten", 9, after_ms=100)
    assert events.rules == [], "the others may not have told theirs yet"
    events(1, "state_rotten", 9, after_ms=300)
    assert events.rules == ["checksum/unnoticed"]


def test_overdue_checksum_is_a_violation(events: Events) -> None:
    events(1, "state_rotted", 4)
    events(1, "state_rotten", 10)
    assert events.rules == []
    events(1, "state_rotten", 40)
    assert events.rules == ["checksum/overdue"]


def test_state_damage_goes_unnoticed_without_checksums() -> None:
    events = Events(every=0)
    events(1, "state_rotted", 4)
    events(1, "state_rotten", 5)
    assert events.rules == ["checksum/unnoticed"]


def test_restart_clears_state_damage(events: Events) -> None:
    events(1, "state_rotted", 4)
    events(1, "state_doubted", 5)
    events(1, "started")
    events(1, "told_local_value", value="ok")
    assert events.rules == []


@pytest.mark.parametrize("kind", ["told_answer", "told_local_value"])
def test_answer_from_a_damaged_state_is_a_violation(events: Events, kind: str) -> None:
    events(1, "state_rotted", 4)
    events(1, "state_damaged", 5)
    events(0, kind, value="ok")
    assert events.rules == []
    events(1, kind, value="ok")
    assert events.rules == ["checksum/serves"]


@pytest.mark.parametrize("kind", ["prepare", "leader", "propose"])
def test_leading_with_a_state_known_to_be_corrupted_is_a_violation(events: Events, kind: str) -> None:
    events(1, "state_rotted", 4)
    events(1, "state_damaged", 5)
    events(1, kind, 6, after_ms=0)
    assert events.rules == [], "it gives up at the end of this step"
    events(1, kind, 6)
    assert events.rules == ["checksum/leads"]
