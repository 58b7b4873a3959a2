"""A fault on a tree of real processes reaches every descendant, however deep, and whichever thread has forked it."""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.host.procfs import GONE
from nemesis.processes import ProcessFaults, Tree
from tests.models.scripts import examples, play, scripts, step
from tests.processes import is_alive, wait_for_end, wait_until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
PROGRAM = Path(__file__).with_name("forking_program.py")
ROOT = 0


@contextmanager
def running(parents, by_thread):
    """Yields the processes by their numbers."""
    arguments = [f"{parent}{'t' * (child in by_thread)}" for child, parent in parents.items()]
    command = [sys.executable, "-I", "-S", "-Wignore", PROGRAM, *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, process_group=0) as root:
        try:
            lines = [root.stdout.readline().split() for _ in range(len(parents) + 1)]
            yield {int(number): psutil.Process(int(pid)) for number, pid in lines}
        finally:
            with suppress(ProcessLookupError):
                os.killpg(root.pid, signal.SIGKILL)


def is_stopped(process):
    return process.status() == psutil.STATUS_STOPPED


def is_doomed(process):
    """Whether it has ended, or SIGKILL is pending."""
    with suppress(OSError):
        status = dict(line.split(":", 1) for line in Path(f"/proc/{process.pid}/status").read_text().splitlines())
        if int(status["ShdPnd"], 16) >> (signal.SIGKILL - 1) & 1:
            return True
    return not is_alive(process)


class Processes:
    def __init__(self, parents, processes):
        self.parents = parents
        self.processes = processes
        self.tree = Tree("n1", processes[ROOT].pid)
        self.faults = ProcessFaults()
        self.alive = set(parents)
        self.stopped = set()
        self.check()

    def numbers_of(self, processes):
        """Those that have ended may be listed or not."""
        numbers = {process.pid: number for number, process in self.processes.items()}
        return sorted(numbers[process.pid] for process in processes if is_alive(process))

    @step(weight=2)
    def pause(self):
        evidence = self.faults.pause([self.tree])
        self.stopped = set(self.alive)
        if self.alive and evidence["n1"].get("confirmed") is False:
            wait_until(lambda: all(is_stopped(self.processes[number]) for number in self.alive), "all had stopped")

    @step(by_healing=(False, True))
    def resume(self, by_healing):
        if by_healing:
            self.faults.heal()
        else:
            self.faults.resume([self.tree])
        self.stopped.clear()
        assert not self.faults.is_paused(self.tree)

    @step(number=range(1, 6))
    def continue_one(self, number):
        """Something else sends SIGCONT."""
        if number in self.alive:
            self.processes[number].resume()
            self.stopped.discard(number)

    @step(number=range(1, 6))
    def end_leaf(self, number):
        """It stays a zombie. The last process is spared."""
        if {number} < self.alive and number not in self.parents.values():
            self.processes[number].kill()
            wait_for_end([self.processes[number]])
            self.alive.remove(number)
            self.stopped.discard(number)

    def check(self):
        top = {number for number in self.alive if self.parents[number] == ROOT}
        signalled = []
        self.tree.signal(signalled.append)
        assert self.numbers_of(signalled) == self.numbers_of(self.tree.members()) == sorted(self.alive)
        assert self.numbers_of(self.tree.children()) == sorted(top)
        assert self.numbers_of(self.tree.forked()) == sorted(self.alive - top)
        assert {number for number in (ROOT, *self.alive) if is_stopped(self.processes[number])} == self.stopped
        assert (self.tree.state() == psutil.STATUS_STOPPED) == (self.stopped == self.alive)

    def kill(self):
        self.faults.kill([self.tree])
        assert all(map(is_doomed, self.processes.values()))
        wait_for_end(self.processes.values())
        assert self.tree.state() == GONE


@examples(12)
@given(
    steps_up=st.lists(st.sampled_from([1, 1, 2, 3]), min_size=1, max_size=5),
    by_thread=st.sets(st.integers(1, 5), max_size=2),
    script=scripts(Processes, length=4),
)
def test_faults_reach_exactly_the_descendants(steps_up, by_thread, script):
    parents = {child: max(ROOT, child - up) for child, up in enumerate(steps_up, 1)}
    with running(parents, by_thread) as processes:
        model = Processes(parents, processes)
        play(model, script)
        model.kill()
