"""Each operation of the Paxos and its library that writes durable files, with a power cut after it has returned.

This file is the list of those operations: ``tests/test_durable_writes.py`` fails if it leaves out a write.
"""

import os
import shutil
import sys
from contextlib import closing, contextmanager
from unittest import mock

import pytest

import paxos_impl
from nemesis.plan import Cluster
from paxos_impl import Settings
from paxos_impl.library.admin.backup_file import read_backup, write_backup
from paxos_impl.library.admin.contents import Contents
from paxos_impl.library.admin.restoring import restore
from paxos_impl.library.admin.salvage import backup_directory
from paxos_impl.library.home import HOME_VARIABLE
from paxos_impl.library.identity import FILE_NAME, begin_incarnation, open_identity, read_identity, skip_incarnations
from paxos_impl.library.local_directories import begin_incarnations
from paxos_impl.library.safety.history import FILE_NAME as HISTORY_NAME
from paxos_impl.library.safety.history import History
from paxos_impl.library.safety.parts import make_parts
from paxos_impl.library.safety.replay import ReadOnlyFiles
from paxos_impl.library.tcp.credentials import SECRET_VARIABLE, Secret
from paxos_impl.messages import Command
from paxos_impl.process.files import PADDING_BYTES, DirectoryFiles
from paxos_impl.storage.log import LARGE_BYTES, Log, RoundRecord
from paxos_impl.storage.marker import FIRST_MARKER
from tests.paxos_impl.conftest import ELECTION_NS, HandCluster
from tests.paxos_impl.library.safety.nodes import CLIENT, SECOND_NS, Nodes
from tests.paxos_impl.process import test_admission as admission
from tests.paxos_impl.process.machines import Journal
from tests.paxos_impl.process.volatile_disk import tree_of, volatile_disk
from tests.paxos_impl.test_member_changes import ask, members_of

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
NAMES = ["r0", "r1", "r2"]
PATIENCE_S = 60


@pytest.fixture
def disk(tmp_path):
    with volatile_disk(tmp_path) as disk:
        yield disk


@contextmanager
def loses_nothing(disk):
    """The block must write something, and a power cut at its end must undo none of that."""
    disk.sync_all()
    before = tree_of(disk.root)
    yield
    written = tree_of(disk.root)
    assert written != before
    disk.cut_power()
    assert tree_of(disk.root) == written, "a power cut has undone a part of the operation"


@contextmanager
def replaces_atomically(disk, name):
    """A power cut just before any sync must leave the old or the new content of this file."""
    contents = []
    old = (disk.root / name).read_bytes()
    with loses_nothing(disk):
        disk.before_sync = lambda: contents.append(disk.synced_content(disk.root / name))
        yield
    assert set(contents) <= {old, (disk.root / name).read_bytes()}


def contents_with(text):
    return Contents(3, 0, b"", [(Command(1, 1, 1, "call", text, b"\x90"),)], history=b"\nsome history")


# -- backups ------------------------------------------------------------------------------------------------------------


def test_backup_replaces_an_earlier_one(disk):
    write_backup(disk.root / "backup", contents_with("old"))
    with replaces_atomically(disk, "backup"):
        write_backup(disk.root / "backup", contents_with("new"))


def test_backup_of_stopped_nodes(disk):
    nodes = NodesOnDisk(disk)
    nodes.call("add", "saved")
    nodes.kill(0, 1, 2)
    with loses_nothing(disk):
        slot = backup_directory([disk.root / name for name in NAMES], disk.root / "backup")
    assert read_backup(disk.root / "backup")[0].slot == slot


def test_restore_of_a_cluster(disk):
    write_backup(disk.root / "backup", contents_with("add"))
    with loses_nothing(disk):
        restore(disk.root / "backup", disk.root / "cluster")


def test_restore_of_one_node(disk):
    write_backup(disk.root / "backup", contents_with("add"))
    with loses_nothing(disk):
        restore(disk.root / "backup", disk.root / "new/node", "127.0.0.1:2", "127.0.0.1:1,127.0.0.1:2")


# -- identities ---------------------------------------------------------------------------------------------------------


def test_creation_of_a_directory(disk):
    for rejoin in (False, True):
        with loses_nothing(disk):
            open_identity(disk.root / f"rejoin-{rejoin}/r0", "paxos", "r0", NAMES, rejoin)


