"""Nodes and directories of the library's earlier releases, which are taken from the git history."""

import contextlib
import os
import shutil
import socket
import subprocess
import sys
import threading
import time
from dataclasses import replace
from pathlib import Path

import pytest

from paxos_impl import Cluster, KeyValueStore, SetupError, backup_directory, connect, restore
from paxos_impl.library.tcp.options import tls_contexts
from tests.paxos_impl.library.safety.designs import Design, module_of, source_with_edition
from tests.paxos_impl.process import machines
from tests.paxos_impl.process.test_tcp import make_certificate

pytestmark = pytest.mark.slow

FIRST, TYPED, WITH_SCHEMA = "59b63bc1", "836d97cc", "e597d581"
OLDEST_PEER = "070f097c"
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
FILL_TYPED = """
import sys
from paxos_impl import Cluster, Settings
with Cluster(Shop, 3, sys.argv[1] + "/data", settings=Settings(snapshot_every=7)) as cluster:
    client = cluster.client(60)
    for serial in range(9):
        client.call("put", Item(serial, Status.DONE))
    cluster.backup(sys.argv[1] + "/backup", 60)
"""
FILL_AT_FIRST_LEVEL = """
import sys
from paxos_impl import Cluster, KeyValueStore
from paxos_impl.process.safety.versions import UpgradingProposer  # its place in that release
UpgradingProposer.is_unanimous = lambda self: False  # as when a member starts late
with Cluster(KeyValueStore, 3, sys.argv[1] + "/data") as cluster:
    call = cluster.client(60).call
    call("write", "kept", "1")
    call("delete", "lock")
    assert call("cas", "lock", None, "ann") == [False, {"tombstone": None}]
    cluster.backup(sys.argv[1] + "/backup", 60)
"""
FILL_FROZEN = """
import sys
from paxos_impl import Cluster, StateMachine
class Flags(StateMachine):
    values: frozendict[str, int] = frozendict()
    def put(self, name: str) -> int:
        self.values |= {name: 1}
        return len(self.values)
with Cluster(Flags, 3, sys.argv[1]) as cluster:
    assert cluster.client(60).call("put", sys.argv[2]) == int(sys.argv[2])
    if sys.argv[2] == "3":
        assert cluster.status().health == "healthy"
"""


@pytest.fixture(scope="module")
def release(request, tmp_path_factory):
    others = [] if request.param == OLDEST_PEER else ["harness/__init__.py", "harness/_compat"]
    command = ["git", "archive", request.param, "paxos_impl", *others]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip("this clone has no history")
    directory = tmp_path_factory.mktemp("release")
    subprocess.run(["tar", "x"], input=archive.stdout, cwd=directory, check=True)
    return directory


def at_night(*commits):
    return [pytest.param(commit, marks=pytest.mark.nightly) for commit in commits]


def start_python(source, *words):
    return subprocess.Popen([sys.executable, *words], cwd=source, env={**os.environ, "PYTHONPATH": str(source)})


@pytest.mark.parametrize("release", [FIRST, *at_night(TYPED, WITH_SCHEMA)], indirect=True)
@pytest.mark.parametrize("snapshot_every", ["10", "5000"])
def test_old_directory_opens_only_with_its_class(release, tmp_path, tmp_path_factory, snapshot_every):
    assert start_python(release, "-c", FILL, machines.__file__, tmp_path, snapshot_every).wait(PATIENCE_S) == 0
    with pytest.raises(SetupError, match="unchanged"):
        Cluster(KeyValueStore, 3, tmp_path)
    backup = tmp_path_factory.mktemp("backup")
    backup_directory(tmp_path, backup / "file")
    restore(backup / "file", backup / "restored")
    for directory in (tmp_path, tmp_path, backup / "restored"):
        with Cluster(machines.Journal, 3, directory) as cluster:
            assert cluster.client(PATIENCE_S).call("values") == list(range(25))


@pytest.mark.parametrize("release", [OLDEST_PEER], indirect=True)
def test_commands_that_were_logged_at_the_first_level_keep_their_effect(release, tmp_path):
    assert start_python(release, "-c", FILL_AT_FIRST_LEVEL, tmp_path).wait(PATIENCE_S) == 0
    restore(tmp_path / "backup", tmp_path / "restored")
    for name in ("data", "restored"):
        with Cluster(KeyValueStore, 3, tmp_path / name) as cluster:
            call = cluster.client(PATIENCE_S).call
            assert call("read", "kept") == "1"
            assert call("cas", "lock", None, "bob") == [True, None]


@pytest.mark.parametrize("release", [OLDEST_PEER], indirect=True)
def test_frozendict_of_an_old_directory_continues(release, tmp_path):
    for count, source in enumerate((release, ROOT, ROOT), 1):
        assert start_python(source, "-c", FILL_FROZEN, tmp_path, str(count)).wait(PATIENCE_S) == 0


@pytest.mark.parametrize("release", [TYPED, *at_night(WITH_SCHEMA)], indirect=True)
def test_typed_directory_and_backup_keep_their_meaning(release, tmp_path):
    design = Design("dataclass", "dict[int, Item] = {}", (("status", "Status"),))
    assert start_python(release, "-c", source_with_edition(design) + FILL_TYPED, tmp_path).wait(PATIENCE_S) == 0
    restore(tmp_path / "backup", tmp_path / "restored")
    for version in (1, 2):
        with pytest.raises(SetupError, match=r"[sS]tatus"):
            Cluster(module_of(replace(design, members=("DONE", "OPEN"), version=version)).Shop, 3, tmp_path / "data")
    for name in ("data", "restored"):
        for code in (design, replace(design, fields=(*design.fields, ("note", "str")))):
            shop = module_of(code)
            with Cluster(shop.Shop, 3, tmp_path / name) as cluster:
                client = cluster.client(PATIENCE_S)
                client.call("pay", 0, 0)
                assert client.call("content") == ([shop.Item(serial, shop.Status.DONE) for serial in range(9)], 0)


@pytest.mark.parametrize("release", [OLDEST_PEER], indirect=True)
@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
def test_rolling_upgrade_with_tls_under_load_keeps_every_command(release, tmp_path):
    certificate = make_certificate(tmp_path, "trusted")
    with contextlib.ExitStack() as listeners:
        ports = [listeners.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(3)]
    addresses = [f"localhost:{port}" for port in ports]
    positions = []
    done = threading.Event()

    def start(source, node):
        options = [f"--address={addresses[node]}", f"--addresses={','.join(addresses)}", "--snapshot-every=20"]
        options += [f"--certificate={certificate}", f"--ca={certificate}"]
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
    client = connect(addresses, ssl=tls_contexts(certificate, None, certificate)["peer_ssl"], timeout_s=PATIENCE_S)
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
