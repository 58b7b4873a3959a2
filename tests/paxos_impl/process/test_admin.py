"""An operator's commands, on the tests' own servers on the loopback interface."""

import json
import multiprocessing
import re
import shlex
import shutil
import sys
from contextlib import closing
from pathlib import Path

import pytest

from benchmarks.peers import free_ports
from paxos_impl import Admin, NotExecuted, SetupError, backup_directory, connect, init_directory, restore
from paxos_impl.library.tcp.command_line import main
from paxos_impl.library.tcp.machine_loader import load_machine
from tests.processes import wait_until

PATIENCE_S = 60
GUIDE = Path(__file__).parents[3] / "docs/guides/operate-a-cluster.md"


class Servers:
    def __init__(self):
        self.addresses = [f"127.0.0.1:{port}" for port in free_ports(6)]
        self.founders = ",".join(self.addresses[:3])
        self.admin = Admin(self.addresses, timeout_s=PATIENCE_S)
        self.processes = {}
        Path("data").mkdir(exist_ok=True)

    def run(self, name, words):
        self.processes[name] = multiprocessing.get_context("fork").Process(target=lambda: sys.exit(main(words)))
        self.processes[name].start()

    def start(self, node, *options):
        words = [f"--address={self.addresses[node]}", f"--addresses={self.founders}", f"--directory=data/{node}"]
        self.run(node, [*words, "--snapshot-every=30", *options])

    def kill(self, *nodes):
        for node in nodes:
            self.processes[node].kill()
            self.processes[node].join()

    def exit_code(self, node):
        self.processes[node].join(PATIENCE_S)
        return self.processes[node].exitcode

    def call(self, *command, nodes=range(3)):
        with connect([self.addresses[node] for node in nodes], timeout_s=PATIENCE_S) as client:
            return client.call(*command)

    def await_health(self, health="healthy"):
        wait_until(lambda: self.admin.status().health == health, f"the cluster was {health}")

    def close(self):
        self.kill(*self.processes)


