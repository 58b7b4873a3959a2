"""What the gate's arms assume about the code, and what their checks accept."""

import json
import subprocess
import sys

import pytest

from harness.paxos.gate import arms
from harness.paxos.meters import orders, plans
from harness.paxos.meters.journal import first_contradiction
from harness.paxos.meters.requests import CheckOrders
from harness.record.own_commit import PACKAGE_ROOT
from paxos_impl import NotExecuted, OutcomeUnknown

LIST_IMPORTS = """
import importlib, sys
importlib.import_module(sys.argv[1])
print(*(module.__file__ for module in list(sys.modules.values()) if getattr(module, "__file__", None)), sep="\\n")
"""


@pytest.mark.slow
@pytest.mark.sampled
@pytest.mark.parametrize(
    ("arm", "module"),
    [
        (arms.SIMULATOR, "harness.paxos.backends.simulated.simulation"),
        (arms.PROCESSES, "harness.paxos.backends.processes.agent_process"),
        (arms.PROCESSES, "harness.paxos.clients.process"),
        (arms.CLUSTER, "paxos_impl.process.cluster"),
    ],
)
def test_arm_imports_no_file_that_it_is_said_not_to_use(arm, module):
    """Otherwise the gate would skip a stage that a change to that file affects."""
    command = [sys.executable, "-c", LIST_IMPORTS, module]
    files = subprocess.run(command, cwd=PACKAGE_ROOT, capture_output=True, text=True, check=True).stdout.splitlines()
    paths = [file.removeprefix(f"{PACKAGE_ROOT}/") for file in files if not file.endswith("__init__.py")]
    system = [path for path in paths if path.startswith("paxos_impl/")]
    assert system
    assert [path for path in system if not arm.can_run(path)] == []


@pytest.mark.parametrize(
    ("second", "entries", "words"),
    [
        (1, [0, 1], ""),
        (OutcomeUnknown(), [0, 1], ""),
        (OutcomeUnknown(), [0], ""),
        (NotExecuted(), [0], ""),
        (NotExecuted(), [0, 1], "raised NotExecuted"),
        (OutcomeUnknown(), [0, 1, 1], "twice"),
        (1, [0], "missing"),
        (1, [1, 0], "returned 0"),
        (1, [0, 1, 2], "nobody appended"),
    ],
)
def test_journal_must_agree_with_the_results(second, entries, words):
    contradiction = first_contradiction({0: 0, 1: second}, entries)
    assert bool(contradiction) == bool(words)
    assert words in contradiction


def test_revision_without_message_orders_makes_no_run(monkeypatch):
    assert orders.check(CheckOrders(0, 2)).runs == 2
    monkeypatch.setattr(orders, "STRATEGIES", {})
    assert orders.check(CheckOrders(0, 2)).runs == 0


def test_switch_that_a_revision_lacks_is_dropped(monkeypatch):
    monkeypatch.setattr(plans, "SWITCHES", ("of_a_later_release",))
    encoded = json.dumps({"timing": {"of_a_later_release": True, "heartbeat_ns": 7_000_000}}).encode()
    assert plans.plan_from(encoded, as_released=True).timing.heartbeat_ns == 7_000_000


@pytest.mark.parametrize(
    ("encoded", "as_released", "adaptive"),
    [(b"{}", True, True), (b"{}", False, False), (b'{"timing": {"adaptive": false}}', True, False)],
)
def test_only_measured_plans_get_the_switches_that_users_get(encoded, as_released, adaptive):
    assert plans.plan_from(encoded, as_released=as_released).timing.adaptive == adaptive
