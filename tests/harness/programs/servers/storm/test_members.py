"""Changes of the members must not keep the search from checking nodes, or from playing its tests in full."""

import pytest
from msgspec.structs import replace

from harness.programs.servers.storm.catalogue import STIMULI
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.operator_actions import Operator
from harness.programs.servers.storm.scenario import COMPLETE, scenario
from harness.programs.servers.storm.scheduler import StormScheduler
from harness.programs.servers.storm.script import ISOLATE
from nemesis.draws import stream
from nemesis.plan import SECOND, Storm
from nemesis.search_memory.tuning import MOST_REPAIRS
from nemesis.targets.aliases import LEADER
from tests.harness.programs.servers.storm.test_storm import Model, favouring, parts_of, plan_of

KINDS = ("action", "partition")
OFFER = Offer(KINDS, actions=("remove", "add"), names_leader=True, failover_ns=SECOND, undoes={"add": "remove"})


class Strict(Model):
    """It changes its members only with a healthy leader, and refuses to add a node that it has."""

    def send_to_clients(self, word):
        super().send_to_clients(word)
        if not word.startswith("act"):
            return
        _, key, action, node = word.split()
        is_member = int(node) in self.members
        if self._works() and is_member == (action == "remove"):
            self.members ^= {int(node)}
        else:
            self.actions[key] = "refused"


@scenario("lost removal", traits=COMPLETE)
def lost_removal(script):
    script.depose(LEADER, SECOND, "partition", shape=ISOLATE)
    script.act("remove", script.cluster.follower, at_ns=1000)
    return script.opening(subject=LEADER)


@pytest.mark.slow
@favouring("lost removal", "split")
def test_node_is_verified_again_after_a_failed_removal_although_it_cannot_be_added(monkeypatch):
    monkeypatch.setitem(STIMULI, lost_removal.name, lost_removal)
    model = Strict()
    scheduler = StormScheduler(plan_of(seconds=30, seed=1, storm=Storm()), model, model.record, OFFER)
    scheduler.verification.removed.undoes = OFFER.undoes
    plan = model.run(scheduler)
    verifications = [(parts_of(plan.faults[row[2]]), row[5]) for row in model.rows if "outcome" in row[5]]
    lost = [parts for parts, _ in verifications].index(["lost removal"])
    excused = []
    for parts, evidence in verifications[lost:]:
        if parts not in (["lost removal"], ["promotion"], ["action add"], ["action remove"]):
            break
        excused.append("removed" in evidence)
    assert excused[0]
    assert not excused[-1]


def test_repairs_end_if_no_action_succeeds():
    operator = Operator(OFFER, ["n1", "n2", "n3"], Knowledge(), stream("test"))
    operator.note("remove", {"n2": "timed out"})
    for _ in range(MOST_REPAIRS):
        action, node = operator.next_repair({"n2": "remove"})
        operator.note(action, {node: "timed out"})
    assert operator.next_repair({"n2": "remove"}) is None


def test_node_that_was_really_removed_needs_no_repair():
    operator = Operator(OFFER, ["n1", "n2", "n3"], Knowledge(), stream("test"))
    operator.note("remove", {"n2": "done"})
    assert operator.next_repair({"n2": "remove"}) is None


@pytest.mark.slow
def test_no_disk_is_wiped_while_a_removal_leaves_none_to_spare():
    members_at_wipes = []

    class Counting(Strict):
        def disk_fault(self, *details):
            members_at_wipes.append(len(self.members))
            return {}

    model = Counting()
    kinds = ("wipe", "action")
    plan = plan_of(seconds=30, seed=1, storm=Storm(kinds))
    model.run(StormScheduler(plan, model, model.record, replace(OFFER, kinds=kinds)))
    assert set(members_at_wipes) == {3}
    assert any(kind == "kill" for kind, _ in model.begun())
