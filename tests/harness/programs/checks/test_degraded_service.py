"""A system that stays slow after a fault gets a warning, and one that recovers or is merely noisy gets none."""

import json
import subprocess
import sys
from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace

from harness.backends.probe.abilities import why_no_virtual_time
from harness.programs.checks.degraded_service import RULE, judge
from tests.guilty_twins import guilty_twin
from tests.harness.programs.checks.recordings import Run, ns

RATE = 40
PLAN = {
    "cluster": {"nodes": 1},
    "duration": "14s",
    "workload": {"rate": 20, "clients": 10},
    "faults": [{"kind": "pause", "target": "all", "at": "2s", "duration": "500ms"}],
}


def recorded(directory, latency_s, kind="pause", fault=(3, 4)):
    """``latency_s(time)`` is None for an operation that fails."""
    run = Run(directory)
    run.fault(kind, *fault, "n1")
    for number in range(20 * RATE):
        at = number / RATE
        latency = latency_s(at)
        run.op(at, "n1", "read", outcome="ok" if latency else "fail")
        run.history[-1] = replace(run.history[-1], time_ns=ns(at + (latency or 0.01)))
    return run


def judged(run):
    conclusion, warnings = judge(run.case(), ns(20))
    if warnings:
        return conclusion.split()[0]
    return "not judged" if "not judged" in conclusion else "fine"


def slow_from(begin, end=20):
    return lambda at: 0.5 if begin <= at < end else 0.01


@pytest.mark.parametrize(
    ("latency_s", "expected"),
    [
        (slow_from(3), "latency"),
        (lambda at: None if at > 3 and at % 0.5 < 0.2 else 0.01, "throughput"),
        (slow_from(3, 15), "fine"),
        (slow_from(17), "fine"),
        (slow_from(0), "fine"),
        (lambda at: 0.01 + at / 1000, "fine"),
        (lambda at: None, "not judged"),
    ],
    ids=["slow", "failing", "late return", "late hiccup", "always slow", "growing state", "never worked"],
)
@guilty_twin("outage/stays-degraded")
def test_only_lasting_degradation_is_a_warning(tmp_path, latency_s, expected):
    assert judged(recorded(tmp_path, latency_s)) == expected


@pytest.mark.parametrize("seed", range(5))
def test_noise_is_no_warning(tmp_path, seed):
    random = Random(seed)
    run = recorded(tmp_path, lambda at: random.lognormvariate(-4, 1.5) if random.random() < 0.7 else None)
    assert judged(run) == "fine"


@pytest.mark.parametrize(
    ("kind", "fault"), [("pause", (0.5, 1)), ("pause", (3, 7)), ("pause", (3, 20)), ("wipe", (3, 4))]
)
def test_comparison_needs_equal_conditions_before_and_after(tmp_path, kind, fault):
    assert judged(recorded(tmp_path, slow_from(3), kind, fault)) == "not judged"


def test_lasting_limit_belongs_to_both_sides(tmp_path):
    run = recorded(tmp_path, slow_from(3))
    run.fault("throttle", 0.5, 20, "n1")
    assert judged(run) == "latency"


def test_operations_that_never_started_count(tmp_path):
    run = recorded(tmp_path, lambda at: 0.01)
    run.note(20, "unstarted", bursts=[(ns(4), ns(20), 16 * RATE)])
    assert judged(run) == "throughput"


def test_stalled_host_is_not_charged_to_the_system(tmp_path):
    run = recorded(tmp_path, slow_from(3))
    run.note(20, "host_stalls", stalls=[(ns(second), ns(second + 0.5), "") for second in range(3, 20)])
    assert judged(run) == "not judged"


@pytest.mark.nightly
@pytest.mark.parametrize("tries", [4, pytest.param(1, marks=pytest.mark.nightly)])
def test_retry_storm_of_a_real_server_is_reported(tmp_path, tries):
    if why := why_no_virtual_time():
        pytest.skip(why)
    plan = tmp_path / "plan.json"
    system = {"name": str(Path(__file__).with_name("retrying_store.py")), "arguments": ["--tries", str(tries)]}
    plan.write_text(json.dumps(PLAN | {"system": system}))
    command = [
        sys.executable,
        "-m",
        "harness",
        "run",
        "--plan",
        plan,
        "--backend",
        "virtual",
        "--store",
        tmp_path,
        "--json",
    ]
    printed = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    has_storm = tries > 1
    assert (RULE in [excuse["rule"] for excuse in printed["excused"]]) == has_storm
    assert (RULE in Path(printed["report"]).read_text()) == has_storm
