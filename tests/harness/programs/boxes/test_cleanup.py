"""Whatever moment the harness is killed at: no process, mount, device or folder of its boxes is left."""

import os
import random
import signal
import subprocess
import sys
import time
import uuid
from pathlib import Path

import pytest

KILLS = int(os.environ.get("KILLS", "4"))
"""By hand: KILLS=100 pytest tests/harness/programs/boxes/test_cleanup.py"""
LATEST_S = 2.0
WAIT_S = 30.0


def marked(mark: str) -> list[str]:
    """Living processes that inherited the mark, by their names."""
    found = []
    for folder in Path("/proc").glob("[0-9]*"):
        try:
            if mark.encode() in (folder / "environ").read_bytes():
                found.append((folder / "comm").read_text().strip())
        except OSError:
            continue
    return found


@pytest.mark.slow
def test_killed_harness_leaves_no_process_or_mount(tmp_path: Path) -> None:
    mounts = Path("/proc/self/mountinfo").read_text()
    seen: set[str] = set()
    delays = random.Random(1)
    for number in range(KILLS):
        mark = str(uuid.uuid4())
        folder = tmp_path / str(number)
        folder.mkdir()
        harness = subprocess.Popen(
            [sys.executable, "-m", "tests.harness.programs.boxes.endless_run", str(folder)],
            env={**os.environ, "MARK": mark},
            stdout=subprocess.PIPE,
        )
        assert harness.stdout is not None
        if number % 2:
            harness.stdout.readline()  # it has started; else it is killed while it starts
            seen.update(marked(mark))
        time.sleep(delays.uniform(0, LATEST_S))
        assert harness.poll() is None, "it ended before it was killed"
        seen.update(marked(mark))
        harness.send_signal(signal.SIGKILL)
        harness.communicate()
        until = time.monotonic() + WAIT_S
        while (left := marked(mark)) and time.monotonic() < until:
            time.sleep(0.01)
        assert left == []
        assert Path("/proc/self/mountinfo").read_text() == mounts
        assert not any(path.is_mount() for path in folder.glob("data/*"))
    assert seen >= {"supervisor", "switch", "disk-1", "node-2", "clients-1"}
