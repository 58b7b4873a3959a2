"""Process faults on real, small processes."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

import psutil
import pytest

from nemesis.processes import ProcessFaults, Tree, Victim
from tests.processes import descendants, wait_for_end

BUSY = "while True: pass"
IDLE = "import time\nwhile True: time.sleep(0.01)"
FOUR_THREADS = "import threading, time\nfor _ in range(3): threading.Thread(target=time.sleep, args=(600,)).start()\n"

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
Spawn = Callable[..., Victim]


@pytest.fixture
def spawn() -> Iterator[Spawn]:
    """Start a process that runs the code, and forget it at the end, stopped or not."""
    children: list[subprocess.Popen[bytes]] = []

    def start(name: str = "r0", code: str = IDLE) -> Victim:
        child = subprocess.Popen([sys.executable, "-I", "-S", "-c", code])
        children.append(child)
        return Victim(name, child.pid)

    yield start
    for child in children:
        child.kill()
        child.wait()


@pytest.fixture
def faults(monkeypatch: pytest.MonkeyPatch) -> Iterator[ProcessFaults]:
    monkeypatch.setattr("nemesis.processes.CONFIRM_S", 60.0)
    faults = ProcessFaults()
    yield faults
    faults.heal()


def eventually(true: Callable[[], bool], within_s: float = 60.0) -> bool:
    until = time.monotonic() + within_s
    while not true():
        if time.monotonic() > until:
            return False
        time.sleep(0.005)
    return True


def test_kill_is_confirmed_without_reaping_the_process(spawn: Spawn, faults: ProcessFaults) -> None:
    victims = [spawn("r0"), spawn("r1", BUSY)]
    evidence = faults.kill(victims)
    assert {name: seen["state"] for name, seen in evidence.items()} == {"r0": "gone", "r1": "gone"}
    assert os.waitpid(victims[0].process.pid, os.WNOHANG)[1] == signal.SIGKILL


def test_pause_and_resume_are_confirmed(spawn: Spawn, faults: ProcessFaults) -> None:
    victims = [spawn("r0", BUSY), spawn("r1", FOUR_THREADS)]
    assert {seen["state"] for seen in faults.pause(victims).values()} == {"stopped"}
    assert {seen["state"] for seen in faults.resume(victims).values()} <= {"running", "sleeping", "disk-sleep"}
    faults.resume(victims)


def test_paused_process_can_be_killed_and_is_not_resumed(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn()
    faults.pause([victim])
    assert faults.kill([victim])["r0"]["state"] == "gone"
    assert faults.resume([victim])["r0"]["state"] == "gone"


def test_signals_to_a_reaped_process_do_nothing(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn()
    victim.process.kill()
    os.waitpid(victim.process.pid, 0)
    for act in (faults.kill, faults.pause, faults.resume):
        assert act([victim])["r0"]["state"] == "gone"
    assert faults.stutter(0, [victim], 0.5, 10_000_000) == {"r0": {"state": "gone"}}
    faults.hog(1, [victim], 1)
    assert "r0" not in faults.end_hog(1)


def test_heal_resumes_paused_processes(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn()
    faults.pause([victim])
    faults.heal()
    assert victim.state() != "stopped"
    assert faults.heal() == {}


@pytest.mark.slow
def test_stutter_pauses_repeatedly_and_leaves_the_process_running(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn(code=BUSY)
    faults.stutter(3, [victim], running=0.2, period_ns=20_000_000)
    assert eventually(lambda: victim.state() == "stopped")
    assert eventually(lambda: victim.state() != "stopped")
    assert eventually(lambda: victim.state() == "stopped")
    evidence = faults.end_stutter(3)["r0"]
    assert evidence["ended"] == "told"
    assert evidence["stops"] >= 2
    assert 0 < evidence["seen_stopped"] <= evidence["stops"]
    assert 0 < evidence["stopped_ms"] < evidence["total_ms"]
    assert victim.state() != "stopped"
    assert faults.end_stutter(3) == {}


@pytest.mark.slow
def test_stutter_begins_only_when_every_victim_is_stopped(spawn: Spawn, faults: ProcessFaults) -> None:
    victims = [spawn(name) for name in ("r0", "r1")]
    faults.stutter(0, victims, running=0.5, period_ns=600 * 10**9)
    assert [victim.state() for victim in victims] == ["stopped", "stopped"]
    assert [(one["stops"], one["seen_stopped"]) for one in faults.end_stutter(0).values()] == [(1, 1), (1, 1)]


@pytest.mark.slow
def test_prepared_helpers_are_used_and_the_others_end_with_the_heal(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn()
    earlier = set(psutil.Process().children())
    faults.prepare_stutters(2)
    helpers = {child.pid for child in set(psutil.Process().children()) - earlier}
    assert faults.stutter(0, [victim], running=0.5, period_ns=10**8)["r0"]["stutterer_pid"] in helpers
    faults.heal()
    assert [psutil.pid_exists(pid) for pid in helpers] == [False, False]


@pytest.mark.slow
def test_a_stutter_does_not_wake_a_paused_process(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn(code=BUSY)
    faults.stutter(0, [victim], running=0.5, period_ns=2_000_000)
    faults.pause([victim])
    assert all(victim.state() == "stopped" for _ in range(200))
    faults.stutter(1, [victim], running=0.5, period_ns=2_000_000)
    assert faults.end_stutter(0)["r0"]["ended"] == "told"
    assert all(victim.state() == "stopped" for _ in range(200))
    faults.resume([victim])
    faults.end_stutter(1)
    assert victim.state() != "stopped"


def test_a_stutter_ends_when_its_victim_dies(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn()
    pid = faults.stutter(0, [victim], running=0.5, period_ns=10_000_000)["r0"]["stutterer_pid"]
    faults.kill([victim])
    assert eventually(lambda: psutil.Process(pid).status() == psutil.STATUS_ZOMBIE)
    assert faults.end_stutter(0)["r0"]["ended"] == "gone"


def test_killed_stutter_helper_leaves_no_process_paused(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn()
    pid = faults.stutter(0, [victim], running=0.01, period_ns=1_000_000_000)["r0"]["stutterer_pid"]
    assert eventually(lambda: victim.state() == "stopped")
    os.kill(pid, signal.SIGKILL)
    assert faults.end_stutter(0)["r0"]["confirmed"] is False
    assert eventually(lambda: victim.state() != "stopped")


@pytest.mark.slow
@pytest.mark.parametrize("held", [False, True])
def test_harness_death_during_a_stutter_leaves_no_process_paused(spawn: Spawn, held: bool) -> None:
    victim = spawn()
    harness_code = f"""
