"""A signal or a kill changes no command's outcome, and leaves nothing behind."""

import os
import signal
import subprocess
import threading
import time
from contextlib import closing
from multiprocessing.context import ForkProcess

import pytest

from harness.paxos.meters.tcp_cluster import TcpCluster
from paxos_impl import Admin, Cluster, KeyValueStore, SetupError, serve
from paxos_impl.library import cluster as cluster_module
from paxos_impl.library import descriptors
from paxos_impl.library.identity import DirectoryLock
from paxos_impl.library.safety import forked, signals
from paxos_impl.library.safety.history import History, Owner
from paxos_impl.library.safety.snapshots import CheckedSnapshots
from paxos_impl.library.safety.state_sums import StateSums
from paxos_impl.process.files import DirectoryFiles
from tests.paxos_impl.library.one_store import OneStore
from tests.paxos_impl.library.safety.nodes import Till, edited
from tests.processes import wait_until


def signalled(number, then=lambda: None):
    def apply(self, operation):
        try:
            signal.raise_signal(number)
            then()
        except BaseException:
            return "interrupted"
        return "finished"

    return OneStore(edited(Till, apply=apply))


def exit_code_of(function):
    process = ForkProcess(target=function, daemon=True)
    process.start()
    process.join(60)
    return process.exitcode


@pytest.mark.parametrize(("handler", "code"), [(lambda *_: os._exit(7), 7), (signal.SIG_DFL, -signal.SIGTERM)])
def test_signal_takes_effect_after_the_command(tmp_path, handler, code):
    def node():
        signal.signal(signal.SIGTERM, handler)
        deferred = signals.DeferredSignals()
        with deferred:
            (tmp_path / "answer").write_text(signalled(signal.SIGTERM).call("run"))
            deferred.deliver()

    assert exit_code_of(node) == code
    assert (tmp_path / "answer").read_text() == "finished"


def test_hanging_command_ends_with_its_process(monkeypatch):
    def node():
        signal.signal(signal.SIGINT, signal.default_int_handler)
        with signals.DeferredSignals():
            signalled(signal.SIGINT, then=threading.Event().wait).call("run")
            os._exit(1)

    monkeypatch.setattr(signals, "GRACE_S", 0.01)
    assert exit_code_of(node) == 0


def test_examiner_without_a_reader_ends_silently(capfd):
    reader, writer = os.pipe()
    os.close(reader)
    assert exit_code_of(lambda: forked._run_child(bytes, writer, os.getppid())) == 0
    os.close(writer)
    assert capfd.readouterr().err == ""


def test_lock_is_awaited_only_briefly(tmp_path, monkeypatch):
    held = DirectoryLock(tmp_path)
    monkeypatch.setattr(descriptors, "_RELEASE_PAUSE_S", 0)
    with pytest.raises(SetupError, match="in use"):
        DirectoryLock(tmp_path)
    monkeypatch.setattr(descriptors, "time", type("Clock", (), {"sleep": lambda _: held.close()}))
    DirectoryLock(tmp_path).close()


def test_replicas_hold_no_pipe_to_another_process_and_keep_their_files_private(tmp_path):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as cat, Cluster(KeyValueStore, 1, tmp_path):
        cat.communicate(timeout=60)
    assert {path.stat().st_mode & 0o777 for path in tmp_path.glob("r0/*")} == {0o600}


@pytest.mark.slow
def test_closing_waits_for_a_slow_save(tmp_path, monkeypatch):
    def snapshot(self):
        if (tmp_path / "slow").exists():
            (tmp_path / "slow").unlink()
            time.sleep(3)
        return self.total

    monkeypatch.setattr(cluster_module, "_STOP_S", 2.0)
    with closing(Cluster(edited(Till, snapshot=snapshot), 1, tmp_path / "data")) as cluster:
        cluster.client(60).call("tip", 5)
        (tmp_path / "slow").touch()
    assert (tmp_path / "data/r0/parting-snapshot").exists()


@pytest.mark.slow
@pytest.mark.parametrize("version", [1, 2])
def test_killed_server_takes_changed_code_only_if_a_majority_runs_it(tmp_path, monkeypatch, version):
    """Otherwise a second changed server could outvote the last one that has the acknowledged state."""
    monkeypatch.setattr(CheckedSnapshots, "examine", lambda *_: None)  # as between two examinations
    monkeypatch.setattr(StateSums, "sum_if_rested", lambda *_: None)
    changed = edited(Till, code_version=version, worth=lambda self, amount: abs(amount))
    with TcpCluster(Till, directory=tmp_path, settings=None) as servers, servers.client(60) as client:
        addresses = list(servers.addresses.values())
        admin = Admin(addresses)

        def restart():
            servers.restart("r0")
            wait_until(lambda: admin.status().health == "healthy", "the server has started")

        client.call("tip", 5)
        wait_until(lambda: all(node.lag == 0 for node in admin.status().nodes), "all have the command")
        servers.kill("r0")
        with pytest.raises(SetupError, match="was not saved"):
            serve(changed, addresses[0], addresses, tmp_path / "r0")
        restart()
        assert client.call("add") == 5
        servers.kill("r0")
        with closing(DirectoryFiles(tmp_path / "r0")) as files:  # as if it had gone ahead, and must now go back
            History(files).set_owner(Owner("Till", 1, "other code"))
        restart()
