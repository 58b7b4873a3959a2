"""The nightly check of growth sees every process, and fails for a quadratic cost but not for a linear one."""

import subprocess
import sys

import pytest
from click.testing import CliRunner

from benchmarks.children import ROOT
from benchmarks.growth import __main__ as growth
from benchmarks.growth.costs import Cost
from benchmarks.growth.interfaces import interfaces_of
from benchmarks.growth.rows import ROWS

ROW = next(row for row in ROWS if row.name == "run-instances")
MEASURE = """
import os, sys
from pathlib import Path
from benchmarks.growth.costs import measure
cost, exit_code = measure([sys.executable, "-S", "-c", sys.argv[1]], Path(sys.argv[2]), os.environ, float(sys.argv[3]))
print(*cost, exit_code)
"""
UNWAITED_CHILD = """
import os, signal, time
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
if os.fork():
    os._exit(3)
kept = b"x" * 50_000_000
while time.process_time() < 0.4:
    pass
time.sleep(1)
"""


def exit_code_with(monkeypatch, cost_of):
    """``cost_of`` gets the work, in units of the usual one."""
    monkeypatch.setattr(
        growth.Bench, "_cost", lambda _, row, interface, size, *limit: cost_of((size - row.least) / row.usual)
    )
    return CliRunner().invoke(growth.main, [ROW.name]).exit_code


@pytest.mark.parametrize(
    ("cost_of", "exit_code"),
    [
        pytest.param(lambda work: Cost(3 + work, 150 + 20 * work), 0, id="linear"),
        pytest.param(lambda work: Cost(3 + work + work**2 / 20, 150), 1, id="a small quadratic term in time"),
        pytest.param(lambda work: Cost(30 + work**2, 150), 1, id="quadratic behind a long start-up"),
        pytest.param(lambda work: Cost(3 + work, 150 + 5 * work**2), 1, id="quadratic memory"),
        pytest.param(lambda work: Cost(3, max(150, 130 + 20 * work)), 0, id="memory that start-up has freed"),
    ],
)
def test_only_growth_beyond_the_limit_fails(monkeypatch, cost_of, exit_code):
    assert exit_code_with(monkeypatch, cost_of) == exit_code


def test_one_noisy_measurement_does_not_fail(monkeypatch):
    noise_s = iter([0.9])
    assert exit_code_with(monkeypatch, lambda work: Cost(3 + work + next(noise_s, 0), 150)) == 0


def test_every_feature_is_measured_through_each_of_its_interfaces():
    measured = {(row.feature, interface) for row in ROWS for interface in row.nightly}
    assert measured == {(row.feature, interface) for row in ROWS for interface in interfaces_of(row.feature)}


def measured(script, folder, limit_s):
    """In a process of its own, because measuring adopts orphans and waits for all children."""
    command = [sys.executable, "-c", MEASURE, script, folder, str(limit_s)]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout.split()


@pytest.mark.slow
def test_process_that_nobody_waits_for_is_counted(tmp_path):
    processor_s, memory_mb, exit_code = measured(UNWAITED_CHILD, tmp_path, 100)
    assert float(processor_s) > 0.3  # the child counts its own processor time, so the machine's speed does not matter
    assert float(memory_mb) > 50
    assert exit_code == "3"


@pytest.mark.slow
def test_hopeless_command_is_killed(tmp_path):
    *_, exit_code = measured("while True: pass", tmp_path, 0.1)
    assert exit_code == "None"
