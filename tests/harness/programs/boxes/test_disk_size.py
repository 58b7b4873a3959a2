"""A node cannot use more than its system's ``disk_mb``, on any backend."""

import json
import os

import pytest

import harness
from harness.backends.contract import LimitReached
from harness.backends.probe.abilities import abilities
from harness.programs.boxes.disk.size_limit import PlainFolders
from tests.harness.runs.small_project import needs_boxes, write_project

FILLS = """
import threading, time

def fill():
    time.sleep(2)
    fd = os.open("big", os.O_RDWR | os.O_CREAT)
    for step in range(40):
        try:
            {call}
        except OSError as error:
            disk = os.statvfs(".")
            print("refused", error.errno, "at", step, "of", disk.f_blocks * disk.f_frsize >> 20, flush=True)
            os._exit(1)

threading.Thread(target=fill).start()
"""
CALLS = {"write": "os.write(fd, bytes(1 << 20))", "fallocate": "os.posix_fallocate(fd, step << 20, 1 << 20)"}


@needs_boxes
@pytest.mark.slow
@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize("backend", ["boxes", "virtual"])
def test_node_that_dies_of_its_small_disk_has_no_verdict(backend, call, tmp_path, monkeypatch):
    if backend == "boxes" and not abilities().has_disks:
        pytest.skip("needs FUSE")
    monkeypatch.chdir(write_project(tmp_path, "Forgetful.disk_mb = 8"))
    server = tmp_path / "server.py"
    server.write_text("import os" + FILLS.format(call=CALLS[call]) + server.read_text())
    plan = {"duration": "6s", "workload": {"rate": 10}, "faults": []}
    (tmp_path / "bug.json").write_text(json.dumps(plan))
    run = harness.run("system.py", plan="bug.json", backend=backend)
    assert run.verdict == "INCONCLUSIVE" and "disk_mb" in run.sentence
    assert "refused 28 at 8 of 8" in (run.directory / "logs/n1.1.log").read_text()


def test_plain_folder_must_not_exceed_its_size(tmp_path):
    (tmp_path / "data").write_bytes(os.urandom(1 << 20))
    PlainFolders({"n1": tmp_path}, 2 << 20).check()
    with pytest.raises(LimitReached, match="n1"):
        PlainFolders({"n1": tmp_path}, 1 << 19).check()
