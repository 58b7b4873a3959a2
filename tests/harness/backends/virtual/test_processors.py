"""Several virtual processors: what a node sees, and busy loops that wait for another thread."""

import ast
import shutil
import subprocess

import pytest

from harness.backends.contract import CannotRun
from harness.backends.virtual.messages import Program
from harness.runs.system_plan import Asked, plan_for
from nemesis.plan import decode_plan, encode_plan

# The waiter counts its rounds, and the only thread that can end its loop is asleep.
GO_PROGRAM = """package main

import ("runtime"; "sync/atomic"; "syscall")

func main() {
    var started, done int32
    go func() {
        atomic.StoreInt32(&started, 1)
        pause := syscall.NsecToTimespec(20e6)
        for syscall.Nanosleep(&pause, nil) != nil {}
        atomic.StoreInt32(&done, 1)
    }()
    rounds := 0
    for ; atomic.LoadInt32(&started) == 0 || atomic.LoadInt32(&done) == 0; rounds++ { runtime.Gosched() }
    println(runtime.GOMAXPROCS(0), rounds)
}
"""


@pytest.mark.parametrize("count", [1, 4])
def test_all_sources_agree_on_the_number_of_processors(new_cluster, count):
    lines = "open('/proc/{}').read().splitlines()".format
    sources = (
        "os.cpu_count()",
        "len(os.sched_getaffinity(0))",
        "os.sysconf('SC_NPROCESSORS_CONF')",
        f"len({{line for line in {lines('cpuinfo')} if line.startswith('core id')}})",
        f"sum(line.startswith('cpu') for line in {lines('stat')}) - 1",
        f"[bin(int(line.split()[1], 16)).count('1') for line in {lines('self/status')} if 'Cpus_allowed:' in line][0]",
    )
    printed = new_cluster(processors=count).run(0, "evaluate", ", ".join(sources))
    assert ast.literal_eval(printed[-1]) == (count,) * len(sources)


def test_generated_plans_vary_the_processors_and_old_plans_keep_one():
    plans = [plan_for(Asked("raft_kv", seed=seed, virtual=True)) for seed in range(20)]
    assert {decode_plan(encode_plan(plan)).virtual.processors for plan in plans} == {1, 2, 4}
    assert decode_plan(b"{}").virtual.processors == 1


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("go"), reason="needs Go")
@pytest.mark.parametrize("mode", ["exe", pytest.param("pie", marks=pytest.mark.nightly)])
def test_a_go_busy_loop_yields_after_the_same_number_of_rounds(new_cluster, tmp_path, mode):
    (tmp_path / "main.go").write_text(GO_PROGRAM)
    subprocess.run(["go", "build", f"-buildmode={mode}", "-ldflags=-s", "main.go"], cwd=tmp_path, check=True)
    printed = []
    for _ in range(2):
        cluster = new_cluster(processors=4)
        cluster.starts[0] += 1
        cluster.call("start", 0, Program("", (str(tmp_path / "main"),), {}, "n1.1.log", 0, 0))
        printed.append(cluster.finish(0)[0].split())
    assert printed[0] == printed[1]
    assert printed[0][0] == "4" and int(printed[0][1]) > 1000


@pytest.mark.slow
def test_a_thread_that_keeps_spinning_beside_others_is_named(cluster):
    ticker = "threading.Thread(target=lambda: [time.sleep(0.001) for _ in range(10**6)]).start()"
    with pytest.raises(CannotRun, match=r"thread \d+ \(python.*\) of n2 spins"):
        cluster.run(1, "execute", ticker, "while True: pass")
