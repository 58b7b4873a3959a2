"""A campaign asks for one hook, and only if the system lacks it and a measurement speaks for it."""

from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.advice import Gaps, advice, gaps_of
from harness.examples.own_paxos import my_paxos
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.ladders import PERIODIC_WORK
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.search_memory.memory import Memory

STRUCK = Memory(episodes=40, strikes={"file:sync log": {"power": 7}, "log:started": {"kill": 3}})
SYSTEM = """
from harness import System

class Store(System):
    def command(self, node, cluster):
        return ["true"]

    def connect(self, node, cluster):
        return object()
"""


def test_advice_moves_on_as_the_user_follows_it(tmp_path):
    file = tmp_path / "store.py"
    text = SYSTEM

    def advised():
        file.write_text(text)
        return advice(gaps_of(plan_for(PlanOptions(str(file), seed=1))), STRUCK)

    for hook, parameters in (("leader", "cluster"), ("digest", "node, cluster"), ("replace", "node, cluster")):
        assert f"`{hook}()`" in advised()
        text += f"\n    def {hook}(self, {parameters}):\n        return None\n"
    assert "`cluster_sizes" in advised()
    text += "\n    cluster_sizes = (3,)\n"
    assert not advised()


def test_own_paxos_is_asked_for_its_votes_until_it_declares_them(tmp_path):
    file = tmp_path / "paxos.py"
    learners = Path(my_paxos.__file__).read_text()
    votes = """
    promised = "promised (?P<ballot>.*)"
    accepted = "accepted (?P<instance>.*) (?P<ballot>.*) (?P<value>.*)"
"""
    advised = []
    for text in (learners, learners + votes):
        file.write_text(text)
        advised.append(advice(gaps_of(plan_for(PlanOptions(str(file), seed=1))), Memory()))
    assert "`accepted`" in advised[0]
    assert not advised[1]


def test_advice_needs_a_measurement():
    assert "7 faults" in advice(Gaps(digest=True), STRUCK)
    assert not advice(Gaps(digest=True), Memory(episodes=40))
    assert not advice(Gaps(leader=True), Memory(episodes=2))
    assert not advice(Gaps(threshold=True, snapshot_action=True), STRUCK)


def test_bundled_system_gets_no_advice():
    assert not any(gaps_of(plan_for(PlanOptions("redis", seed=1))))


def test_certain_gaps_come_before_the_guess_about_snapshots():
    knowledge = Knowledge(Memory())
    PERIODIC_WORK.note(knowledge, PERIODIC_WORK.rungs_ns[0], worked=False)
    memory = replace(STRUCK, episodes=9, effects=knowledge.learned.effects)
    guesses = Gaps(threshold=True, snapshot_action=True)
    assert "threshold" in advice(guesses, memory)
    for gap in ("digest", "replace", "delete", "cluster_sizes"):
        assert f"`{gap}" in advice(guesses._replace(**{gap: True}), memory)
