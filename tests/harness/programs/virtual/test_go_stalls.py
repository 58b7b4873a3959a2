"""A stall at a line of a Go program lets other goroutines run only if the program has several processors."""

import json
import shutil
import subprocess

import pytest

from harness.runs.execute import execute
from harness.runs.plan_file import complete_plan
from harness.runs.system_plan import PlanOptions

pytestmark = [
    pytest.mark.slow,
    pytest.mark.usefixtures("virtual_time"),
    pytest.mark.skipif(not shutil.which("go"), reason="needs go"),
]
RACE = """package main

import "time"

var counter int

//go:noinline
func store(value int) {
	if value != counter+1 {
		panic("lost update")
	}
	counter = value
}

func count(period time.Duration) {
	for {
		time.Sleep(period)
		store(counter + 1)
	}
}

func main() {
	go count(17 * time.Millisecond)
	count(29 * time.Millisecond)
}
"""
SYSTEM = """
from harness import System

class Client(dict):
    read = dict.get
    write = dict.__setitem__

VALUES = Client()

class Race(System):
    nodes = 1
    recovery_s = 1
    def command(self, node, cluster):
        return [{program!r}]
    def connect(self, node, cluster):
        return VALUES
"""


@pytest.fixture(scope="module")
def system(tmp_path_factory):
    folder = tmp_path_factory.mktemp("race")
    (folder / "race.go").write_text(RACE)
    subprocess.run(["go", "build", "-o", "race", "race.go"], cwd=folder, check=True, timeout=300)
    (folder / "system.py").write_text(SYSTEM.format(program=str(folder / "race")))
    return str(folder / "system.py")


def run(system, directory, code, **fields):
    line = next(number for number, text in enumerate(RACE.splitlines(), 1) if code in text)
    stall = {"kind": "stall", "target": "it", "trigger": f"3rd line:race.go:{line}", "duration": "200ms"}
    written = {"duration": "0.5s", "final_power_cut": False, "workload": {"rate": 20}, "faults": [stall]} | fields
    plan = complete_plan(json.dumps(written).encode(), "plan", PlanOptions(system))
    return execute(plan, directory, backend="virtual", report=False).results


def test_a_written_stall_shows_a_race(system, tmp_path):
    results = run(system, tmp_path, "if value != counter+1")
    assert "lost update" in results.sentence


def test_a_stall_with_one_processor_is_inconclusive(system, tmp_path):
    results = run(system, tmp_path, "time.Sleep(period)", virtual={"processors": 1})
    assert results.verdict == "INCONCLUSIVE", results.sentence
    assert "virtual.processors" in results.sentence