import sys, time
from nemesis.processes import ProcessFaults, Tree, Victim
faults, victim = ProcessFaults(), Victim("r0", {victim.process.pid})
faults.hog(1, [victim], 1)
print(faults.stutter(0, [victim], 0.05, 100_000_000)["r0"]["stutterer_pid"], flush=True)
while victim.state() != "stopped":
    time.sleep(0.001)
if {held}:
    faults.pause([victim])
print("ready", flush=True)
time.sleep(600)
"""
    harness = subprocess.Popen([sys.executable, "-c", harness_code], stdout=subprocess.PIPE, text=True)
    assert harness.stdout is not None
    helper = psutil.Process(int(harness.stdout.readline()))
    hog = next(child for child in psutil.Process(harness.pid).children() if child.pid != helper.pid)
    assert harness.stdout.readline() == "ready\n"
    harness.kill()
    harness.wait()
    harness.stdout.close()
    wait_for_end([helper, hog])
    assert victim.state() != "stopped"


def test_cpu_hog_pins_its_target_to_one_cpu_and_restores_the_affinity(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn(code=FOUR_THREADS)
    assert eventually(lambda: victim.process.num_threads() == 4)
    threads = [thread.id for thread in victim.process.threads()]
    before = [os.sched_getaffinity(thread) for thread in threads]
    others = descendants()
    evidence = faults.hog(0, [victim], 1)
    assert [os.sched_getaffinity(thread) for thread in threads] == [{evidence["cpu"]}] * 4
    faults.hog(1, [victim], 1)
    assert len(descendants() - others) == 2
    faults.end_hog(0)
    assert [os.sched_getaffinity(thread) for thread in threads] == [{evidence["cpu"]}] * 4
    faults.end_hog(1)
    assert [os.sched_getaffinity(thread) for thread in threads] == before
    assert faults.end_hog(1) == {}


def test_hog_reports_the_cpu_time_it_used(spawn: Spawn, faults: ProcessFaults) -> None:
    victim = spawn(code=BUSY)
    before = psutil.Process().children()
    faults.hog(0, [victim], 2)
    started = victim.process.num_ctx_switches().involuntary
    hogs = [child for child in psutil.Process().children() if child not in before]
    assert eventually(lambda: victim.process.num_ctx_switches().involuntary > started + 3)
    assert eventually(lambda: sum(child.cpu_times().user for child in hogs) > 0)
    evidence = faults.end_hog(0)
    assert evidence["hog_cpu_ms"] > 0
    assert evidence["r0"]["preempted"] > 0


def test_kill_of_a_tree_does_not_rely_on_its_root_to_end_the_others(spawn: Spawn) -> None:
    tree = Tree("n1", spawn(code="import os, time\nos.fork()\ntime.sleep(60)").process.pid)
    while not (members := tree.members()):
        time.sleep(0.01)
    child = Victim("child", members[0].pid)
    tree.kill()
    deadline = time.monotonic() + 30
    while child.state() != "gone" and time.monotonic() < deadline:
        time.sleep(0.01)
    assert child.state() == "gone"


def test_stutter_reports_a_victim_that_exits_just_after_it_was_seen_alive(faults, monkeypatch):
    child = subprocess.Popen(["sleep", "60"])
    victim = Victim("r0", child.pid)

    def state_just_before_exit():
        child.kill()
        child.wait()
        return "sleeping"

    monkeypatch.setattr(victim, "state", state_just_before_exit)
    assert faults.stutter(0, [victim], running=0.5, period_ns=10**8) == {"r0": {"state": "gone"}}
