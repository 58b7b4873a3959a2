"""Stand-ins keep a blocked load going, and an outage gets only a few."""

from types import SimpleNamespace

import pytest

from harness.programs.clients import stand_ins
from harness.programs.clients.stand_ins import StandIns
from nemesis.plan import MILLISECOND, SECOND, Plan, Workload

POLL_NS = 50 * MILLISECOND


class Load:
    """All its clients have been waiting since ``began_ns``, and so does each stand-in."""

    nodes = ("n1", "n2", "n3")
    workload = SimpleNamespace(stateless_clients=True)
    ledger = SimpleNamespace(mean_latency_ns=MILLISECOND)
    is_sending = may_replace_clients = True

    def __init__(self, *, is_blocked=True, has_stand_ins=True):
        self.plan = Plan(workload=Workload(stand_ins=has_stand_ins))
        self.counts = {"ok": 1}
        self.now_ns = SECOND
        self.began_ns = self.now_ns if is_blocked else 0
        self.added = []

    def blocked_since_ns(self):
        return self.began_ns

    def add_stand_in(self, position):
        self.began_ns = self.now_ns
        self.added.append(((self.now_ns - SECOND) / SECOND, position))


def added_within(seconds, load, monkeypatch, absent=()):
    monkeypatch.setattr(stand_ins, "time", SimpleNamespace(monotonic_ns=lambda: load.now_ns))
    subject = StandIns(load)
    for _ in range(seconds * SECOND // POLL_NS):
        subject.poll(absent)
        load.now_ns += POLL_NS
    return load.added


def test_wait_for_the_next_stand_in_doubles_during_an_outage(monkeypatch):
    times_s = [time_s for time_s, _ in added_within(10, Load(), monkeypatch)]
    assert times_s == pytest.approx([0.25, 0.55, 1.15, 2.35, 4.75, 9.55])


def test_stand_ins_go_to_the_nodes_that_are_not_away_in_turn(monkeypatch):
    assert [position for _, position in added_within(3, Load(), monkeypatch, absent={1})] == [2, 0, 2, 0]


@pytest.mark.parametrize(
    "load", [Load(is_blocked=False), Load(has_stand_ins=False)], ids=["a client is free", "not planned"]
)
def test_no_stand_in_comes(load, monkeypatch):
    assert added_within(3, load, monkeypatch) == []
