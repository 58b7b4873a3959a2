"""A campaign tests the rare ways in which a node's state changes. The model is that of ``test_loops.py``."""

from collections import defaultdict
from typing import NamedTuple

import pytest

from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.ladders import STATE_TRANSFER
from nemesis.plan import SECOND
from nemesis.search_memory.dice import Dice
from nemesis.search_memory.memory import Memory
from tests.harness.programs.servers.storm.test_loops import Compacting
from tests.harness.programs.servers.storm.test_storm import favouring, parts_of, storm

KINDS = ("kill", "partition", "surge", "action", "delay", "withhold", "interleave", "io_error")


class Injected(NamedTuple):
    kind: str
    name: str
    nodes: set[str]
    begin_ns: int
    end_ns: int
    leader: str

    def overlaps(self, other):
        return self.begin_ns <= other.end_ns and other.begin_ns <= self.end_ns


class Watched(Compacting):
    """It knows who led when each fault began, and keeps its three members."""

    def __init__(self):
        super().__init__(works=True)
        self.leaders = {}

    def send_to_clients(self, word):
        super().send_to_clients(word)
        if word.startswith("act") and "remove" in word:
            self.actions[word.split()[1]] = "refused"

    def record(self, edge, index, *row):
        self.leaders.setdefault(index, f"n{self.leads + 1}")
        super().record(edge, index, *row)


@pytest.fixture(scope="module")
@favouring(
    "lost tail",
    "state transfer",
    "action compact",
)
def episodes():
    """The faults of each episode of a short run, in order, with the episode's last part."""
    model = Watched()
    plan = storm(model, 1, offered=KINDS, seconds=15)
    ends_ns = {index: time_ns for time_ns, edge, index, *_ in model.rows if edge == "end"}
    by_episode = defaultdict(list)
    for time_ns, edge, index, kind, nodes, _ in model.rows:
        if edge == "begin":
            fault = plan.faults[index]
            injected = Injected(
                kind, fault.name, set(nodes), time_ns, ends_ns.get(index, time_ns), model.leaders[index]
            )
            by_episode[fault.scenario, parts_of(fault)[-1]].append(injected)
    return [(part, faults) for (_, part), faults in by_episode.items()]


def first(episodes, part):
    """Fault kind -> those faults in the first episode with this part."""
    by_kind = defaultdict(list)
    for fault in next(faults for name, faults in episodes if name == part):
        by_kind[fault.kind].append(fault)
    return by_kind


def test_cluster_comes_to_depend_on_a_leader_that_took_writes_while_it_was_cut_off(episodes):
    faults = first(episodes, "lost tail")
    cut = faults["partition"][0]
    assert cut.nodes == {cut.leader}
    assert any(surge.nodes == cut.nodes and surge.overlaps(cut) for surge in faults["surge"])
    later = [fault for fault in faults["kill"] + faults["partition"] if fault.name == "follow-up"]
    (restart,) = [fault for fault in later if fault.nodes == cut.nodes]
    lagging, helper = sorted((fault for fault in later if fault is not restart), key=lambda fault: fault.begin_ns)
    assert cut.end_ns < lagging.begin_ns < restart.begin_ns == helper.begin_ns
    assert len(cut.nodes | lagging.nodes | helper.nodes) == 3


def test_length_that_has_worked_only_once_gets_a_margin_if_the_transfer_must_happen():
    knowledge = Knowledge(Memory())
    dice = Dice(lambda: 0.5, SECOND)
    rung_ns, higher_ns = STATE_TRANSFER.rungs_ns[4:6]
    lengths_ns = []
    for _ in range(2):
        STATE_TRANSFER.note(knowledge, rung_ns, worked=True)
        lengths_ns.append(STATE_TRANSFER.attempt(knowledge, dice, SECOND, must_work=True).length_ns)
    assert lengths_ns == [higher_ns, rung_ns]
