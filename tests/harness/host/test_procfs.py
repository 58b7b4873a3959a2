"""A process's state comes from all its threads, whichever of them is alive or at work."""

import subprocess
import sys
from collections.abc import Iterator

import psutil
import pytest

from harness.host import procfs
from nemesis.processes import ProcessFaults, Tree, Victim
from tests.processes import wait_until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")

PROGRAM = """
import ctypes, sys, threading, time
def compute():
    while True:
        pass
def sleep():
    time.sleep(600)
def leave():
    ctypes.CDLL(None).pthread_exit(None)
main, other = (globals()[name] for name in sys.argv[1:])
ctypes.CDLL(None).prctl(15, b"a) Z (\\xff")  # a name that looks like the fields after it
threading.Thread(target=other).start()
print(flush=True)
main()
"""


@pytest.fixture(params=["sleep", "leave"])
def main(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(params=["sleep", "compute"])
def other(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def pid(main: str, other: str) -> Iterator[int]:
    """A process whose two threads do as ``main`` and ``other`` say."""
    with subprocess.Popen([sys.executable, "-I", "-S", "-c", PROGRAM, main, other], stdout=subprocess.PIPE) as child:
        try:
            assert child.stdout and child.stdout.readline()
            expected = procfs.GONE if main == "leave" else procfs.SLEEPING
            wait_until(lambda: procfs.stat(child.pid).thread_state == expected, "the main thread has settled")
            yield child.pid
        finally:
            child.kill()


def test_process_has_the_state_of_its_most_active_thread(pid: int, other: str) -> None:
    expected = procfs.RUNNING if other == "compute" else procfs.SLEEPING
    wait_until(lambda: procfs.state(pid) == expected, f"the process is {expected}")


def test_pause_stutter_and_kill_are_confirmed(pid: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nemesis.processes.CONFIRM_S", 60.0)
    faults = ProcessFaults()
    victim = Victim("n1", pid)
    try:
        assert faults.pause([victim])["n1"]["state"] == procfs.STOPPED
        assert faults.resume([victim])["n1"]["state"] not in (procfs.STOPPED, procfs.GONE)
        faults.stutter(0, [victim], running=0.5, period_ns=600 * 10**9)
        assert faults.end_stutter(0)["n1"]["seen_stopped"] == 1
        assert faults.kill([victim])["n1"]["state"] == procfs.GONE
    finally:
        faults.heal()


def test_process_stays_in_its_tree(pid: int) -> None:
    grandparent = Tree("n1", psutil.Process().ppid())
    assert pid in [process.pid for process in grandparent.forked()]


def test_fields_agree_with_psutil(pid: int) -> None:
    process = psutil.Process(pid)
    process.suspend()
    wait_until(lambda: procfs.state(pid) == procfs.STOPPED, "the process has stopped")
    stat = procfs.stat(pid)
    assert stat.parent_pid == process.ppid()
    assert stat.core == process.cpu_num()
    assert stat.processor_s == pytest.approx(sum(process.cpu_times()[:2]), abs=0.011)
    assert procfs.status_field(pid, "Tgid") == [str(pid).encode()]


def test_reaped_process_is_gone() -> None:
    child = subprocess.Popen(["true"])
    child.wait()
    assert procfs.state(child.pid) == procfs.GONE
    assert procfs.descendants(child.pid) == []
