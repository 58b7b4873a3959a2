"""A mistaken upgrade costs at most one node, and can be undone."""

# ruff: noqa: RUF012 (each machine gets a copy of its defaults)

from dataclasses import dataclass

import pytest

from paxos_impl import StateMachine
from paxos_impl.library.safety.code import Code
from paxos_impl.library.safety.snapshots import CheckedSnapshots
from paxos_impl.library.stores import HistoryDiffers
from tests.paxos_impl.library.safety.nodes import SECOND_NS, MortalNodes, Till, edited, examine_in_a_millisecond

ALL = (0, 1, 2)


@pytest.fixture(autouse=True)
def _examinations_take_a_millisecond(monkeypatch):
    examine_in_a_millisecond(monkeypatch)


def queue(counts):
    @dataclass
    class Job:
        owners: list[str]
        if counts:
            attempts: int = 0

    class Queue(StateMachine):
        COUNTS = counts
        job: Job = Job([])

        def claim(self) -> None:
            self.job.owners.append("ann")
            if counts:
                self.job.attempts += 1

        def take(self) -> Job:
            self.claim()
            return self.job

    return Queue


Old, Counting = queue(counts=False), queue(counts=True)


def restart(nodes, machine, *which):
    for node in which:
        if nodes.nodes[node]:
            nodes.stop(node)
        nodes.run(machine, node)


def machines(nodes):
    return [nodes.learner(node).machine.store.machine for node in ALL]


def problems(nodes):
    return [problem for node in ALL for problem in nodes.learner(node).problems()]


@pytest.mark.parametrize("end", [MortalNodes.stop, MortalNodes.kill])
def test_code_that_fills_a_new_field_in_its_replay_is_refused(end):
    nodes = MortalNodes(Old)
    nodes.call("take")
    end(nodes, 0)
    with pytest.raises(HistoryDiffers, match=r"Job\.attempts .* code_version = 2"):
        nodes.run(Counting, 0)


@pytest.mark.parametrize(("version", "is_examined"), [(1, True), (2, False)])
def test_first_node_stops_and_goes_back(version, is_examined):
    nodes = MortalNodes(Old, snapshot_every=1 if is_examined else 5000)
    restart(nodes, edited(Counting, code_version=version), 2)
    if not is_examined:
        nodes.examine_rarely(2)
    nodes.call("take")
    nodes.pass_time(SECOND_NS)
    assert "Job.attempts" in nodes.last_words.pop(2)
    nodes.run(Old, 2)
    assert not problems(nodes)


@pytest.mark.parametrize("other", [None, Counting])
def test_node_serves_and_restarts_while_the_others_need_it(other):
    nodes = MortalNodes(Old, snapshot_every=1)
    restart(nodes, Counting, 2)
    nodes.stop(1)
    if other:
        nodes.run(other, 1)
    nodes.call("take")
    nodes.settle()
    restart(nodes, Counting, 2)
    assert not nodes.last_words
    assert "Job.attempts" in nodes.learner(2).problems()[0]
    restart(nodes, Old, 1, 2)
    assert not problems(nodes)


def test_mistake_that_reaches_every_node_unnoticed_is_not_adopted():
    nodes = MortalNodes(Old)
    for node in ALL:
        nodes.call("claim")
        nodes.settle()
        for old in ALL[min(node, 1) :]:  # a majority, without the first upgraded node
            nodes.learner(old).snapshots.take_snapshot()
        nodes.settle()
        restart(nodes, Counting, node)
        nodes.examine_rarely(node)
    assert [machine.job.attempts for machine in machines(nodes)] == [2, 1, 0]
    assert ["attempts" in problem for problem in problems(nodes)] == [True] * 3
    restart(nodes, Old, *ALL)
    assert not problems(nodes)


def test_stopped_upgrade_may_fill_a_field_before_its_last_node_starts():
    nodes = MortalNodes(Old)
    nodes.call("claim")
    nodes.settle()
    nodes.stop(*ALL)
    upgraded = edited(Counting, code_version=2)
    nodes.run(upgraded, 0, 1)
    assert nodes.call("take")["attempts"] == 1
    nodes.run(upgraded, 2)
    assert [(machine.cluster_version, machine.job.attempts) for machine in machines(nodes)] == [(2, 1)] * 3
    assert nodes.events("fields_added") == ["Job.attempts"] * 3
    assert not problems(nodes)