def test_creation_of_the_secret(disk):
    with mock.patch.dict(os.environ, {HOME_VARIABLE: str(disk.root / "home")}), loses_nothing(disk):
        os.environ.pop(SECRET_VARIABLE, None)
        Secret().establish()


def test_start_of_a_server(disk):
    identity = open_identity(disk.root, "paxos", "r0", NAMES, rejoin=False)
    with replaces_atomically(disk, FILE_NAME):
        begin_incarnation(disk.root, identity)


def test_start_of_local_agents(disk):
    with loses_nothing(disk):
        begin_incarnations(disk.root, NAMES, NAMES)


def test_skipping_of_incarnations(disk):
    identity = open_identity(disk.root, "paxos", "r0", NAMES, rejoin=True)
    with loses_nothing(disk):
        skip_incarnations(disk.root, identity, identity.incarnation + 5)


def test_meeting_of_peers(disk):
    one, other = (admission.start(node, disk.root / NAMES[node]) for node in (0, 1))
    with loses_nothing(disk):
        assert admission.handshake(one, other) == "accepted"


def test_enrolment_of_an_address(disk):
    leader = admission.start(0, disk.root)
    with loses_nothing(disk):
        number = leader.enrol("b:4")
    assert read_identity(disk.root).addresses[number] == "b:4"


def test_refusal_of_an_emptied_directory(disk):
    witness, _, _ = admission.found(disk.root)
    emptied = admission.start(1, disk.root / "emptied")
    with loses_nothing(disk):
        assert admission.handshake(emptied, witness) is emptied
    assert read_identity(disk.root / "emptied").refusal


# -- running nodes ------------------------------------------------------------------------------------------------------


class RealFiles(DirectoryFiles):
    """For a ``HandCluster``. A real sync has ended when it returns, and a kill loses nothing."""

    def end_sync(self):
        pass

    def process_died(self):
        pass


def mount(cluster, disk):
    """Give each node that is down its directory."""
    for node, name in enumerate(cluster.configs[0].names):
        if cluster.nodes[node] is None:
            open_identity(disk.root / name, "paxos", name, NAMES, rejoin=cluster.incarnations[node] > 0)
            cluster.disks[node] = disk.cleanup.enter_context(closing(RealFiles(disk.root / name)))


def cut_power(cluster, disk):
    cluster.kill(*range(len(cluster.nodes)))
    cluster.wire.clear()
    disk.cut_power()
    mount(cluster, disk)


class NodesOnDisk(Nodes):
    def __init__(self, disk):
        self.disk = disk
        super().__init__(Journal)
        disk.cleanup.callback(self.kill, 0, 1, 2)

    def run(self, machine, *nodes):
        self.parts = make_parts(machine, Settings())
        mount(self, self.disk)
        self.start(*nodes)
        self.pass_time(SECOND_NS)

    def values_after_power_cut(self, *restarted):
        cut_power(self, self.disk)
        self.run(Journal, *restarted)
        return self.call("values")

    def take_snapshot(self, node):
        """Returns its slot."""
        self.settle()
        self.learner(node).snapshots.take_snapshot()
        self.settle()
        return self.learner(node).snapshots.durable_slot

    def wipe(self, node):
        self.kill(node)
        shutil.rmtree(self.disk.root / NAMES[node])
        self.disk.sync_all()


def checkpoint_in(directory):
    checkpoint, _ = Log(ReadOnlyFiles(directory)).recover()
    return checkpoint


def history_in(directory):
    history = History(ReadOnlyFiles(directory))
    history.read()
    return history


