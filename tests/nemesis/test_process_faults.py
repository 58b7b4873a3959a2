"""What the faults on real processes report, and how they overlap."""

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from types import SimpleNamespace

import psutil
import pytest

from harness.host.procfs import GONE
from nemesis import processes
from nemesis.backend_interface import NotSupported
from nemesis.processes import ProcessFaults, Tree, Victim
from tests.processes import descendants, is_alive, wait_for_end, wait_until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
STOPPED = psutil.STATUS_STOPPED
LONG_NS = 600 * 10**9
"""With this period, a stutter never gets beyond its first stop."""


@pytest.fixture
def start():
    children = []

    def start(name="n1", script="exec sleep 600", kind=Victim):
        children.append(subprocess.Popen(["sh", "-c", script], process_group=0))
        return kind(name, children[-1].pid)

    yield start
    for child in children:
        with suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        child.wait()


@pytest.fixture
def faults(start, monkeypatch):
    monkeypatch.setattr(processes, "CONFIRM_S", 60.0)
    faults = ProcessFaults()
    yield faults
    faults.heal()


@pytest.fixture
def tree(start):
    """A root, its child, and two processes below that."""
    tree = start(script="sh -c 'sleep 600 & sleep 600 & wait' & wait; exec sleep 600", kind=Tree)
    wait_until(lambda: len(tree.process.children(recursive=True)) == 3, "the tree is complete")
    return tree


def stopped(tree):
    return {one for one in (tree.process, *tree.process.children(recursive=True)) if one.status() == STOPPED}


@pytest.mark.parametrize("lists_children", [True, False])
def test_tree_has_all_descendants_of_its_root(tree, lists_children, monkeypatch):
    monkeypatch.setattr(processes, "_LISTS_CHILDREN", lists_children and processes._LISTS_CHILDREN)
    (program,) = tree.process.children()
    forked = program.children()
    assert tree.children() == [program]
    assert set(tree.members()) == {program, *forked}
    assert set(tree.forked()) == set(forked)
    program.suspend()  # so that it reaps nobody
    wait_until(lambda: stopped(tree), "the program had stopped")
    forked[0].kill()
    wait_for_end(forked[:1])
    assert tree.forked() == forked[1:]
    forked[1].suspend()
    wait_until(lambda: len(stopped(tree)) == 2, "all that live had stopped")
    assert tree.state() == STOPPED


def test_tree_is_stopped_only_if_all_below_its_root_are(tree, faults):
    tree.signal_children(psutil.Process.suspend)
    assert wait_until(lambda: stopped(tree), "the program had stopped") == set(tree.children())
    assert tree.state() != STOPPED
    assert faults.pause([tree])["n1"]["state"] == STOPPED
    assert stopped(tree) == set(tree.members())
    faults.resume([tree])
    assert not stopped(tree)


def test_tree_is_idle_without_a_program_and_gone_without_its_root(tree, faults):
    members = tree.members()
    for process in reversed(members):
        with suppress(psutil.NoSuchProcess):
            process.kill()
    wait_for_end(members)
    assert tree.state() == psutil.STATUS_IDLE
    assert faults.kill([tree])["n1"]["state"] == GONE


def test_kill_reaches_the_whole_tree(tree, faults):
    everything = [tree.process, *tree.members()]
    faults.kill([tree])
    wait_for_end(everything)


@pytest.mark.parametrize(("fault", "method"), [("kill", "kill"), ("pause", "suspend"), ("resume", "resume")])
def test_signal_that_changes_nothing_is_not_confirmed(start, faults, fault, method, monkeypatch):
    victim = start()
    if fault == "resume":
        faults.pause([victim])
    with monkeypatch.context() as patch:
        patch.setattr(processes, "CONFIRM_S", 0.01)
        patch.setattr(psutil.Process, method, lambda process: None)
        assert getattr(faults, fault)([victim])["n1"]["confirmed"] is False
    seen = getattr(faults, fault)([victim])["n1"]
    assert "confirmed" not in seen
    assert seen["state"] in {"kill": [GONE], "pause": [STOPPED], "resume": ["running", "sleeping", "disk-sleep"]}[fault]


def test_confirmation_waits_for_a_late_effect(start, faults, monkeypatch):
    victim = start()
    states = iter(["running", "running", GONE])
    monkeypatch.setattr(victim, "state", lambda: next(states))
    assert faults.kill([victim])["n1"]["state"] == GONE


