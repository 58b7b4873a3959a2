"""Requests that must be refused."""

import pytest

from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.clients.malformed import REQUESTS
from nemesis.plan import SECOND, Plan, PlanError, Workload, validate
from paxos_impl.messages import Command
from paxos_impl.mutants.registry import find, plant
from paxos_impl.state.kv import problem_with


def test_every_malformed_request_is_invalid():
    assert all(problem_with(Command(1, 1, 1, *request)) for request in REQUESTS)


@pytest.mark.slow
@pytest.mark.parametrize(("bug", "rules"), [("", []), ("D09", ["proposal/malformed"])])
def test_malformed_requests_never_take_a_slot(bug, rules):
    plan = Plan(duration_ns=SECOND, workload=Workload(malformed=1.0))
    run = simulate(plan, parts=plant(find(bug) if bug else []), stop_at_first=True)
    assert [one.rule for one in run.violations[:1]] == rules


@pytest.mark.parametrize("share", [-0.1, 1.5])
def test_share_of_malformed_requests_must_be_between_zero_and_one(share):
    with pytest.raises(PlanError, match=r"workload\.malformed: must be between 0 and 1"):
        validate(Plan(workload=Workload(malformed=share)))
