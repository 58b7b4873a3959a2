"""Recovery deadlines exclude the time for which other programs kept the nodes off the processor."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.programs.boxes.starvation import SAMPLE_NS, StarvationMeter, starved_ns, thread_times
from harness.runs.stall_detector import StarvationLog
from nemesis.backend_interface import AgentView
from nemesis.recovery.deadline import MAX_EXTENSION, STARVED
from nemesis.recovery.verification import FAILED, SKIPPED, Verification


@pytest.mark.parametrize(
    ("nodes", "expected"),
    [
        pytest.param([{"1": (100, 100)}, {}], 0, id="blocked"),
        pytest.param([{"1": (150, 1050)}, {}], 902, id="starved"),
        pytest.param([{"1": (125, 575), "disk": (25, 475)}], 902, id="starved-in-turn-with-its-disk"),
        pytest.param([{"1": (350, 850), "2": (250, 750)}, {"3": (500, 500)}], 0, id="spinning"),
    ],
)
def test_only_waiting_for_other_programs_counts(nodes, expected):
    assert starved_ns({"1": (100, 100)}, nodes, 1000, processors=1) == expected


@pytest.mark.skipif(not Path("/proc/self/schedstat").exists(), reason="the kernel keeps no scheduler statistics")
def test_threads_are_read_and_missing_processes_skipped():
    assert str(os.getpid()) in thread_times([1 << 30, os.getpid()])


@pytest.mark.parametrize(
    ("starved_share", "waits_ns", "outcome"),
    [(0, 100, FAILED), (0.5, 200, FAILED), (0.9, MAX_EXTENSION * 100, SKIPPED)],
)
def test_verification_fails_only_after_the_nodes_had_their_full_time(starved_share, waits_ns, outcome):
    now_ns = 0
    backend = SimpleNamespace(
        now_ns=lambda: now_ns,
        starved_ns=lambda: int(now_ns * starved_share),
        agents=lambda: [AgentView(0, "n1", "node", True)],
        send_to_clients=lambda _: None,
        client_report=lambda: {"verification": {"number": 1, "missing": [("write", 0)]}},
    )
    verification = Verification(SimpleNamespace(backend=backend, damaged=set()), 100)
    verification.start([0])
    while (evidence := verification.poll()) is None:
        now_ns += 10
    assert (evidence["took_ns"], evidence["outcome"]) == (waits_ns, outcome)
    assert (STARVED in evidence) == (outcome == SKIPPED)


@pytest.mark.parametrize("is_waiting", [True, False], ids=["slow disk", "hung node"])
def test_wait_for_the_hosts_disk_counts_and_is_recorded(monkeypatch, is_waiting):
    now_ns = 10**12
    monkeypatch.setattr("time.monotonic_ns", lambda: now_ns)
    meter = StarvationMeter(lambda: [{"1": (0, 0)}], lambda: is_waiting)
    log = StarvationLog(SimpleNamespace(starved_ns=meter.total_ns))
    for _ in range(5):
        log.sample()
        now_ns += SAMPLE_NS
    assert sum(more_ns for _, more_ns in log.increases) == (4 * SAMPLE_NS if is_waiting else 0)
