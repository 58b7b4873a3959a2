"""After a crash, every node repeats the acknowledged state or refuses, whatever the last command depends on."""

import copy
import importlib
import os
import random
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

from paxos_impl import Cluster, SetupError, StateMachine, connect
from paxos_impl.library.safety import origins
from paxos_impl.library.safety.parts import make_parts
from paxos_impl.library.safety.replay import try_replay
from paxos_impl.library.safety.snapshots import CheckedSnapshots
from paxos_impl.library.safety.state_sums import StateSums
from paxos_impl.library.safety.unverified import _reorder
from paxos_impl.library.stores import HistoryDiffers
from tests.paxos_impl.library.safety.nodes import Nodes, Till, edited, examine_in_a_millisecond

ALL = (0, 1, 2)
SHOP = """
import importlib, os, pathlib, random, time
from paxos_impl import StateMachine
HERE = pathlib.Path(__file__).parent
{head}
class Shop(StateMachine):
    total: int = 0
    names: set[str] = set()
    def stock(self) -> None:
        self.names.update("abcdefgh")
    def sell(self) -> None:
        {body}
    def sum(self) -> int:
        return self.total
"""
FILES = {
    "lib/tariff/__init__.py": "",
    "lib/tariff/tolls.py": "import functools, os\nTOLL = {0}\ndef toll(): return {0}\n"
    "@functools.cache\ndef cached(): return {0}\nclass Rule:\n    toll = {0}\n    def of(self): return {0}",
    "installed/levies/__init__.py": "from levies.rates import RATE\ndef levy(): return RATE",
    "installed/levies/rates.py": "RATE = {0}",
    "installed/levies-1.dist-info/METADATA": "",
    "app/toll.txt": "{0}",
}
DEPENDENCIES = {
    "function": ("from tariff.tolls import toll", "self.total += toll()"),
    "constant": ("from tariff.tolls import TOLL", "self.total += TOLL"),
    "module attribute": ("import tariff.tolls", "self.total += tariff.tolls.TOLL"),
    "decorated function": ("from tariff.tolls import cached", "self.total += cached()"),
    "class attribute": ("from tariff.tolls import Rule", "self.total += Rule.toll"),
    "object": ("from tariff.tolls import Rule\nRULES = {'a': Rule()}", "self.total += RULES['a'].of()"),
    "lazy import": ("lazy from tariff.tolls import TOLL", "self.total += TOLL"),
    "inner import": ("", "from tariff.tolls import TOLL; self.total += TOLL"),
    "computed import": ("", "self.total += importlib.import_module('tariff.' + 'tolls').toll()"),
    "package": ("import levies", "self.total += levies.levy()"),
    "file": ("", "self.total += int((HERE / 'toll.txt').read_text())"),
    "file at import": ("TOLL = int((HERE / 'toll.txt').read_text())", "self.total += TOLL"),
    "variable": ("", "self.total += int(os.getenv('SHOP_TOLL'))"),
    "variable at import": ("from os import environ\nTOLL = int(environ['SHOP_TOLL'])", "self.total += TOLL"),
}


