"""An observer contradicts a fault exactly if the kernel shows no effect and no other fault explains that."""

import os
import signal
import subprocess
import sys
from types import SimpleNamespace

import psutil
import pytest

from harness.backends.observers import processes
from harness.backends.observers.watch import Counted, Watch
from harness.host import procfs
from harness.paxos.backends.processes import device_checks
from nemesis.faults import Fault, fault_params
from nemesis.faults.evidence import CONTRADICTED, NOT_OBSERVED, OVERSHADOWED_BY
from nemesis.faults.steps import Active
from nemesis.plan import SECOND
from nemesis.processes import Victim
from tests.processes import wait_for_end, wait_until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")


@pytest.fixture
def start():
    children = []

    def start(*command):
        children.append(subprocess.Popen(command or ("sleep", "600")))
        return Victim("n1", children[-1].pid)

    yield start
    for child in children:
        child.kill()
        child.wait()


def bring_to(state, victim):
    process = victim.process
    if state in ("dead", "reaped"):
        process.kill()
        wait_for_end([process])
    if state == "reaped":
        process.wait()
    if state in ("stopped", "running"):
        (process.suspend if state == "stopped" else process.resume)()
        wait_until(lambda: (process.status() == psutil.STATUS_STOPPED) == (state == "stopped"), f"it was {state}")


def watch_of(kind, watches, targets=(0,), process=""):
    fault = Fault(kind, process=process)
    names = tuple(f"n{node + 1}" for node in targets)
    return Watch(Active(len(watches), fault, fault_params(fault), list(targets), names, None, "", 0, {}), watches)


def check_of(watch, victims):
    """It looks once, and does not wait."""
    return processes.process_check(watch.active.fault.kind)(watch, dict(enumerate(victims)), lambda holds, _: holds())


@pytest.mark.parametrize("state", ["running", "stopped", "dead", "reaped"])
@pytest.mark.parametrize("kind", ["kill", "power", "pause"])
def test_each_target_must_show_the_effect(start, kind, state):
    victims = [start(), start()]
    check = check_of(watch_of(kind, [], targets=(0, 1)), victims)
    bring_to("dead", victims[0])
    bring_to(state, victims[1])
    evidence = check.after_inject()
    is_contradicted = state == "running" or (state == "stopped" and kind != "pause")
    assert list(evidence) == [CONTRADICTED] * is_contradicted
    assert not evidence or "n2" in evidence[CONTRADICTED]
    assert bool(check.before_heal()) == (kind == "pause" and state == "running")


def test_process_that_has_exited_by_itself_is_dead(start):
    victim = start("true")
    wait_for_end([victim.process])
    assert check_of(watch_of("kill", []), [victim]).after_inject() == {}


def test_process_that_has_reused_the_pid_does_not_keep_the_target_alive(start, monkeypatch):
    victim = start()
    monkeypatch.setattr(victim.process, "is_running", lambda: False)
    assert check_of(watch_of("kill", []), [victim]).after_inject() == {}


@pytest.mark.parametrize("kind", ["pause", "stutter"])
def test_one_stopped_process_of_a_node_shows_the_effect(start, kind, monkeypatch):
    victim, other = start(), start()
    monkeypatch.setattr(victim, "members", lambda: [other.process, victim.process])
    watches = []
    watch_of("pause", watches, targets=(1,))
    check = check_of(watch_of(kind, watches), [victim])
    bring_to("stopped", victim)
    assert check.after_inject() == check.before_heal() == {}


@pytest.mark.parametrize("state", ["running", "dead"])
def test_fault_on_a_forked_process_is_checked_on_that_process(start, state):
    watch = watch_of("pause", [])
    check = check_of(watch, [])
    child = start()
    watch.active.children = {0: child.process.pid}
    bring_to(state, child)
    assert bool(check.after_inject()) == (state == "running")


@pytest.mark.parametrize(("kind", "number"), [("kill", signal.SIGKILL), ("pause", signal.SIGSTOP)])
def test_pending_signal_counts_as_obeyed(start, kind, number, monkeypatch):
    check = check_of(watch_of(kind, []), [start()])
    for pending in (number - 1, number, number + 1):
        mask = b"%x" % (1 << (pending - 1))
        monkeypatch.setattr(procfs, "status_field", lambda pid, label, mask=mask: [mask])
        assert bool(check.after_inject()) == (pending != number)


@pytest.mark.parametrize("begins_first", [False, True])
@pytest.mark.parametrize(
    ("other", "options", "is_excused"),
    [
        ("delay", {}, False),
        ("pause", {}, False),
        ("terminate", {"targets": (1,)}, False),
        ("terminate", {}, True),
        ("pause", {"process": "db"}, True),
    ],
)
def test_pause_may_end_early_only_by_another_fault_on_its_node(start, begins_first, other, options, is_excused):
    watches = []
    earlier = watch_of(other, watches, **options) if begins_first else None
    check = check_of(watch_of("pause", watches), [start()])
    (earlier or watch_of(other, watches, **options)).after_heal({})
    assert bool(check.before_heal()) != is_excused


@pytest.mark.parametrize(
    ("state", "process", "other", "expected"),
    [
        ("stopped", "", None, {}),
        ("running", "", None, {CONTRADICTED}),
        ("running", "", ("delay", ""), {CONTRADICTED}),
        ("stopped", "", ("delay", ""), {}),
        ("dead", "", None, {NOT_OBSERVED}),
        ("stopped", "", ("pause", ""), {NOT_OBSERVED, OVERSHADOWED_BY}),
        ("stopped", "", ("pause", "db"), {NOT_OBSERVED, OVERSHADOWED_BY}),
        ("stopped", "db", ("pause", ""), {NOT_OBSERVED, OVERSHADOWED_BY}),
        ("stopped", "db", ("pause", "web"), {}),
    ],
)
def test_stutter_must_be_seen_to_stop_its_target_by_itself(start, state, process, other, expected):
    watches = []
    victim = start()
    check = check_of(watch_of("stutter", watches, process=process), [victim])
    if other:
        kind, other_process = other
        watch_of(kind, watches, process=other_process)
    assert check.after_inject() == {}
    bring_to(state, victim)
    assert set(check.before_heal()) == set(expected)


