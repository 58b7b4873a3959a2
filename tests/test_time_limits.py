"""A test that hangs fails alone."""

import os
import subprocess
import sys

import pytest

from harness.record.own_commit import PACKAGE_ROOT
from tests import time_limits

HANGING = """
import threading
from harness.host.time_limit import time_limit

def test_hangs():
    with time_limit(600):  # it borrows the timer of the process
        pass
    threading.Event().wait()
"""


def test_quick_test_has_the_short_limit(request):
    assert request.node.get_closest_marker("timeout").args == (time_limits.QUICK_S,)


@pytest.mark.slow
def test_slow_test_has_a_longer_limit(request):
    assert request.node.get_closest_marker("timeout").args == (time_limits.LIMITS_S["slow"],)


@pytest.mark.slow
def test_hanging_test_fails_and_the_next_one_runs(tmp_path):
    (tmp_path / "conftest.py").write_text("from tests import time_limits; time_limits.QUICK_S = 0.5")
    (tmp_path / "test_first.py").write_text(HANGING)
    (tmp_path / "test_second.py").write_text("import pytest\n@pytest.mark.timeout(600)\ndef test_next(): pass")
    environment = os.environ | {"PYTHONPATH": str(PACKAGE_ROOT)}
    command = [sys.executable, "-m", "pytest", "-q", "-p", "tests.time_limits"]
    ended = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert ended.stdout.splitlines()[-1].startswith("1 failed, 1 passed"), ended.stdout