class Project:
    """The class, a sibling folder and an installed package. Each ``load`` is like that of a new process."""

    def __init__(self, root, monkeypatch):
        self._root = root
        self._monkeypatch = monkeypatch
        monkeypatch.setattr(sys, "dont_write_bytecode", True)
        self.set_toll(1)
        for name in ("app", "lib", "installed"):
            monkeypatch.syspath_prepend(root / name)

    def set_toll(self, toll):
        self._monkeypatch.setenv("SHOP_TOLL", str(toll))
        for name, text in FILES.items():
            (self._root / name).parent.mkdir(parents=True, exist_ok=True)
            (self._root / name).write_text(text.format(toll))

    def write(self, head, body):
        (self._root / "app/toll_shop.py").write_text(SHOP.format(head=head, body=body))

    def unload(self):
        for name in [name for name in sys.modules if name.partition(".")[0] in ("toll_shop", "tariff", "levies")]:
            del sys.modules[name]
        origins._installed_directories.cache_clear()
        importlib.invalidate_caches()

    def load(self):
        self.unload()
        return importlib.import_module("toll_shop").Shop

    def crash_after_a_sale(self, has_snapshot=False):
        nodes = Nodes(self.load())
        self._started_ns = time.time_ns()
        time.sleep(0.02)  # a file's clock is coarse
        nodes.call("stock")
        nodes.settle()
        for node in ALL:
            if has_snapshot:
                nodes.learner(node).snapshots.take_snapshot()
            nodes.learner(node).examine = lambda: None  # as with a large state
        nodes.settle()
        nodes.call("sell")
        nodes.kill(*ALL)
        return nodes

    def refusals(self, nodes):
        found = {}
        for node in ALL:
            try:
                disk = copy.deepcopy(nodes.disks[node])
                try_replay(make_parts(self.load()), nodes.configs[node], disk, (), self._started_ns)
            except HistoryDiffers as error:
                found[node] = str(error)
        return found


@pytest.fixture
def project(tmp_path, monkeypatch):
    examine_in_a_millisecond(monkeypatch)
    made = Project(tmp_path, monkeypatch)
    yield made
    made.unload()


@pytest.fixture(params=[True, False], ids=["effect recorded", "effect not recorded"])
def is_recorded(request, monkeypatch):
    if not request.param:
        monkeypatch.setattr(StateSums, "sum_if_rested", lambda *_: None)
    return request.param


@pytest.mark.slow
@pytest.mark.nightly_except("*-function", "*-file", "*-variable", "*-lazy import")
@pytest.mark.parametrize("dependency", DEPENDENCIES)
def test_every_node_starts_until_a_dependency_changes(project, is_recorded, dependency):
    project.write(*DEPENDENCIES[dependency])
    nodes = project.crash_after_a_sale()
    assert project.refusals(nodes) == {}
    project.set_toll(2)
    refusals = project.refusals(nodes)
    assert list(refusals) == list(ALL)
    assert all("--accept-replay" in refusal for refusal in refusals.values())
    assert ("another state" in refusals[0]) == is_recorded


@pytest.mark.slow
def test_edit_of_what_the_last_command_does_not_use_is_harmless(project, is_recorded):
    volatile = "from tariff.tolls import toll\nSTARTED = time.time_ns()\n"
    project.write(volatile, "self.total += 1")
    nodes = project.crash_after_a_sale()
    project.set_toll(2)
    project.write(f"# A comment\n{volatile}", "self.total += 1\n    def tax(self) -> int: return toll() + STARTED")
    assert project.refusals(nodes) == {}


@pytest.mark.slow
@pytest.mark.parametrize(
    "body",
    [
        "self.total = ord(self.names.pop())",
        "self.total = ord(next(iter(self.names)))",
        "self.total = time.time_ns()",
        "self.total = random.getrandbits(60)",
    ],
)
def test_command_that_cannot_be_repeated_is_refused(project, monkeypatch, body):
    monkeypatch.setattr(StateSums, "sum_if_rested", lambda *_: None)
    project.write("", body)
    refusals = project.refusals(project.crash_after_a_sale(has_snapshot=True))
    assert ["another value" in refusal for refusal in refusals.values()] == [True] * 3


@pytest.mark.parametrize("size", [2, 3, 8, 50])
def test_reordered_set_has_another_first_member_whatever_the_hashes(size):
    generator = random.Random(size)
    for _ in range(200):
        members = {generator.getrandbits(60) for _ in range(size)}
        before = list(members)
        _reorder(members)
        assert members == set(before)
        assert next(iter(members)) != before[0]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "has_snapshot"), [("self.names.pop()", False), ("self.total = sum(map(ord, self.names))", True)]
)
def test_set_needs_no_operator_if_its_order_is_repeated_or_unimportant(project, is_recorded, body, has_snapshot):
    project.write("", body)
    assert project.refusals(project.crash_after_a_sale(has_snapshot)) == {}