@pytest.mark.parametrize("look", ["after_inject", "poll"])
def test_one_short_stop_is_enough_for_a_stutter(start, look):
    watches = []
    victim = start()
    watch_of("pause", watches).after_heal({})
    check = check_of(watch_of("stutter", watches), [victim])
    bring_to("stopped", victim)
    getattr(check, look)()
    bring_to("running", victim)
    assert check.before_heal() == {}


@pytest.mark.parametrize("is_busy", [False, True])
def test_hog_needs_a_new_rival_that_is_busy(start, is_busy):
    cpu = {max(os.sched_getaffinity(0))}
    victim = start()
    os.sched_setaffinity(victim.process.pid, cpu)
    check = check_of(watch_of("hog", []), [victim])
    assert CONTRADICTED in check.after_inject()
    rival = start("sh", "-c", "while :; do :; done" if is_busy else "exec sleep 600")
    os.sched_setaffinity(rival.process.pid, cpu)
    assert check.after_inject() == {}
    wait_until(lambda: bool(check.before_heal()) != is_busy, "the rival had started")


@pytest.mark.parametrize(
    ("own", "rivals", "state", "is_contradicted"),
    [
        ({0}, {0}, "running", False),
        ({0}, {1}, "running", True),
        ({0, 1}, {0, 1}, "running", True),
        ({0}, {1}, "dead", False),
    ],
)
def test_living_target_of_a_hog_must_share_its_only_processor(start, own, rivals, state, is_contradicted, monkeypatch):
    victim = start()
    check = check_of(watch_of("hog", []), [victim])
    start()
    bring_to(state, victim)
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: own if pid == victim.process.pid else rivals)
    assert bool(check.after_inject()) == is_contradicted


def test_one_process_of_the_target_and_one_busy_rival_are_enough_for_a_hog(start, monkeypatch):
    victim, sibling = start(), start()
    monkeypatch.setattr(victim, "members", lambda: [sibling.process, victim.process])
    check = check_of(watch_of("hog", []), [victim])
    busy, _ = start(), start()
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {0, 1} if pid == sibling.process.pid else {0})
    monkeypatch.setattr(procfs, "state", lambda pid: procfs.RUNNING if pid == busy.process.pid else procfs.SLEEPING)
    assert check.after_inject() == check.before_heal() == {}


def test_rival_that_has_exited_is_not_busy(start, monkeypatch):
    check = check_of(watch_of("hog", []), [start()])
    start()
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {0})
    assert check.after_inject() == {}
    monkeypatch.setattr(procfs, "state", lambda pid: procfs.GONE)
    assert CONTRADICTED in check.before_heal()


def test_status_that_cannot_be_read_shows_no_pending_signal(start, monkeypatch):
    def vanished(pid, label):
        raise ProcessLookupError

    check = check_of(watch_of("pause", []), [start()])
    monkeypatch.setattr(procfs, "status_field", vanished)
    assert CONTRADICTED in check.after_inject()


def test_process_is_dead_while_its_last_threads_are_being_removed(start, monkeypatch):
    check = check_of(watch_of("kill", []), [start()])
    monkeypatch.setattr(procfs, "state", lambda pid: procfs.GONE)
    assert check.after_inject() == {}


def test_slow_stutter_gets_a_whole_period_to_show_a_stop(start):
    watch = watch_of("stutter", [])
    period_s = 100
    watch.active.params["period_ns"] = period_s * SECOND
    limits_s = []
    processes.Stuttering(watch, {0: start()}, lambda _, within_s: limits_s.append(within_s)).before_heal()
    assert min(limits_s) > period_s


def test_watch_reports_the_first_objection_unless_the_fault_was_never_injected():
    watch = watch_of("delay", [])
    watch.checks = [SimpleNamespace(after_inject=lambda found=found: found) for found in ({}, {"a": 1}, {"b": 2})]
    assert watch.after_inject() == {"a": 1}
    watch.active.evidence["unsupported"] = "a reason"
    assert watch.after_inject() == {}


def test_link_fault_must_return_its_counts_unless_it_had_no_link():
    watch = watch_of("delay", [])
    counted = Counted(watch, "messages")
    assert CONTRADICTED in counted.after_heal({})
    assert counted.after_heal({"messages": 0}) == {}
    watch.active.evidence["untouched"] = "a reason"
    assert counted.after_heal({}) == {}


@pytest.mark.parametrize(("present", "is_contradicted"), [(b"synced", False), (b"synced\0", False), (b"synced+", True)])
def test_power_cut_must_leave_only_what_is_on_the_disk(tmp_path, present, is_contradicted):
    (tmp_path / "log").write_bytes(present)
    ledger = SimpleNamespace(
        directory=tmp_path,
        current_listing=lambda: {"log": 7},
        listings=lambda: [{"log": 7}],
        paths=lambda: {7: tmp_path / "log"},
        synced_content=lambda inode, path: b"synced",
    )
    (check,) = device_checks.device_checks(watch_of("power", []), [SimpleNamespace(name="n1", ledger=ledger)])
    assert (CONTRADICTED in check.after_inject()) == is_contradicted
