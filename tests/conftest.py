"""Settings that make all tests independent of the machine's speed and of how pytest was started."""

from __future__ import annotations

import gc
import os
import shutil
import signal
import sys

import pytest
from hypothesis import HealthCheck, settings

settings.register_profile("explore", deadline=None, suppress_health_check=[HealthCheck.too_slow])
"""New examples in every run: for `make nightly`, where something new may be found."""
settings.register_profile("any machine", settings.get_profile("explore"), derandomize=True, database=None)
"""The same examples in every run."""
settings.load_profile("any machine")

if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    # A shell starts what goes to the background deaf to Ctrl-C, and so would be what the tests start and interrupt.
    signal.signal(signal.SIGINT, signal.default_int_handler)

os.environ["TORTURE_PICTURES"] = "0"  # they take seconds for each run; tests/reports draws them
os.environ["OPENBLAS_NUM_THREADS"] = "1"  # or each process that imports numpy starts threads that spin


def pytest_collection_finish():
    """Keep the garbage collector from scanning all modules and test items again and again."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(20_000)


@pytest.fixture(scope="module", autouse=True)
def _no_launcher_outlives_its_tests():
    """Virtual time keeps a warm process between runs, which tests that count child processes must not find."""
    yield
    if launcher := sys.modules.get("harness.backends.virtual.launcher"):
        launcher.stop_launchers()


def pytest_sessionstart(session):
    """Tests skip what a machine cannot do. In CI that would hide the loss of a whole backend, so the session fails instead."""
    if not os.environ.get("CI") or hasattr(session.config, "workerinput"):
        return
    from harness.backends.boxes.machine import abilities
    from harness.backends.virtual.support import why_not

    problems = [why_not(), abilities().boxes, abilities().disks]
    problems += [f"{name} is not installed" for name in ("cc", "gcc", "as", "go", "javac") if not shutil.which(name)]
    if any(problems):
        pytest.exit(f"CI needs every backend and compiler: {'; '.join(filter(None, problems))}", returncode=1)