def long_values(total_bytes):
    return ["x" * 30_000] * (total_bytes // 30_000 + 1)


def test_command(disk):
    """The long values make the log padded, and the marker fills up."""
    nodes = NodesOnDisk(disk)
    values = [*long_values(PADDING_BYTES), "short", "last"]
    with mock.patch("paxos_impl.storage.marker.MAX_LINES", 2):
        for value in values:
            nodes.call("add", value)
    followers = {0, 1, 2} - {nodes.leader()}
    assert nodes.values_after_power_cut(*followers) == values


def test_small_snapshot(disk, values=("small",)):
    nodes = NodesOnDisk(disk)
    for value in values:
        nodes.call("add", value)
    slot = nodes.take_snapshot(0)
    cut_power(nodes, disk)
    assert checkpoint_in(disk.root / "r0").slot == slot > 0
    assert nodes.values_after_power_cut(0, 1) == list(values)


@pytest.mark.slow
def test_snapshot_in_pieces(disk):
    test_small_snapshot(disk, values=long_values(LARGE_BYTES))


def test_readmission_after_a_lost_disk(disk):
    nodes = NodesOnDisk(disk)
    nodes.call("add", "copied")
    nodes.wipe(2)
    nodes.run(Journal, 2)
    first_slot = nodes.node(2).marker.votes_from
    cut_power(nodes, disk)
    nodes.start(2)
    assert nodes.node(2).marker.votes_from == first_slot > 0
    assert nodes.values_after_power_cut(1, 2) == ["copied"]


def test_detection_of_a_lost_disk(disk):
    nodes = NodesOnDisk(disk)
    nodes.kill(0, 1)
    nodes.wipe(2)
    nodes.run(Journal, 2)
    since = nodes.node(2).marker.since
    cut_power(nodes, disk)
    nodes.start(2)
    assert nodes.node(2).marker.forgot
    assert nodes.node(2).marker.since == since


def test_start_on_a_log_without_a_marker(disk):
    nodes = NodesOnDisk(disk)
    nodes.kill(0, 1, 2)
    (disk.root / "r0" / FIRST_MARKER).unlink()
    disk.sync_all()
    nodes.run(Journal, 0)
    cut_power(nodes, disk)
    assert (disk.root / "r0" / FIRST_MARKER).exists()


def test_recovery_of_an_unsynced_and_torn_log(disk):
    with closing(DirectoryFiles(disk.root)) as files:
        killed = Log(files)
        killed.recover()
        killed.append(RoundRecord(7))
        killed.flush()
        (segment,) = files.names()
        files.append(segment, b"torn")
    with closing(DirectoryFiles(disk.root)) as files:
        log = Log(files)
        _, records = log.recover()
        log.begin_sync()
        log.end_sync()
    assert records == [RoundRecord(7)]
    assert disk.survivors() == tree_of(disk.root)


def test_change_of_members(disk):
    cluster = HandCluster(Cluster(nodes=3, spares=1), founded=True, by_decree=True, window=4)
    mount(cluster, disk)
    cluster.start()
    cluster.elect(0)
    cluster.pass_time(ELECTION_NS)
    assert ask(cluster, 0, CLIENT, add=3, remove=2).status == "ok"
    cut_power(cluster, disk)
    cluster.start()
    assert [members_of(cluster, node) for node in (0, 1, 3)] == [{0, 1, 3}] * 3


def test_record_of_the_class_that_owns_the_log(disk):
    nodes = NodesOnDisk(disk)
    nodes.call("add", "first")
    nodes.settle()
    owner = nodes.learner(0).history.owner
    cut_power(nodes, disk)
    assert owner is not None
    assert history_in(disk.root / "r0").owner == owner


def test_clean_stop(disk):
    nodes = NodesOnDisk(disk)
    nodes.call("add", "first")
    nodes.settle()
    nodes.stop(0)
    written = tree_of(disk.root / "r0")
    cut_power(nodes, disk)
    kept = tree_of(disk.root / "r0")
    assert history_in(disk.root / "r0").read_parting(after_slot=0, before_version=2)
    assert kept[HISTORY_NAME] == written[HISTORY_NAME]


@pytest.mark.slow
def test_command_and_backup_of_real_processes(disk):
    with paxos_impl.Cluster(Journal, 1, disk.root / "cluster") as cluster:
        cluster.client(PATIENCE_S).call("add", "in the backup")
        slot = cluster.backup(disk.root / "backup", PATIENCE_S)
        cluster.client(PATIENCE_S).call("add", "last")
        cluster.kill("r0")
    disk.cut_power()
    assert read_backup(disk.root / "backup")[0].slot == slot
    with paxos_impl.Cluster(Journal, 1, disk.root / "cluster") as cluster:
        assert cluster.client(PATIENCE_S).call("values") == ["in the backup", "last"]
