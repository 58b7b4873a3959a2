"""A campaign tests what nodes forget in a power cut, and what they wrongly remember without one."""

from collections import defaultdict
from typing import NamedTuple

import pytest

from tests.harness.programs.servers.storm.test_storm import Timers, favouring, parts_of, storm

KINDS = ("kill", "power", "pause", "partition", "delay", "surge", "action", "slow_sync")


class Injected(NamedTuple):
    kind: str
    nodes: set[str]
    begin_ns: int
    end_ns: int


class Episode(NamedTuple):
    parts: list[str]
    leader: str
    faults: list[Injected]
    elections: list[tuple[int, str]]

    def of_kind(self, kind):
        return [fault for fault in self.faults if fault.kind == kind]


class Appending(Timers):
    """Every node appends to its log. The ``careless`` ones answer before they sync it."""

    def __init__(self, careless):
        super().__init__(3)
        self.careless = careless
        self.leaders = {}

    power_cut = Timers.kill

    def send_to_clients(self, word):
        super().send_to_clients(word)
        if word.startswith("act") and "remove" in word:
            self.actions[word.split()[1]] = "refused"

    def record(self, edge, index, *row):
        self.leaders.setdefault(index, f"n{self.leads + 1}")
        super().record(edge, index, *row)

    def _tick(self, scheduler):
        super()._tick(scheduler)
        for node in filter(self._healthy, range(self.nodes)):
            self._reach(scheduler, node, self.sites.file_operation(node, "write", "log"))
            if self.careless and self._healthy(node):
                self._reach(scheduler, node, self.sites.file_operation(node, "send-unsynced", "log"))


@favouring(
    "forgotten vote",
    "send sweep",
    "lost tail",
    "writes in doubt",
)
def episodes_of(model, kinds=KINDS, seconds=25):
    plan = storm(model, 1, offered=kinds, seconds=seconds)
    ends_ns = {index: time_ns for time_ns, edge, index, *_ in model.rows if edge == "end"}
    begun = defaultdict(list)
    for time_ns, edge, index, kind, nodes, _ in model.rows:
        if edge == "begin":
            injected = Injected(kind, set(nodes), time_ns, ends_ns.get(index, time_ns))
            begun[plan.faults[index].scenario].append((index, injected))
    elections = [(time_ns, nodes[0]) for time_ns, edge, _, _, nodes, _ in model.rows if edge == "leader"]
    episodes = []
    for rows in begun.values():
        first, _ = rows[0]
        faults = [fault for _, fault in rows]
        end_ns = max(fault.end_ns for fault in faults)
        during = [(time_ns, node) for time_ns, node in elections if faults[0].begin_ns <= time_ns <= end_ns]
        episodes.append(Episode(parts_of(plan.faults[first]), model.leaders[first], faults, during))
    return episodes


@pytest.fixture(scope="module")
def episodes():
    return episodes_of(Appending(careless=True))


@pytest.fixture(scope="module")
def careful_episodes():
    return episodes_of(Appending(careless=False))


def first(episodes, part):
    return next(episode for episode in episodes if part in episode.parts)


def test_voter_loses_power_and_is_left_with_the_node_that_has_missed_the_election(episodes):
    episode = first(episodes, "forgotten vote")
    (old,), (voter,), (cut,) = episode.of_kind("kill"), episode.of_kind("power"), episode.of_kind("partition")
    (elected_ns, winner), (_, next_winner) = episode.elections
    assert old.nodes == {episode.leader} == {next_winner}
    assert cut.nodes == {winner}
    assert voter.nodes.isdisjoint(old.nodes | cut.nodes)
    assert old.end_ns == voter.begin_ns == cut.begin_ns == elected_ns
    assert voter.end_ns < cut.end_ns


def test_follower_that_answers_before_it_syncs_becomes_the_only_witness_of_those_writes(episodes):
    episode = first(episodes, "send sweep")
    lagging, *_ = (fault for fault in episode.faults if fault.kind in ("partition", "kill", "power"))
    crash = episode.of_kind("power")[-1]
    cut = episode.of_kind("partition")[-1]
    assert cut.nodes == {episode.leader}
    assert len(cut.nodes | crash.nodes | lagging.nodes) == 3
    assert lagging.begin_ns < crash.begin_ns == cut.begin_ns == lagging.end_ns


@pytest.mark.slow
def test_lone_node_that_answers_before_it_syncs_loses_power():
    model = Appending(careless=True)
    model.nodes = 1
    episode = first(episodes_of(model, seconds=15), "send sweep")
    assert episode.of_kind("power")


def test_follower_that_syncs_first_gets_no_send_sweep(careful_episodes):
    assert not any("send sweep" in episode.parts for episode in careful_episodes)


def test_leader_with_a_lost_tail_is_the_only_witness_of_the_writes_that_replace_it(episodes):
    episode = first(episodes, "lost tail")
    (slow,), (old, new) = episode.of_kind("slow_sync"), episode.of_kind("partition")
    voter, power = episode.of_kind("kill")[-1], episode.of_kind("power")[-1]
    assert old.nodes == slow.nodes == power.nodes == {episode.leader}
    assert new.nodes == {episode.elections[0][1]}
    assert voter.nodes.isdisjoint(old.nodes | new.nodes)
    assert old.end_ns == slow.begin_ns == voter.begin_ns < power.begin_ns
    assert power.begin_ns == slow.end_ns == voter.end_ns == new.begin_ns


def test_leader_is_lost_while_writes_from_every_node_are_under_way(episodes):
    episode = first(episodes, "writes in doubt")
    (delay,), (kill,), writes = episode.of_kind("delay"), episode.of_kind("kill"), episode.of_kind("surge")[0]
    assert delay.nodes == writes.nodes == {"n1", "n2", "n3"}
    assert kill.nodes == {episode.leader}
    assert writes.begin_ns < writes.end_ns == delay.end_ns == kill.begin_ns