def test_process_that_has_reused_the_pid_is_not_taken_for_the_victim(tree, monkeypatch):
    monkeypatch.setattr(tree.process, "is_running", lambda: False)
    assert (tree.state(), tree.members()) == (GONE, [])


def test_signal_that_is_not_permitted_is_refused(start, faults, monkeypatch):
    def deny(*_):
        raise psutil.AccessDenied

    monkeypatch.setattr(psutil.Process, "kill", deny)
    with pytest.raises(NotSupported):
        faults.kill([start()])


@pytest.mark.parametrize("ending", ["resume", "kill", "forget", "heal"])
def test_node_is_held_from_its_pause_until_that_ends(start, faults, ending):
    victim, other, dead = start("n1"), start("n2"), start("n3")
    faults.kill([dead])
    faults.pause([victim, other, dead])
    assert faults.held_nodes() == {"n1", "n2"}
    if ending == "forget":
        faults.forget_pause(victim)
    elif ending == "heal":
        faults.heal(but=[other])
    else:
        getattr(faults, ending)([victim])
    assert (faults.is_paused(victim), faults.is_paused(other), faults.held_nodes()) == (False, True, {"n2"})
    assert (victim.state() == STOPPED, other.state()) == (ending == "forget", STOPPED)


class Helper:
    """Stands for the process that stutters a victim."""

    def __init__(self, victim, running, period_ns, take_helper):
        self.victim = victim
        self.pid = 0
        self.state = "starting"
        self.everyone.append(self)

    def await_start(self):
        self.state = "on hold"

    def hold(self):
        self.state = "on hold"

    def release(self):
        assert all(helper.state != "starting" for helper in self.everyone)
        self.state = "at work"

    def quit(self):
        self.state = "ended"

    def end(self, held):
        return {"state": self.state, "held": held}


@pytest.mark.parametrize("order", [("pause", "stutter"), ("stutter", "pause")])
@pytest.mark.parametrize("ending", ["resume", "forget", "heal"])
def test_stutter_is_on_hold_exactly_while_its_victim_is_paused(start, faults, order, ending, monkeypatch):
    monkeypatch.setattr(processes, "_Stutter", Helper)
    monkeypatch.setattr(Helper, "everyone", [], raising=False)
    victims = [start(name) for name in ("n1", "n2", "n3")]
    for fault in order:
        if fault == "pause":
            faults.pause(victims[1:2])
        else:
            assert set(faults.stutter(0, victims, 0.5, LONG_NS)) == {"n1", "n2", "n3"}
    assert [helper.state for helper in Helper.everyone] == ["at work", "on hold", "at work"]
    assert faults.held_nodes() == {"n1", "n2", "n3"}
    if ending == "heal":
        evidence = faults.heal(but=victims)
        assert evidence == {name: {"state": "ended", "held": name == "n2"} for name in ("n1", "n2", "n3")}
        return
    if ending == "resume":
        faults.resume(victims[1:2])
    else:
        faults.forget_pause(victims[1])
    assert [helper.state for helper in Helper.everyone] == ["at work"] * 3


def test_stutter_stops_a_tree_below_its_root_and_resumes_it(tree, faults):
    faults.stutter(0, [tree], 0.5, LONG_NS)
    wait_until(lambda: stopped(tree) == set(tree.members()), "all but the root had stopped")
    seen = faults.end_stutter(0)["n1"]
    assert (seen["ended"], seen["stops"], seen["seen_stopped"]) == ("told", 1, 1)
    assert not stopped(tree)


def test_stutter_does_not_depend_on_the_settings_of_the_harness_python(start, faults, monkeypatch):
    monkeypatch.setenv("PYTHONHOME", "/nonexistent")
    faults.stutter(0, [start()], 0.5, LONG_NS)
    assert faults.end_stutter(0)["n1"]["ended"] == "told"


def test_end_of_a_stutter_leaves_a_paused_process_stopped(start, faults):
    victim = start()
    helper = psutil.Process(faults.stutter(0, [victim], 0.5, LONG_NS)["n1"]["stutterer_pid"])
    faults.pause([victim])
    assert faults.end_stutter(0)["n1"]["ended"] == "told"
    assert victim.state() == STOPPED
    assert not helper.is_running()


