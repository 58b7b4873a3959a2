"""However slow and busy a program is, the trial starts no probe run that it cannot afford."""

from types import SimpleNamespace

import pytest

from harness.runs.consensus.pace import MAX_CALLS, SCENARIO, Observed, measure_pace
from nemesis.plan import SECOND, Plan
from tests.nemesis.test_noise import THREE_REPLICAS

START_CALLS = 3000


def first_probe(latency_ns, calls_per_s):
    class Modelled(Observed):
        decided_ns = (latency_ns,)
        record = SimpleNamespace(
            declared=SimpleNamespace(has_load=True, single_decree=False),
            requests=[SimpleNamespace(time_ns=0, learned_ns=latency_ns)],
            values=SimpleNamespace(first={}),
        )

    probes = []

    def run(plan):
        if plan.strategy == SCENARIO:
            probes.append(plan)
            return None
        case = SimpleNamespace(plan=plan, started_ns=0, ended_ns=plan.duration_ns)
        return Modelled(case, START_CALLS + calls_per_s * plan.duration_ns // SECOND)

    measure_pace(run(Plan(duration_ns=SECOND + latency_ns)), THREE_REPLICAS, 100, run)
    return probes[0] if probes else None


@pytest.mark.parametrize("calls_per_s", [30, 300, 3000])
@pytest.mark.parametrize("latency_s", [0.3, 2, 15, 60])
def test_first_probe_is_affordable(latency_s, calls_per_s):
    probe = first_probe(int(latency_s * SECOND), calls_per_s)
    assert probe is None or probe.duration_ns / SECOND * calls_per_s <= MAX_CALLS


def test_cost_of_the_start_does_not_rule_out_the_probe():
    assert [fault.kind for fault in first_probe(SECOND // 2, 30).faults] == ["pause", "pause", "pause", "drop"]
