"""The time limit of a verification, and the nodes from which it demands service."""

from types import SimpleNamespace

import msgspec
import pytest

from nemesis.backend_interface import AgentView
from nemesis.plan import SECOND
from nemesis.recovery.removed_nodes import ASSUMED_REMOVED
from nemesis.recovery.verification import FAILED, PASSED, SKIPPED, Order, Verification
from tests.guilty_twins import guilty_twin


@pytest.mark.parametrize(
    ("kind", "fault_s", "pause_s", "given_s", "limit_s"),
    [
        ("partition", 13, 0, 0, 33),
        ("drop", 13, 10, 0, 23),
        ("partition", 13, 60, 0, 20),
        ("partition", 500, 0, 0, 140),
        ("partition", 13, 0, 5, 5),
        ("kill", 13, 0, 0, 20),
    ],
)
def test_tcp_backoff_is_not_charged_to_the_system(kind, fault_s, pause_s, given_s, limit_s):
    now_ns = fault_s * SECOND
    backend = SimpleNamespace(
        now_ns=lambda: now_ns,
        agents=lambda: [AgentView(0, "n1", "node", True)],
        send_to_clients=lambda _: None,
        client_report=lambda: {"verification": {"number": 1, "missing": [("write", 0)]}},
    )
    verification = Verification(
        SimpleNamespace(backend=backend, damaged=set(), client_links=False, returning=set()), 20 * SECOND
    )
    fault = SimpleNamespace(
        fault=SimpleNamespace(kind=kind), params={}, targets=[0], names=["n1"], begun_ns=0, evidence={}
    )
    verification.note_fault(fault)
    now_ns += pause_s * SECOND
    verification.start([0], given_s * SECOND)
    while (evidence := verification.poll()) is None:
        now_ns += SECOND
    assert (evidence["outcome"], evidence["took_ns"]) == (FAILED, limit_s * SECOND)


class Cluster:
    """Three nodes, whose clients report whatever the test sets."""

    def __init__(self, damaged=(), down=()):
        self.time_ns = 0
        self.down = down
        self.outcomes = {}
        self.progress = {"stage": "done"}
        self.order = Order(0, [], [], {}, None)
        nodes = SimpleNamespace(
            backend=self, damaged=set(damaged), client_links=False, returning=set(), names=lambda _: ["n"]
        )
        self.verification = Verification(nodes, SECOND)
        self.verification.removed.undoes = {"add": "remove"}

    def now_ns(self):
        self.time_ns += SECOND
        return self.time_ns

    def agents(self):
        return [AgentView(node, f"n{node + 1}", "node", node not in self.down) for node in range(3)]

    def send_to_clients(self, word):
        if word.startswith("verify "):
            self.order = msgspec.json.decode(word.removeprefix("verify "), type=Order)

    def client_report(self):
        return {"actions": self.outcomes, "verification": {"number": self.order.number} | self.progress}

    def fault(self, kind, evidence, **params):
        where = {"index": len(self.outcomes), "targets": [2], "names": ("n3",), "begun_ns": self.now_ns()}
        self.verification.note_fault(
            SimpleNamespace(fault=SimpleNamespace(kind=kind), params=params, evidence=evidence, **where)
        )

    def act(self, action, outcome):
        """The action on n3 is still running when its fault ends."""
        self.fault("action", {"outcomes": {"n3": "running"}}, name=action)
        self.outcomes[f"{len(self.outcomes)}/2"] = outcome

    def verify(self):
        self.verification.start(range(3))
        while (evidence := self.verification.poll()) is None:
            pass
        return evidence["outcome"]


@pytest.mark.parametrize(
    ("steps", "must_serve"),
    [
        ("remove:done", False),
        ("remove:done add:done", True),
        ("remove:done add:running", False),
        ("remove:done add:TimeoutError", False),
        ("remove:running add:done", False),
        ("remove:TimeoutError add:done", False),
        ("remove:TimeoutError verify add:done", True),
        ("remove:done add:done remove:running", False),
        ("compact:done", True),
    ],
)
def test_removed_node_must_serve_once_its_removal_is_certainly_undone(steps, must_serve):
    cluster = Cluster()
    for step in (*steps.split(), "verify"):
        if step == "verify":
            assert cluster.verify() == PASSED
        else:
            cluster.act(*step.split(":"))
    assert (2 in cluster.order.nodes) == must_serve


@pytest.mark.parametrize(
    ("declared", "action", "must_serve", "is_assumed"),
    [
        pytest.param(None, "evict_cache", True, False, id="a name excuses nothing"),
        pytest.param(None, "remove", False, True, id="an undo postpones the verification"),
        pytest.param((), "remove", True, False, id="declared harmless"),
        pytest.param(("kick",), "kick", False, False, id="declared removal"),
    ],
)
@guilty_twin("outage/removed-node")
def test_only_a_declaration_settles_that_an_action_removes_its_node(declared, action, must_serve, is_assumed):
    cluster = Cluster()
    cluster.verification.removed.declared = declared
    cluster.act(action, "done")
    cluster.verification.start(range(3))
    assert (ASSUMED_REMOVED in cluster.verification.poll()) == is_assumed
    assert (2 in cluster.order.nodes) == must_serve


@pytest.mark.parametrize(
    ("damaged", "down", "outcome"), [([2], [2], FAILED), ([1, 2], [2], SKIPPED), ([], [2], SKIPPED), ([], [], FAILED)]
)
@guilty_twin("outage/unverified")
def test_damaged_minority_does_not_explain_an_outage(damaged, down, outcome):
    cluster = Cluster(damaged, down)
    cluster.progress = {"missing": [("write", -1)]}
    assert cluster.verify() == outcome


@pytest.mark.parametrize(("failed_calls", "hit"), [(1, {"disk_full": [2]}), (0, {})])
def test_only_a_fault_that_took_effect_lets_a_node_stay_read_only(failed_calls, hit):
    cluster = Cluster()
    cluster.fault("disk_full", {"met": {"n3": failed_calls}})
    cluster.verify()
    assert cluster.order.hit == hit


@pytest.mark.parametrize(
    ("start", "later", "damaged"),
    [({"replaced": True}, "kill", []), ({"not_replaced": "no"}, "kill", [2]), ({"replaced": True}, "corrupt", [2])],
)
def test_replaced_node_must_serve_until_it_is_damaged_again(start, later, damaged):
    cluster = Cluster(damaged=[2])
    cluster.fault("wipe", {"n3": start})
    cluster.fault(later, {"n3": {}})
    cluster.verification.start(range(3))
    assert cluster.order.damaged == damaged


@pytest.mark.parametrize(("restarts", "has_backoff"), [(False, True), (True, False)])
def test_tcp_backoff_ends_with_the_connections(restarts, has_backoff):
    cluster = Cluster()
    cluster.time_ns = 60 * SECOND
    partition = SimpleNamespace(kind="partition")
    cluster.verification.note_fault(
        SimpleNamespace(fault=partition, targets=[2], names=["n3"], begun_ns=0, evidence={})
    )
    if restarts:
        cluster.verification.note_full_restart()
    cluster.verification.start(range(3))
    assert ("backoff_ns" in cluster.verification.poll()) == has_backoff
