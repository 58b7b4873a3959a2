"""An agent traces the time for which the host's disk held it up, but not a delay that a fault injected."""

import os
import time

from harness.paxos.backends.processes import observed_disk
from harness.paxos.backends.processes.ledger import SyncLedger
from harness.paxos.backends.processes.observed_disk import ObservedDisk
from harness.paxos.backends.processes.panel import PANEL_BYTES, Panel, Word
from harness.paxos.backends.processes.recorder import AgentRecorder
from harness.record.agent_events import agent_events
from harness.record.rows import RecordedRun
from nemesis.plan import SECOND


def test_stall_is_the_real_sync_without_the_injected_delay(tmp_path, monkeypatch):
    clock_ns = [0]

    def sleep(seconds):
        clock_ns[0] += int(seconds * SECOND)

    monkeypatch.setattr(time, "monotonic_ns", lambda: clock_ns[0])
    monkeypatch.setattr(time, "sleep", sleep)
    panel = Panel(memoryview(bytearray(PANEL_BYTES)))
    panel.words[Word.SLOW_SYNC_NS] = 5 * SECOND
    recorder = AgentRecorder(tmp_path, "r0", 1)
    disk = ObservedDisk(SyncLedger(tmp_path / "data"), panel, lambda: None, lambda: None, recorder.note_disk_wait)
    disk.install()
    try:
        fd = os.open(tmp_path / "data" / "log", os.O_WRONLY | os.O_CREAT)
        os.fsync(fd)
        with monkeypatch.context() as patch:
            patch.setattr(observed_disk._real, "fsync", lambda fd: sleep(2))
            os.fsync(fd)
        os.close(fd)
    finally:
        disk.uninstall()
    recorder.flush()
    [row] = agent_events(RecordedRun(tmp_path), "trace")["r0", 1]
    assert (row.kind, row.time_ns, row.extra) == ("disk_stall", 12 * SECOND, 2 * SECOND)
