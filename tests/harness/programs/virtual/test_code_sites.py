"""Source lines in virtual time: triggers, stalls, the survey and coverage."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.api.listener import Listener
from harness.api.planning import given_plan
from harness.errors import UserError
from harness.programs.lines.coverage import from_bits, read_coverage
from harness.programs.lines.own_code import OwnCode
from harness.programs.virtual.code_sites import CodeSites, known_coverage
from harness.programs.virtual.messages import Program
from harness.runs.execute import execute

pytestmark = [pytest.mark.usefixtures("virtual_time"), pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc")]
SOURCE = Path(__file__).parent / "programs" / "counter.c"
SYSTEM = """
import socket
from harness import System

VALUES = {{}}  # the registers live in the clients' process; only the server's log is of interest

class Client:
    def read(self, key):
        return VALUES.get(key)
    def __init__(self, address):
        self.file = socket.create_connection((address, 7000)).makefile("rw", buffering=1)
    def write(self, key, value):
        self.file.write("increment\\n")
        self.file.flush()
        if not self.file.readline():
            raise ConnectionError
        VALUES[key] = value

class Counter(System):
    nodes = 1
    agreement = {{"increment": r"value (?P<key>\\d+) by (?P<value>\\d+)"}} if {checked} else {{}}
    def command(self, node, cluster):
        return ["sh", "-c", "mkdir -p data && exec {program}"]
    def connect(self, node, cluster) -> Client:
        return Client(node.address)
"""


def line(mark):
    return 1 + next(number for number, text in enumerate(SOURCE.read_text().splitlines()) if f"/* {mark} */" in text)


def gcc(*arguments):
    subprocess.run(["gcc", *map(str, arguments)], check=True, timeout=120)


@pytest.fixture(scope="module")
def counter(tmp_path_factory):
    program = tmp_path_factory.mktemp("counter") / "counter"
    gcc("-g", "-pthread", SOURCE, "-o", program)
    return program


@pytest.fixture
def run(counter, tmp_path):
    def run(*faults, checked=False):
        system, plan = tmp_path / "system.py", tmp_path / "plan.json"
        system.write_text(SYSTEM.format(program=counter, checked=checked))
        workload = {"rate": 100, "clients": 3}
        plan.write_text(
            json.dumps({"duration": "0.5s", "final_power_cut": False, "workload": workload, "faults": faults})
        )
        given = given_plan(str(system), {"plan": str(plan)}, Listener())
        return execute(given, tmp_path / "store", backend="virtual", report=False)

    return run


def stall(trigger, duration="200ms", **fields):
    return {"kind": "stall", "target": "it", "trigger": trigger, "duration": duration, **fields}


def broken(done):
    return {check.name for check in done.results.checks if check.violations}


def reached(coverage, which="reached"):
    (program,) = coverage.programs.values()
    return {program.outline().lines[index].number for index in from_bits(getattr(program, which))}


@pytest.mark.slow
def test_a_stall_exposes_a_race_and_its_evidence_names_the_line(run):
    site = f"line:counter.c:{line('STALE')}"
    result = run(stall(f"5th {site}"), checked=True)
    assert broken(result) == {"agreement"}
    (fault,) = result.results.faults
    assert fault.evidence["n1"]["at"] == site and fault.evidence["n1"]["thread"] > 0 and fault.operations_ok_inside > 0
    assert not broken(run(stall(f"5th line:counter.c:{line('BETWEEN_READINGS')}"), checked=True))


@pytest.mark.slow
def test_stalled_node_can_be_killed_and_breakpoints_work_after_its_restart(run):
    kill = {"kind": "kill", "target": "all", "at": "100ms", "duration": "50ms"}
    result = run(stall("2nd log:value *"), kill, stall("function:recover", "10ms"))
    assert not broken(result) and [one.landed for one in result.results.faults] == [True, True, True]
    coverage = read_coverage(result.directory)
    assert line("RECOVER") in reached(coverage) - reached(coverage, "without_faults")
    assert line("STALE") in reached(coverage, "without_faults") and line("NEVER") not in reached(coverage)


@pytest.mark.slow
def test_line_coverage_and_unfired_triggers_do_not_change_the_run_digest(run):
    drift = {"kind": "clock_drift", "target": "all", "at": "250ms", "duration": "200ms", "params": {"rate": 1.5}}
    first = run(drift)
    with known_coverage(None):
        without = run(drift)
    with known_coverage(read_coverage(first.directory)):
        watching = run(drift, stall(f"9999th line:counter.c:{line('BETWEEN_READINGS')}"))
    assert len({one.results.environment["digest"] for one in (first, without, watching)}) == 1
    assert not read_coverage(without.directory).programs
    again = read_coverage(watching.directory)
    assert again.partial and line("STALE") not in reached(again)


@pytest.mark.slow
def test_a_line_without_code_is_refused_with_a_suggestion(run):
    with pytest.raises(UserError, match=rf"faults\[0\].trigger: .*nearest lines with code.* {line('STALE') + 2}\b"):
        run(stall(f"line:counter.c:{line('STALE') + 3}"))


@pytest.mark.slow
def test_stall_fault_has_no_effect_if_no_trigger_selects_a_thread(run):
    (fault,) = run({"kind": "stall", "at": "100ms", "duration": "50ms"}).results.faults
    assert not fault.landed and "no thread" in fault.evidence["nobody"]


FORKING = """
#include <dlfcn.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>
void trapped(int number) { puts("own trap"); }
int main(int count, char **words) {
    signal(SIGTRAP, trapped);
    __asm__("int3");
    void (*vote)(void) = dlsym(dlopen(words[1], RTLD_NOW), "vote");
    for (int round = 0; round < 3; round++) {
        sleep(1);
        if (!fork()) { vote(); _exit(0); }
        wait(NULL);
    }
}
"""


@pytest.mark.slow
def test_lines_of_a_loaded_library_are_reached_in_forked_processes(cluster, tmp_path):
    (tmp_path / "main.c").write_text(FORKING)
    (tmp_path / "vote.c").write_text("int votes;\nvoid vote(void) {\n    votes++;\n}\n")
    gcc("-g", tmp_path / "main.c", "-o", tmp_path / "main", "-ldl")
    gcc("-g", "-shared", "-fPIC", tmp_path / "vote.c", "-o", tmp_path / "libvote.so")
    code = CodeSites(OwnCode(), cluster.simulation.breakpoints)
    cluster.tracer.answer = code.offsets_for
    site = "line:vote.c:3"
    code.watch([site])
    code.survey(["line:vote.c:4"])
    for node in (0, 1):
        cluster.starts[node] = 1
        command = (str(tmp_path / "main"), str(tmp_path / "libvote.so"))
        cluster.simulation.start(node, Program("", command, {}, f"n{node + 1}.1.log", 0, 0))

    def surveyed():
        return sorted((node, kind) for _, node, kind in code.hits() if re.match("line:vote.c:[34]", kind))

    cluster.advance(1.5, watched=[site])
    assert surveyed() == [(0, site), (1, site)]
    cluster.advance(1, watched=[site])
    assert surveyed() == [] and sorted(cluster.events) == [(0, site), (0, site), (1, site), (1, site)]
    code.watch([])
    code.survey([])
    assert cluster.finish(0) == cluster.finish(1) == ["own trap"]
    assert len(surveyed()) == 4
