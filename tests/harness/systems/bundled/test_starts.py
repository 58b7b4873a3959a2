"""Every bundled system starts and serves its clients, in both backends, as root and as an ordinary user.

A system that is not installed is skipped. In `make nightly` that fails, so a new one needs a way to install it.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from harness.backends.probe.abilities import why_no_boxes, why_no_virtual_time
from harness.backends.probe.advice import TUN
from harness.systems.loading.find import BUNDLED
from tests.journeys import unprivileged
from tests.journeys.installation import ROOT
from tests.journeys.user import PATIENCE_S, UID, hand_over

pytestmark = pytest.mark.nightly
WHY_UNAVAILABLE = {"boxes": why_no_boxes, "virtual": why_no_virtual_time}
MAELSTROM_NODE = ROOT / "tests/harness/foreign/maelstrom/nodes/node.py"
USER_ERROR = 2
MAY_FAIL = {"pyraft": {"linearizability"}, "tarantool": {"linearizability", "durability"}}
"""The checks that a system can fail without any fault.

The followers of pyraft serve stale reads. Tarantool's masters replicate asynchronously, and do not resolve conflicts.
"""


def short_run(system, backend):
    """The arguments of `torture` for a second without faults."""
    if system == "maelstrom":  # it has its own command, and its own real-time backend
        chosen = ["--backend", backend] if backend == "virtual" else []
        return ["maelstrom", "--bin", MAELSTROM_NODE, "-w", "echo", "--time-limit", 1, *chosen]
    # One slow client, because some systems promise little about concurrent operations.
    load = ["--duration", "1s", "--clients", 1, "--rate", 20]
    return ["run", "--system", system, "--backend", backend, "--faults", "none", "--seed", 1, *load]


def call(*words, cwd):
    return subprocess.run(list(map(str, words)), cwd=cwd, capture_output=True, text=True, timeout=PATIENCE_S)


@pytest.fixture
def home():
    with tempfile.TemporaryDirectory(prefix="starts-") as folder:  # other users cannot enter pytest's directories
        yield Path(folder)


@pytest.fixture(params=["root", "user"])
def as_account(request, home):
    """The words that run a command as root, or as an ordinary user."""
    is_root = os.geteuid() == 0
    if is_root == (request.param == "root"):
        yield []
    elif is_root:
        hand_over(home)
        readable = [home, ROOT, sys.prefix, sys.base_prefix]
        yield ["unshare", "--mount", sys.executable, "-IS", unprivileged.__file__, UID, *readable, "--"]
    elif os.environ.get("NIGHTLY"):  # it has used sudo already, to install programs
        sudo = ["sudo", "--non-interactive"]
        yield [*sudo, "env", "PYTHONDONTWRITEBYTECODE=1"]
        subprocess.run([*sudo, "chown", "--recursive", str(os.geteuid()), home], check=True)
    else:
        pytest.skip("needs root")


@pytest.mark.parametrize("backend", WHY_UNAVAILABLE)
@pytest.mark.parametrize("system", BUNDLED)
def test_bundled_system_starts_and_serves(system, backend, as_account, home):
    if why := WHY_UNAVAILABLE[backend]():
        pytest.skip(why)
    if (system, backend) == ("rabbitmq", "boxes") and call(*as_account, "test", "-w", TUN, cwd=home).returncode:
        pytest.skip(f"without {TUN} the nodes share their ports, but each needs its own Erlang port mapper")
    environment = ["env", f"HOME={home}", f"PATH={os.environ['PATH']}"]
    command = [*as_account, *environment, sys.executable, "-m", "harness", *short_run(system, backend)]

    ended = call(*command, cwd=home)

    output = ended.stdout + ended.stderr
    if ended.returncode == USER_ERROR and ("install it:" in output or "pip install" in output):
        pytest.skip(output)
    assert ended.returncode in (0, 1), output
    results = json.loads((home / "store/latest/results.json").read_text())
    failed = {check["name"] for check in results["checks"] if check["verdict"] == "FAIL"}
    assert failed <= MAY_FAIL.get(system, set()), output
    assert results["counts"]["by_type"]["ok"] > 0
