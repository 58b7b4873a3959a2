"""The stall detector notices a process that really does not run."""

import json
import signal
import subprocess
import sys
import time

import pytest

from harness.host import procfs
from harness.runs.stall_detector import StallDetector
from tests.processes import wait_until

WATCH = """
import json, sys, time
from harness.runs.stall_detector import StallDetector
with StallDetector() as detector:
    time.sleep(0.1)
    print(flush=True)
    sys.stdin.readline()
    while not detector.stalls:
        time.sleep(0.01)
    time.sleep(0.1)
print(json.dumps(detector.stalls))
"""


@pytest.mark.slow
def test_suspension_is_a_stall_of_the_whole_cluster():
    with subprocess.Popen([sys.executable, "-c", WATCH], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        child.stdout.readline()
        child.send_signal(signal.SIGSTOP)
        time.sleep(0.2)
        middle_ns = time.monotonic_ns()
        time.sleep(0.2)
        child.send_signal(signal.SIGCONT)
        output, _ = child.communicate(b"\n", timeout=60)
    assert [node for begin_ns, end_ns, node in json.loads(output) if begin_ns < middle_ns < end_ns] == [""]


def test_only_a_long_wait_for_a_processor_is_a_stall_of_the_node(monkeypatch):
    totals_ns = [90_000_000, 91_000_000, 391_000_000, 392_000_000]
    monkeypatch.setattr(procfs, "scheduled_ns", lambda pid: (0, totals_ns.pop(0) if totals_ns else 392_000_000))
    with StallDetector(lambda: {1234: "r1"}) as detector:
        wait_until(lambda: not totals_ns, "four samples")
    assert [end_ns - begin_ns for begin_ns, end_ns, node in detector.stalls if node == "r1"] == [300_000_000]
