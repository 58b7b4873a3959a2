"""A user's state machine in a cluster of local processes."""

import multiprocessing
import shutil
import subprocess
import sys

import psutil
import pytest

from paxos_impl import (
    Cluster,
    CommandFailed,
    KeyValueStore,
    NodeFailed,
    NotExecuted,
    OutcomeUnknown,
    Settings,
    SetupError,
    StateMachine,
)
from tests.paxos_impl.process.machines import Journal

PATIENCE_S = 60
SMALL_LOG = Settings(snapshot_every=10)


@pytest.mark.slow
@pytest.mark.parametrize("separate_roles", [False, True])
def test_every_command_runs_once_through_kills_snapshots_and_a_restart(tmp_path, separate_roles):
    with Cluster(Journal, 3, tmp_path, separate_roles=separate_roles, settings=SMALL_LOG) as cluster:
        assert all(isinstance(process, multiprocessing.process.BaseProcess) for process in cluster.processes.values())
        names = list(cluster.processes)
        positions = []
        for _, position in cluster.client(PATIENCE_S).call_many((("add", value) for value in range(900)), at_once=4):
            positions.append(position)
            if len(positions) % 90 == 0:
                cluster.restart(names[len(positions) // 90 % len(names)])
    assert sorted(positions) == list(range(1, 901))
    assert list(tmp_path.glob("*/checkpoint-*"))
    with Cluster(Journal, 3, tmp_path, separate_roles=separate_roles) as cluster:
        assert sorted(cluster.client(PATIENCE_S).call("values")) == list(range(900))


def test_errors_of_one_command_do_not_harm_the_cluster():
    with Cluster(Journal, nodes=1) as cluster:
        client = cluster.client(PATIENCE_S)
        with pytest.raises(
            CommandFailed, match=r"Journal.apply\('fail'\) raised KeyError at machines.py:\d+"
        ) as raised:
            client.call("fail")
        assert raised.value.may_have_happened
        with pytest.raises(CommandFailed, match="result that cannot be encoded"):
            client.call("object")
        with pytest.raises(CommandFailed, match="the limit is 1,048,576"):
            client.call("bytes", 2 << 20)
        for command in (("add", object()), ("add", bytes(1 << 18)), (5,)):
            with pytest.raises(NotExecuted) as raised:
                client.call(*command)
            assert not raised.value.may_have_happened
        assert client.call("add", (1, 2)) == 1
        assert client.call("values") == [[1, 2]]
    with pytest.raises((NotExecuted, OutcomeUnknown), match="closed"):
        client.call("values")


def test_call_many_goes_on_after_commands_that_cannot_be_sent():
    with Cluster(Journal, nodes=1) as cluster:
        results = dict(cluster.client(PATIENCE_S).call_many([("add", object())] * 5 + [("add", 1)], at_once=2))
    assert [type(results[index]) for index in range(6)] == [NotExecuted] * 5 + [int]


def test_key_value_store_is_a_state_machine():
    with Cluster(KeyValueStore, nodes=1) as cluster:
        client = cluster.client(PATIENCE_S)
        client.call("write", "k", "old")
        assert client.call("cas", "k", "old", "new") == [True, "old"]
        assert client.call("multi", [["is", "k", "new"]], [["read", "k", None]], []) == [True, ["new"]]
        with pytest.raises(CommandFailed, match="is a string"):
            client.call("write", "k", 5)


@pytest.mark.slow
def test_command_without_a_majority_has_an_unknown_outcome_only_if_it_was_sent():
    with Cluster(Journal) as cluster:
        client = cluster.client(timeout_s=3)
        while not isinstance(next(client.call_many([("values",)]))[1], list):
            pass  # a busy machine may need longer for the first election
        cluster.kill("r0")
        cluster.kill("r1")
        with pytest.raises(OutcomeUnknown, match="not running: r0, r1"):
            client.call("add", 1)
        with pytest.raises(NotExecuted):
            cluster.client(timeout_s=0.3).call("add", 2)  # it cannot even open a session


@pytest.mark.slow
def test_replicas_with_different_results_stop_and_name_the_operation():
    expected = r"got other results than .* 'pid'"
    with pytest.raises(NodeFailed, match=expected), Cluster(Journal) as cluster:
        client = cluster.client(timeout_s=2)
        while sum(process.is_alive() for process in cluster.processes.values()) > 1:
            list(client.call_many([("pid",)]))
        with pytest.raises((NotExecuted, OutcomeUnknown), match=expected):
            client.call("values")


@pytest.mark.slow
def test_replica_with_a_deleted_directory_rejoins_and_votes_again(tmp_path):
    with Cluster(Journal, 3, tmp_path, settings=SMALL_LOG) as cluster:
        client = cluster.client(PATIENCE_S)
        for value in range(200):
            client.call("add", value)
        assert isinstance(
            next(client.call_many([("fail",)]))[1], CommandFailed
        )  # replicas must not differ over its text
        cluster.kill("r1")
        shutil.rmtree(tmp_path / "r1")
        cluster.restart("r1")
        assert not (tmp_path / "r1" / "marker-0").exists()
        while not list(tmp_path.glob("r1/marker-*-*")):
            client.call("values")
        cluster.kill("r0")
        assert client.call("add", "last") == 201


class Unsaveable(Journal):
    def snapshot(self):
        return [object()] if self.values else []


def test_failing_snapshot_is_a_warning_and_the_replica_goes_on():
    with (
        pytest.warns(Warning, match=r"Unsaveable\.snapshot returned what cannot be encoded"),
        Cluster(Unsaveable, nodes=1, settings=SMALL_LOG) as cluster,
    ):
        client = cluster.client(PATIENCE_S)
        assert [client.call("add", 1) for _ in range(25)] == list(range(1, 26))


class Incomplete(StateMachine):
    def apply(self, operation):
        pass


class BadRestore(Journal):
    def restore(self, snapshot):
        self.values = snapshot["values"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ((Journal(),), "not an instance"),
        ((dict,), "must be a subclass"),
        ((Incomplete,), "restore"),
        ((BadRestore,), "BadRestore.restore raised TypeError"),
        ((Journal, 0), "1 to 15 nodes"),
        ((Journal, 3, "/proc/no/such"), "cannot use the directory"),
    ],
)
def test_mistakes_are_refused_before_a_process_starts(arguments, message):
    with pytest.raises(SetupError, match=message):
        Cluster(*arguments)
    assert not [child for child in multiprocessing.active_children() if child.name in ("router", "r0")]


def test_directory_serves_one_cluster_of_one_size(tmp_path):
    with Cluster(Journal, 1, tmp_path), pytest.raises(SetupError, match="in use"):
        Cluster(Journal, 1, tmp_path)
    with pytest.raises(SetupError, match="holds the nodes r0, not r0, r1, r2"):
        Cluster(Journal, 3, tmp_path)
    identity = tmp_path / "r0" / ".identity"
    identity.write_bytes(identity.read_bytes().replace(b'"incarnation":1', b'"incarnation":0'))
    with pytest.raises(SetupError, match="damaged"):
        Cluster(Journal, 1, tmp_path)


@pytest.mark.slow
def test_agents_exit_when_their_parent_is_killed(tmp_path):
    code = (
        "import sys; from paxos_impl import Cluster, KeyValueStore\n"
        "clusters = [Cluster(KeyValueStore, 3, f'{sys.argv[1]}/{name}') for name in 'ab']\n"
        "clusters[0].restart('r0'); print(flush=True); input()"
    )
    with subprocess.Popen(
        [sys.executable, "-c", code, tmp_path], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as parent:
        parent.stdout.readline()
        assert len(psutil.Process(parent.pid).children()) == 8
        parent.kill()
        assert parent.communicate(timeout=PATIENCE_S)[0] == b""  # the pipe ends when the last of them has exited


def test_directory_of_one_node_is_not_taken_for_an_empty_cluster(tmp_path):
    Cluster(Journal, 1, tmp_path).close()
    with pytest.raises(SetupError, match="single node r0"):
        Cluster(Journal, 1, tmp_path / "r0")