@pytest.mark.parametrize("import_line", ["lazy from tariff.tolls import take", "inner", "computed"])
def test_state_of_a_module_that_is_imported_late_keeps_the_log(project, tmp_path, import_line):
    (tmp_path / "lib/tariff/tolls.py").write_text("taken = []\ndef take(): taken.append(1)")
    bodies = {
        "inner": "from tariff.tolls import take; take()",
        "computed": "importlib.import_module('tariff.' + 'tolls').take()",
    }
    project.write("" if import_line in bodies else import_line, bodies.get(import_line, "take()"))
    nodes = Nodes(project.load())
    nodes.call("sell")
    assert "taken" in nodes.learner(0).snapshots.examiner.examine().fault
    nodes.kill(*ALL)


def test_what_a_late_import_itself_registers_is_no_state(project, tmp_path):
    (tmp_path / "lib/tariff/__init__.py").write_text("from tariff.tolls import known\nknown.append(1)")
    (tmp_path / "lib/tariff/tolls.py").write_text("known = []")
    project.write("", "import tariff")
    nodes = Nodes(project.load())
    nodes.call("sell")
    assert nodes.learner(0).snapshots.examiner.examine().fault == ""
    nodes.kill(*ALL)


def test_sum_ignores_only_the_order_of_dictionaries():
    def sum_of(content):
        return StateSums().sum(edited(Till, snapshot=lambda self: content)())

    assert sum_of({"a": {1: 2, (3,): 4}, "b": 5}) == sum_of({"b": 5, "a": {(3,): 4, 1: 2}})
    different = [{"a": 1, "b": 2}, {"a": 2, "b": 1}, [1, 2], [2, 1], 2**70]
    assert len(set(map(sum_of, different)) - {None}) == len(different)


class Jar(StateMachine):
    coins: int = 0

    def drop(self) -> None:
        self.coins += int(os.environ.get("JAR_COINS", "1"))

    def count(self) -> int:
        return self.coins


def crashed_cluster(directory, monkeypatch):
    monkeypatch.setattr(CheckedSnapshots, "examine", lambda *_: None)
    cluster = Cluster(Jar, 3, directory)
    cluster.client(60).call("drop")
    for name in cluster.processes:
        cluster.kill(name)
    return cluster


@pytest.mark.slow
def test_cluster_takes_a_rewritten_command_that_its_leader_can_check(tmp_path, monkeypatch):
    def drop(self) -> None:
        self.coins += 1

    crashed_cluster(tmp_path, monkeypatch).close()
    with Cluster(edited(Jar, drop=drop), 3, tmp_path) as cluster:
        assert cluster.client(60).call("count") == 1


@pytest.mark.slow
def test_restart_without_a_running_majority_is_checked(tmp_path, monkeypatch):
    with crashed_cluster(tmp_path, monkeypatch) as cluster:
        monkeypatch.setenv("JAR_COINS", "2")
        for name in cluster.processes:
            with pytest.raises(SetupError, match="accept-replay"):
                cluster.restart(name)


@pytest.mark.slow
def test_server_repeats_the_order_of_a_set_after_a_crash(project, tmp_path, monkeypatch):
    project.write("", "self.total = int(''.join(self.names), 36)")
    monkeypatch.delenv("PYTHONHASHSEED", raising=False)
    monkeypatch.setenv("PAXOS_HOME", str(tmp_path / "home"))
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    command = [sys.executable, "-m", "paxos_impl", f"{tmp_path}/app/toll_shop.py:Shop"]
    command += [f"--address={address}", f"--addresses={address}", f"--directory={tmp_path / 'node'}"]
    totals = set()
    for operations in (["stock", "sell"], []):
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, cwd=Path(__file__).parents[4]) as server:
            try:
                assert any("is listening" in line for line in server.stderr)
                with connect(address, timeout_s=60) as client:
                    for operation in operations:
                        client.call(operation)
                    totals.add(client.call("sum"))
            finally:
                server.kill()
    assert len(totals) == 1
