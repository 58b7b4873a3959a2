"""Nodes and directories of the library's first release, which is taken from the git history."""

import contextlib
import os
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

from paxos_impl import Cluster, KeyValueStore, SetupError, connect
from tests.paxos_impl.process import machines

pytestmark = pytest.mark.slow

RELEASE = "59b63bc1"
ROOT = Path(__file__).parents[4]
PATIENCE_S = 60
FILL = """
import runpy, sys
from paxos_impl import Cluster, Settings
file, directory, snapshot_every = sys.argv[1:]
with Cluster(runpy.run_path(file)["Journal"], 3, directory, settings=Settings(snapshot_every=int(snapshot_every))) as c:
    client = c.client(60)
    for value in range(25):
        client.call("add", value)
"""


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    command = ["git", "archive", RELEASE, "paxos_impl", "harness"]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip("this clone has no history")
    directory = tmp_path_factory.mktemp("release")
    subprocess.run(["tar", "x"], input=archive.stdout, cwd=directory, check=True)
    return directory


def start_python(source, *words):
    return subprocess.Popen([sys.executable, *words], cwd=source, env={**os.environ, "PYTHONPATH": str(source)})


@pytest.mark.parametrize("snapshot_every", ["10", "5000"])
def test_old_directory_opens_only_with_its_class(release, tmp_path, snapshot_every):
    assert start_python(release, "-c", FILL, machines.__file__, tmp_path, snapshot_every).wait(PATIENCE_S) == 0
    assert not list(tmp_path.glob("*/history"))
    with pytest.raises(SetupError, match="unchanged"):
        Cluster(KeyValueStore, 3, tmp_path)
    for _ in range(2):
        with Cluster(machines.Journal, 3, tmp_path) as cluster:
            assert cluster.client(PATIENCE_S).call("values") == list(range(25))


def test_rolling_upgrade_under_load_keeps_every_command(release, tmp_path):
    with contextlib.ExitStack() as listeners:
        ports = [listeners.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(3)]
    addresses = [f"127.0.0.1:{port}" for port in ports]
    positions = []
    done = threading.Event()

    def start(source, node):
        options = [f"--address={addresses[node]}", f"--addresses={','.join(addresses)}", "--snapshot-every=20"]
        machine = f"{machines.__file__}:Journal"
        return start_python(source, "-m", "paxos_impl", machine, f"--directory={tmp_path / str(node)}", *options)

    def write():
        while not done.wait(0.005):
            positions.append(client.call("add", len(positions)))

    def await_commands():
        wanted = len(positions) + 150
        while len(positions) < wanted:
            assert writer.is_alive()
            time.sleep(0.05)
        assert [process.poll() for process in running] == [None] * 3

    running = [start(release, node) for node in range(3)]
    client = connect(addresses, timeout_s=PATIENCE_S)
    writer = threading.Thread(target=write)
    writer.start()
    try:
        with_one_rollback = [(0, ROOT), (1, ROOT), (0, release), (2, ROOT), (0, ROOT), (1, ROOT)]
        for node, source in with_one_rollback:
            await_commands()
            running[node].terminate()
            running[node].wait(PATIENCE_S)
            running[node] = start(source, node)
        await_commands()
        done.set()
        writer.join()
        assert positions == list(range(1, len(positions) + 1))
        assert client.call("values") == list(range(len(positions)))
    finally:
        done.set()
        for process in running:
            process.kill()
            process.wait()
        client.close()
