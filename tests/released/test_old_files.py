"""The released file layer, power cut and host of the built-in Paxos still work together."""

import random
import threading

from harness.paxos.backends.real.power import cut_power, flip_byte, wipe
from harness.paxos.backends.real.recorder import AgentRecorder
from paxos_impl.agent import Config
from paxos_impl.process.files import RealFiles, read_disk_record
from paxos_impl.process.host import EXIT_STOPPED, Host
from paxos_impl.process.mailbox import Mailbox, SeqQueue, decode_control
from paxos_impl.process.panel import PANEL_BYTES, Panel


def test_power_cut_removes_what_the_files_have_not_reported_as_durable(tmp_path):
    panel = Panel(memoryview(bytearray(PANEL_BYTES)))
    files = RealFiles(tmp_path, panel)
    files.create("log")
    files.append("log", b"synced")
    files.sync("log")
    files.sync_directory()
    files.append("log", b"lost")
    files.rename("log", "renamed")
    files.close()
    assert len(read_disk_record(panel).pending) == 1
    assert cut_power(tmp_path, panel, "lost", random.random)["lost_bytes"] == 4
    assert (tmp_path / "log").read_bytes() == b"synced"
    assert flip_byte(tmp_path, panel, random.random)["file"] == "log"
    assert wipe(tmp_path, panel) == {"wiped_files": 1, "wiped_bytes": 6}


def test_host_reports_that_it_is_ready_and_stops_with_its_queue(tmp_path):
    near, far = SeqQueue.pair()
    config = Config(0, "replica", ("r0",), (0,), (0,), (0,), True)
    panel = Panel(memoryview(bytearray(PANEL_BYTES)))
    host = Host(config, Mailbox(far, 0, 1), tmp_path / "r0", panel, AgentRecorder(tmp_path, "r0", 1), random.random)
    codes = []
    thread = threading.Thread(target=lambda: codes.append(host.run()))
    thread.start()
    assert decode_control(near.get(timeout=30))[0] == "ready"
    near.close()
    thread.join()
    far.close()
    assert codes == [EXIT_STOPPED]
