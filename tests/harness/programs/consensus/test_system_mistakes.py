"""A mistake in a ``Consensus`` class is refused with a message that names it."""

import pytest

from harness import UserError
from harness.programs.consensus.fault_model import planned_fault_model
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import SystemUsed, decode_plan, encode_plan, members

SYSTEM = """
from harness import Consensus
class Mine(Consensus):
    roles = {"acceptor": 3, "proposer": 2}
    learned = r"decided (?P<value>.*)"
    def command(self, node, cluster): return ["true"]
    """


def plan_with(line, seed=5, **options):
    return plan_for(PlanOptions(SystemUsed("mine.py", text=SYSTEM + line), seed=seed, virtual=True, **options))


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("learned = ''", "what a learner prints"),
        ("learned = '(?P<key>.) (?P<value>.)'", "unknown group 'key'"),
        ("learned = '(.*)'", "(?P<value>"),
        ("learned = '('", "not a regular expression"),
        ("settings = {'bug': 'none'}", "such as ('none', 'other')"),
        ("settings = {'bug': ()}", "must list its values"),
        ("roles = {}", "nodes = 1"),
        ("restart = True", "did you mean restarts"),
        ("restarts = 'acceptor'", "('acceptor',)"),
        ("restarts = ('acceptors',)", "'acceptor'"),
        ("roles = {}; nodes = 3; restarts = ('n1',)", "restarts = True"),
        ("max_down = '1'", "a number of nodes"),
        ("max_down = {'acceptors': 1}", "'acceptor'"),
        ("lossy_links = 'no'", "True or False"),
        ("waived = ('agreement',)", "catch-up, progress"),
        ("promised = '(?P<ballot>.)'", "needs the votes"),
        ("accepted = '(?P<ballot>.) (?P<value>.)'", "single_decree"),
        ("def submit(self, value): ...", "submit(self, value, node, cluster)"),
        ("def submit(self, value, node, cluster): ...", "client_roles"),
        ("def leader(self, cluster): ...", "no effect"),
    ],
)
def test_mistake_is_refused(line, advice):
    with pytest.raises(UserError) as raised:
        plan_with(line)
    assert advice in str(raised.value)


def test_stored_plan_names_its_nodes_by_role():
    plan = decode_plan(encode_plan(plan_with("", nodes=4)))
    assert [name for name, _ in members(plan.cluster)] == ["acceptor1", "acceptor2", "proposer1", "proposer2"]


@pytest.mark.parametrize(
    ("line", "limits"),
    [
        ("restarts = True", {}),
        ("quorum_sizes = {'acceptor': 2}", {"acceptor": 1}),
        ("quorum_sizes = {'acceptor': 2}; max_down = {'acceptor': 3}", {"acceptor": 3}),
        ("max_down = 1", {"acceptor": 1, "proposer": 1}),
    ],
)
def test_declared_quorum_limits_restarts_unless_max_down_is_set(line, limits):
    assert planned_fault_model(plan_with(line)).max_down == limits


def test_reliable_links_lose_and_repeat_nothing():
    def lossy_faults(line):
        faults = (fault for seed in range(15) for fault in plan_with(line, seed=seed).faults)
        not_held = (fault for fault in faults if fault.params.get("in_flight") != "held")
        return {fault.kind for fault in not_held} & {"drop", "partition", "duplicate"}

    assert lossy_faults("") == {"drop", "partition", "duplicate"}
    assert not lossy_faults("lossy_links = False")
