"""Well-known databases, as they are, keep all acknowledged writes through power cuts of our disk; without syncs they do not."""

import os
import shutil
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import psutil
import pytest

from harness.backends.isolation.namespaces import Space, become_user, die_with_parent, enter, unshare
from harness.backends.isolation.network import make_shared_network
from harness.systems.bundled.etcd import CLIENTS, Etcd
from harness.systems.system import Cluster, Node
from tests.harness.programs.boxes.disk.conftest import Disk, inside

START_S = 60.0
LIVES = 6


class Redis:
    program = "redis-server"

    def __init__(self, folder: Path, sync: bool) -> None:
        self.command = ["redis-server", "--dir", str(folder), "--save", "", "--appendonly", "yes"]
        self.command += ["--appendfsync", "always" if sync else "no"]

    def ask(self, *words: str) -> str:
        with socket.create_connection(("127.0.0.1", 6379), timeout=5) as line:
            line.sendall(" ".join(words).encode() + b"\r\n")
            answer = line.recv(1000).decode()
        if answer.startswith("-"):
            raise OSError(answer)
        return answer.split("\r\n")[-2]

    def read(self) -> int:
        answer = self.ask("GET", "key")
        return 0 if answer == "$-1" else int(answer)

    def write(self, numbers: range) -> None:
        for number in numbers:
            assert self.ask("SET", "key", str(number)) == "+OK"


class OneEtcd:
    program = "etcd"

    def __init__(self, folder: Path, sync: bool) -> None:
        node = Node("n1", 0, "127.0.0.1", folder)
        self.system, self.cluster = Etcd(), Cluster((node,))
        self.command = [*self.system.command(node, self.cluster), *([] if sync else ["--unsafe-no-fsync"])]

    def client(self):
        with socket.create_connection(("127.0.0.1", CLIENTS), timeout=5):
            return self.system.connect(self.cluster.nodes[0], self.cluster)

    def read(self) -> int:
        return self.client().read("key") or 0

    def write(self, numbers: range) -> None:
        client = self.client()
        for number in numbers:
            client.write("key", number)


class Postgres:
    program = "postgres"

    def __init__(self, folder: Path, sync: bool) -> None:
        self.command = ["postgres", "-D", str(folder / "data"), "-k", "", "-c", f"fsync={'on' if sync else 'off'}"]
        make = ["initdb", "--auth=trust", "--username=me", "--no-instructions", str(folder / "data")]
        subprocess.run(make, check=True, stdout=subprocess.DEVNULL, preexec_fn=ordinary)

    def ask(self, *commands: str) -> str:
        """Each command is a transaction of its own."""
        line = ["psql", "-h", "127.0.0.1", "-U", "me", "-At", "-v", "ON_ERROR_STOP=1", "postgres"]
        line += [word for command in commands for word in ("-c", command)]
        run = subprocess.run(line, capture_output=True, text=True)
        if run.returncode:
            raise OSError(run.stderr)
        return run.stdout.strip()

    def read(self) -> int:
        self.ask("CREATE TABLE IF NOT EXISTS written (number int)")
        return int(self.ask("SELECT count(*) FROM written"))

    def write(self, numbers: range) -> None:
        self.ask(*(f"INSERT INTO written VALUES ({number})" for number in numbers))


def ordinary() -> None:
    """PostgreSQL does not run as root."""
    die_with_parent()
    become_user(1000, 1000)


def when_ready(ask: Callable[[], int], server: subprocess.Popen[bytes]) -> int:
    until = time.monotonic() + START_S
    while True:
        try:
            return ask()
        except OSError, ValueError:
            assert server.poll() is None, "the server ended by itself"
            assert time.monotonic() < until, "the server does not answer"
            time.sleep(0.05)


def kill_with_children(server: subprocess.Popen[bytes]) -> list[psutil.Process]:
    """Stop the server first and kill it last, so that it neither starts nor reaps a child in between."""
    parent = psutil.Process(server.pid)
    parent.suspend()
    os.waitid(os.P_PID, server.pid, os.WSTOPPED)
    family = [*parent.children(), parent]
    for process in family:
        process.kill()
    return family


def acknowledged_and_found(kind: type[Redis | OneEtcd | Postgres], place: Path, sync: bool) -> list[tuple[int, int]]:
    """After each of some power cuts under load."""
    unshare(Space.NETWORK)
    enter(make_shared_network([]), Space.NETWORK)
    disk = Disk(place)
    database, told, seen = kind(disk.folder, sync), 0, []
    for life in range(LIVES):
        with (place / "log").open("ab") as log:
            server = subprocess.Popen(database.command, stdout=log, stderr=log, preexec_fn=ordinary)
        seen.append((told, when_ready(database.read, server)))
        last = told + 10 + 7 * life
        database.write(range(told + 1, last + 1))
        told = last
        family = kill_with_children(server)
        disk.control.power_off()
        server.wait()
        psutil.wait_procs(family)
        disk.control.power_cut(("lost", "torn", "scattered")[life % 3], str(life))
    return seen


def installed(kind: type, *marks: pytest.MarkDecorator) -> pytest.param:
    missing = pytest.mark.skipif(shutil.which(kind.program) is None, reason=f"{kind.program} is not installed")
    return pytest.param(kind, marks=[missing, *marks])


@pytest.mark.slow
@pytest.mark.parametrize(
    "kind", [installed(Redis), installed(OneEtcd, pytest.mark.nightly), installed(Postgres, pytest.mark.nightly)]
)
@inside
def test_database_keeps_acknowledged_writes_after_power_cut(tmp_path: Path, kind: type) -> None:
    seen = acknowledged_and_found(kind, tmp_path, sync=True)
    assert all(told == found for told, found in seen), seen


@pytest.mark.slow
@pytest.mark.parametrize("kind", [installed(Redis)])
@inside
def test_without_syncs_writes_are_lost(tmp_path: Path, kind: type) -> None:
    seen = acknowledged_and_found(kind, tmp_path, sync=False)
    assert any(found < told for told, found in seen), seen
