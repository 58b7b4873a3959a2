"""The list of frozen processes that ``--stop-at`` prints."""

import os
import subprocess

from harness.host import procfs
from harness.programs.virtual.inspection import describe_frozen


def test_process_that_exits_while_it_is_listed_is_left_out(monkeypatch):
    child = subprocess.Popen(["true"])
    listed = [child.pid, os.getpid()]
    child.wait()
    monkeypatch.setattr(procfs, "descendants", lambda _: listed)

    _, first, second = describe_frozen(os.getpid(), {"n1": [child.pid], "n2": [os.getpid()]}, 0).split("\n", 2)

    assert first.split() == ["n1", "is", "down"]
    assert second.split()[:2] == ["n2", str(os.getpid())]