def test_field_that_restore_derives_needs_only_a_rolling_restart():
    def restore(self, snapshot):
        StateMachine.restore(self, snapshot)
        self.job.attempts = len(self.job.owners)

    nodes = MortalNodes(Old, snapshot_every=2)
    for node in ALL:
        nodes.call("claim")
        restart(nodes, edited(Counting, restore=restore), node)
    assert [machine.job.attempts for machine in machines(nodes)] == [3] * 3
    assert nodes.learner(0).machine.is_current()


def test_slow_comparison_of_states_is_decreed_at_most_once_by_each_node(monkeypatch):
    examinations = []
    monkeypatch.setattr(CheckedSnapshots, "examine", lambda *_: None)
    monkeypatch.setattr(CheckedSnapshots, "examine_now", lambda self: examinations.append(self.node))
    nodes = MortalNodes(Old)
    for node in (2, 1, 0):
        nodes.call("claim")
        nodes.settle()  # or the followers would replace their states by the stopped leader's
        restart(nodes, edited(Old, code_version=2), node)
    for _ in range(6):
        nodes.cut = {(nodes.leader(), node) for node in ALL}
        nodes.pass_time(SECOND_NS)
        nodes.cut = set()
        nodes.settle()
    assert 0 < examinations.count(2) <= len(ALL)
    assert not nodes.learner(2).machine.is_current()


def test_changed_behaviour_does_not_reach_the_snapshot_of_the_first_node():
    nodes = MortalNodes(Till, snapshot_every=1)
    restart(nodes, edited(Till, EDITION=2, worth=lambda self, amount: 0), 2)
    nodes.call("tip", 0)
    nodes.call("tip", 5)
    nodes.pass_time(SECOND_NS)
    assert "code_version" in nodes.last_words[2]
    assert nodes.learner(0).snapshots.durable_slot == nodes.learner(0).applied_slot()
    nodes.run(Till, 2)
    assert [machine.total for machine in machines(nodes)] == [5] * 3


@pytest.mark.parametrize("end", [MortalNodes.stop, MortalNodes.kill])
def test_hand_written_snapshot_may_gain_only_an_attribute_that_the_replay_leaves_alone(end):
    class CountingTill(Till):
        former_names = ("Till",)
        STEP = 1

        def __init__(self):
            self.total = self.count = 0

        def worth(self, amount):
            self.count += self.STEP
            return amount

        def snapshot(self):
            return [self.total, self.count]

        def restore(self, snapshot):
            self.total, self.count = snapshot if isinstance(snapshot, list) else (snapshot, 0)

    nodes = MortalNodes(Till)
    nodes.call("tip", 5)
    end(nodes, 0)
    with pytest.raises(HistoryDiffers, match=r"new CountingTill\.count"):
        nodes.run(CountingTill, 0)
    nodes.run(edited(CountingTill, STEP=0), 0)


def test_clean_stop_saves_an_upgrade_whose_snapshot_is_still_being_checked(monkeypatch):
    nodes = MortalNodes(Till)
    nodes.call("tip", 5)
    nodes.settle()
    nodes.stop(*ALL)
    monkeypatch.setattr(CheckedSnapshots, "examine", lambda *_: None)
    upgraded = edited(Till, code_version=2, snapshot=lambda self: [self.total])

    def convert(self, snapshot):
        (self.total,) = snapshot if isinstance(snapshot, list) else [snapshot]

    nodes.run(edited(upgraded, restore=convert), *ALL)
    nodes.stop(*ALL)
    nodes.run(edited(upgraded, restore=lambda self, snapshot: setattr(self, "total", *snapshot)), *ALL)
    assert nodes.call("add") == 5


class Sharing(StateMachine):
    rows: list[list[int]] = []
    last: list[int] = []

    def add(self) -> None:
        self.last = [7]
        self.rows.append(self.last)


@pytest.mark.parametrize("accepts_replay", [False, True])
def test_both_remedies_for_a_missing_snapshot_work(accepts_replay):
    def add(self) -> None:
        self.rows.append([7])

    def share_again(self, snapshot):
        StateMachine.restore(self, snapshot)
        self.last = self.rows[-1] if self.rows else []

    corrected = edited(Sharing, code_version=2, add=add)
    nodes = MortalNodes(Sharing)
    nodes.call("add")
    nodes.settle()
    nodes.stop(*ALL)
    with pytest.raises(HistoryDiffers, match="could not make a faithful snapshot"):
        nodes.run(corrected, *ALL)
    if not accepts_replay:
        nodes.run(edited(Sharing, restore=share_again), *ALL)
        nodes.stop(*ALL)
    nodes.run(corrected, *ALL, accept_replay=Code.of(corrected()).digest if accepts_replay else "")
    assert [machine.rows for machine in machines(nodes)] == [[[7]]] * 3
    assert not problems(nodes)
