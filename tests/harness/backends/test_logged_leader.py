"""Who counts as the leader, by the logged elections and the votes."""

import pytest

from harness import Consensus
from harness.backends.logged_leader import LoggedLeader
from nemesis.faults import Fault
from nemesis.plan import Cluster, Plan
from nemesis.triggers.printed_steps import ACCEPTED, Party, PrintedStep


class Voting(Consensus):
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"
    log_events = {"elected": "leads"}  # noqa: RUF012


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        pytest.param("elected:1 elected:0", 0, id="no votes"),
        pytest.param("elected:1 elected:0 vote:1 vote:1", 1, id="beaten candidate logs last"),
        pytest.param("vote:1 vote:2 vote:1", 1, id="own vote follows another message"),
        pytest.param("elected:1 vote:1 vote:2", 1, id="tie"),
        pytest.param("elected:1 vote:1 vote:1 elected:2", 2, id="successor has no votes yet"),
        pytest.param("elected:0 vote:1 restart:1", None, id="restarted"),
    ],
)
def test_later_votes_outrank_a_logged_election(events, expected):
    incarnations = [1, 1, 1]
    plan = Plan(cluster=Cluster(nodes=3), faults=(Fault("pause", "leader", at_ns=0),))
    leader = LoggedLeader(plan, Voting(), incarnations.__getitem__)
    for event in events.split():
        kind, node = event[:-2], int(event[-1])
        if kind == "vote":
            leader.observe_step(PrintedStep(ACCEPTED, Party(0), senders=(Party(node),)))
        elif kind == "restart":
            incarnations[node] += 1
        else:
            leader.observe(node, incarnations[node], kind)
    assert leader.current() == expected