@pytest.fixture
def servers(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with closing(Servers()) as made:
        for node in range(3):
            made.start(node)
        made.call("write", "k", "v")
        made.await_health()
        yield made


@pytest.mark.slow
def test_status_follows_the_loss_of_nodes(servers, capsys):
    def status():
        code = main(["status", f"--addresses={servers.addresses[0]}", "--json"])
        return code, json.loads(capsys.readouterr().out)

    code, found = status()
    assert (code, found["members"]) == (0, ["r0", "r1", "r2"])
    assert [node["name"] for node in found["nodes"] if node["role"] == "leader"] == [found["leader"]]
    servers.kill(2)
    servers.await_health("degraded")
    code, found = status()
    assert (code, found["nodes"][2]["role"]) == (3, "unreachable")
    servers.kill(1)
    with pytest.raises(NotExecuted):  # even if r0 still believes that it leads
        Admin(servers.founders, timeout_s=0.5).backup("backup")
    assert not Path("backup").exists()
    servers.await_health("unavailable")
    code, found = status()
    assert (code, found["leader"], found["nodes"][0]["role"]) == (1, None, "follower")


@pytest.mark.slow
def test_all_founders_can_be_replaced(servers, capfd):
    newcomers = (3, 4, 5)
    for node in newcomers:
        servers.start(node, "--join")
    for node in newcomers:
        servers.admin.add(servers.addresses[node])
    for node in range(3):
        servers.admin.remove(f"r{node}")
        servers.kill(node)
    servers.await_health()
    assert "are the nodes [3, 4, 5]" in capfd.readouterr().err
    servers.kill(*newcomers)
    servers.start(3, "--join")
    servers.start(5, f"--addresses={','.join(servers.addresses[3:])}")
    assert servers.call("read", "k", nodes=newcomers) == "v"
    assert servers.admin.status().members == ["r3", "r4", "r5"]
    with pytest.raises(SetupError, match="has no node r9"):
        servers.admin.remove("r9")

    servers.admin.backup("backup")
    servers.kill(*newcomers)
    restore("backup", "alone", servers.addresses[0], servers.addresses[:1])
    servers.start(0, "--directory=alone", f"--addresses={servers.addresses[0]}")
    servers.start(1, "--directory=second", "--join")
    servers.admin.add(servers.addresses[1])
    servers.admin.remove("r0")
    servers.kill(0)
    assert servers.call("read", "k") == "v"


@pytest.mark.slow
def test_dead_node_is_replaced_and_its_successor_can_lose_its_directory(servers):
    servers.kill(0)
    servers.start(3, "--join")
    servers.admin.add("r3")
    servers.admin.remove("r0")
    servers.kill(3)
    shutil.rmtree("data/3")
    servers.start(3, "--join")
    servers.await_health()
    servers.kill(1)
    assert servers.call("read", "k") == "v"


@pytest.mark.slow
def test_old_node_cannot_join_the_cluster_that_was_restored_from_its_directory(servers):
    servers.kill(0, 1)
    with pytest.raises(SetupError, match="in use"):
        backup_directory("data/2", "backup")
    servers.kill(2)
    backup_directory(["data/1", "data/2"], "backup")
    for node in (0, 1):
        restore("backup", f"new/{node}", servers.addresses[node], servers.founders)
        servers.start(node, f"--directory=new/{node}")
    servers.start(2)
    assert servers.exit_code(2) == 1
    servers.start(2, "--directory=new/2", "--rejoin")
    servers.await_health()
    servers.kill(0)
    assert servers.call("read", "k") == "v"


@pytest.mark.slow
@pytest.mark.parametrize("node", [0, 2], ids=["calling", "called"])
def test_emptied_node_stops_and_stays_stopped(servers, node):
    servers.kill(node)
    shutil.rmtree(f"data/{node}")
    init_directory(servers.addresses[node], servers.founders, f"data/{node}")
    servers.start(node)
    assert servers.exit_code(node) == 1
    servers.kill(0, 1, 2)
    servers.start(node)
    assert servers.exit_code(node) == 2


@pytest.mark.slow
def test_node_rejoins_although_its_clock_was_set_back(servers, monkeypatch):
    for now_ns in (2 * 10**18, 10**18):
        monkeypatch.setattr("time.time_ns", lambda now_ns=now_ns: now_ns)
        servers.kill(1)
        shutil.rmtree("data/1")
        servers.start(1, "--rejoin")
        servers.await_health()
    servers.kill(0)
    assert servers.call("read", "k") == "v"


@pytest.mark.slow
def test_commands_of_the_guide_work(servers):
    text = GUIDE.read_text().replace("\\\n", " ")
    text = re.sub(r"127\.0\.0\.1:700(\d)", lambda found: servers.addresses[int(found[1])], text)
    for line in re.findall(r"^\$ python -m paxos_impl (.*)", text, re.MULTILINE):
        words = shlex.split(line.replace("$NODES", servers.founders).replace("$NEW", servers.addresses[5]))
        if "backup" in words and "--directory" in words:
            servers.kill(1)
        if words[-1] == "&":
            servers.run(line, words[:-1])
        else:
            assert main(words) == 0, line
    assert servers.call("read", "k", nodes=[5]) == "v"


def test_status_without_any_node_says_why(capsys):
    (port,) = free_ports(1)
    assert main(["status", f"--addresses=127.0.0.1:{port}"]) == 1
    assert f"127.0.0.1:{port}: Connection refused" in capsys.readouterr().out


@pytest.mark.parametrize("stem", ["my_machine", "json"])
def test_file_is_loaded_as_a_module_that_replaces_no_other(stem, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    (tmp_path / f"{stem}.py").write_text("class Machine: pass")
    machine = load_machine(f"{tmp_path}/{stem}.py:Machine")
    assert sys.modules.pop(machine.__module__).Machine is machine
    assert sys.modules["json"] is json
