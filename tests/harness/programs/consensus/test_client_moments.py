"""A node that has missed decisions gets reads when it hears from its peers again."""

from types import SimpleNamespace

import pytest

from harness.programs.consensus.running.client_moments import REPLIES_WHILE_BEHIND, ClientMoments
from nemesis.triggers.printed_steps import DECIDED, LEARNED, REPLIED, Party, PrintedStep


class Cluster:
    def __init__(self):
        self.sent = []
        backend = SimpleNamespace(send_to_clients=self.sent.append)
        self.moments = ClientMoments(
            SimpleNamespace(phase="torture", names=["n1", "n2"], backend=backend), may_skip=False
        )

    def fault(self, kind, edge):
        self.moments.follow_fault(SimpleNamespace(kind=kind, edge=edge, targets=("n2",)))

    def absence(self, kind, decisions):
        self.fault(kind, "begin")
        for instance in range(decisions):
            self.moments.follow_step(PrintedStep(LEARNED, Party(0), instance=str(instance)), [DECIDED], None)
        self.fault(kind, "end")

    def reads_at_replies(self, node):
        self.sent.clear()
        for _ in range(2 * REPLIES_WHILE_BEHIND):
            self.moments.follow_step(PrintedStep(REPLIED, Party(node)), [], None)
        return self.sent


@pytest.mark.parametrize("kind", ["kill", "power", "pause", "partition"])
def test_first_replies_after_an_absence_get_reads(kind):
    cluster = Cluster()
    cluster.absence(kind, decisions=5)
    assert REPLIED in cluster.moments.urgent_steps()
    assert cluster.reads_at_replies(0) == []
    assert cluster.reads_at_replies(1) == ["aim behind 1"] * REPLIES_WHILE_BEHIND
    assert REPLIED not in cluster.moments.urgent_steps()


def test_node_that_has_missed_nothing_gets_none():
    cluster = Cluster()
    cluster.absence("kill", decisions=0)
    assert cluster.reads_at_replies(1) == []


def test_node_that_leaves_again_is_still_behind_when_it_returns():
    cluster = Cluster()
    cluster.absence("kill", decisions=5)
    cluster.fault("kill", "begin")
    assert REPLIED not in cluster.moments.urgent_steps()
    cluster.fault("kill", "end")
    assert len(cluster.reads_at_replies(1)) == REPLIES_WHILE_BEHIND
