"""A young campaign's runs are short, and leave slow work until after the first pass."""

import pytest

from harness.programs.servers.storm.fitting import fitted
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.scheduler import StormScheduler
from nemesis.plan import SECOND, Storm
from nemesis.search_memory import tuning
from nemesis.search_memory.memory import QUIET, STEADY, SURGE, Memory
from nemesis.search_memory.table.cells import START
from tests.harness.programs.servers.storm.test_storm import OFFERED, Model, plan_of
from tests.harness.programs.servers.storm.test_table import Program


def learned_by(model, memory, spent_calls=0):
    usual = plan_of(model.nodes, seconds=1, seed=1, storm=Storm(scenarios=12))
    plan = fitted(usual, memory, starts_short=True, spent_calls=spent_calls)
    offer = Offer(OFFERED, actions=("flush",), names_leader=True, failover_ns=SECOND)
    learned = []
    model.run(StormScheduler(plan, model, model.record, offer, known=memory, on_end=learned.append))
    return learned[0]


def test_first_run_of_one_node_only_surveys_its_quick_routes():
    class Quick(Program):
        def node_calls(self):
            return 0

    first = learned_by(Quick(), Memory())
    played = {route for route, surveys in first.table.surveys.items() if surveys}
    assert {STEADY, START, "action flush"} <= played
    assert {SURGE, QUIET} <= first.table.surveys.keys() - played
    assert not first.table.trials


class Costly(Model):
    """Each verification costs half of a short run."""

    def __init__(self, start_calls=0):
        super().__init__(nodes=1)
        self.start_calls = start_calls

    def calls_so_far(self):
        return self.start_calls + self.verification * tuning.SHORT_RUN_CALLS // 2


def episodes_after(spent_calls, start_calls=0):
    return learned_by(Costly(start_calls), Memory(episodes=20), spent_calls).episodes


@pytest.mark.slow
def test_runs_grow_with_the_work_of_the_campaign():
    young = tuning.YOUNG_CAMPAIGN_CALLS
    assert episodes_after(0) <= 2 < episodes_after(young - 1) < 12 <= episodes_after(young)


def test_run_outweighs_a_slow_start():
    assert episodes_after(0, start_calls=2 * tuning.SHORT_RUN_CALLS) > episodes_after(0)