def test_prepared_helpers_are_used_first_and_the_rest_end_with_the_heal(start, faults, monkeypatch):
    monkeypatch.setattr(processes, "_MAX_SPARE_STUTTERERS", 2)
    monkeypatch.setattr(processes, "_start_stutterer", lambda: subprocess.Popen(["sleep", "600"]))
    earlier = descendants()
    for wanted, started in [(1, 1), (5, 3)]:
        faults.prepare_stutters(wanted)
        assert len(descendants() - earlier) == started
    helpers = descendants() - earlier
    with faults._take_stutterer() as taken:
        taken.kill()
    assert taken.pid in {helper.pid for helper in helpers}
    faults.heal()
    assert not any(map(is_alive, helpers))


@pytest.mark.parametrize("command", ["await_start", "hold", "end"])
def test_helper_that_does_not_answer_is_killed(start, command, monkeypatch):
    monkeypatch.setattr(processes, "CONFIRM_S", 0)
    monkeypatch.setattr(processes, "_STUTTERER_START_S", 0)
    with subprocess.Popen(["sleep", "600"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as helper:
        stutter = processes._Stutter(start(), 0.5, LONG_NS, lambda: helper)
        if command == "end":
            assert stutter.end(held=False)["confirmed"] is False
        else:
            getattr(stutter, command)()
        assert helper.wait() == -signal.SIGKILL


def test_hog_shares_one_processor_with_its_living_victims_until_the_heal(start, faults, monkeypatch):
    monkeypatch.setattr(processes, "_HOG", "import time; time.sleep(600)")
    victim, dying, dead = start("n1"), start("n2"), start("n3")
    faults.kill([dead])
    allowed = os.sched_getaffinity(0)
    earlier = descendants()
    evidence = faults.hog(0, [victim, dying, dead], hogs=1)
    (loop,) = descendants() - earlier
    assert (evidence["pinned"], evidence["n3"]) == (["n1", "n2"], {"state": GONE})
    assert "n1" not in evidence
    assert os.sched_getaffinity(loop.pid) == os.sched_getaffinity(victim.process.pid) == {evidence["cpu"]}
    faults.kill([dying])
    evidence = faults.heal()
    assert (set(evidence["n1"]), evidence["n2"]) == ({"cpu_ms", "preempted"}, {"state": GONE})
    assert not loop.is_running()
    assert os.sched_getaffinity(victim.process.pid) == allowed


def test_later_hog_restores_the_processors_that_its_victim_had_then(start, faults):
    victim = start()
    pid = victim.process.pid
    for allowed in (os.sched_getaffinity(0), {min(os.sched_getaffinity(0))}):
        os.sched_setaffinity(pid, allowed)
        faults.hog(0, [victim], hogs=0)
        faults.end_hog(0)
        assert os.sched_getaffinity(pid) == allowed


@pytest.mark.parametrize("obstacle", ["no such call", "no permission"])
def test_hog_that_cannot_pin_its_victim_is_refused(start, faults, obstacle, monkeypatch):
    def deny(*_):
        raise PermissionError

    with monkeypatch.context() as patch:
        if obstacle == "no permission":
            patch.setattr(os, "sched_setaffinity", deny)
        else:
            patch.delattr(os, "sched_setaffinity")
        with pytest.raises(NotSupported):
            faults.hog(0, [start()], hogs=0)


def test_durations_in_the_evidence_count_from_the_fault(start, faults, monkeypatch):
    monkeypatch.setattr(processes, "time", SimpleNamespace(monotonic=lambda: 1000.0, sleep=time.sleep))
    victim = start()
    faults.hog(0, [victim], hogs=0)
    assert faults.end_hog(0)["total_ms"] == 0
    assert faults.kill([victim])["n1"]["ms"] == 0


def test_processor_time_includes_the_kernels_and_all_processes_of_a_tree(tree, faults, monkeypatch):
    monkeypatch.setattr(processes, "_HOG", "import time; time.sleep(600)")
    times = SimpleNamespace(user=0.0, system=0.0)
    monkeypatch.setattr(psutil.Process, "cpu_times", lambda process: times)
    faults.hog(0, [tree], hogs=1)
    times.user = 1.0
    times.system = 0.5
    evidence = faults.end_hog(0)
    assert (evidence["hog_cpu_ms"], evidence["n1"]["cpu_ms"]) == (1500, 3 * 1500)


def test_hog_reports_only_what_happened_during_it(start, faults, monkeypatch):
    usages = iter([processes._Usage(2.0, 10), processes._Usage(2.5, 17)])
    monkeypatch.setattr(processes, "_usage", lambda victim: next(usages))
    faults.hog(0, [start()], hogs=0)
    assert faults.end_hog(0)["n1"] == {"cpu_ms": 500, "preempted": 7}
