"""Backups and restores of a local cluster, and the file between them."""

import shutil
from contextlib import closing

import pytest
from hypothesis import given
from hypothesis import strategies as st

from paxos_impl import Cluster, NotExecuted, Settings, SetupError, StateMachine, backup_directory, restore
from paxos_impl.library.admin.backup_file import read_backup, write_backup
from paxos_impl.library.admin.contents import Contents
from paxos_impl.library.identity import open_identity
from paxos_impl.messages import Command
from paxos_impl.process.files import DirectoryFiles
from paxos_impl.storage.log import Log, VoteRecord
from tests.processes import wait_until

PATIENCE_S = 60


class Notes(StateMachine):
    notes: list[str] = []  # noqa: RUF012

    def add(self, note: str) -> int:
        self.notes.append(note)
        return len(self.notes)


def value(text):
    return (Command(1, 1, 1, "call", text, b"\x90"),)


def files_in(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.slow
@pytest.mark.parametrize("snapshot_every", [4, 5000])
def test_backups_hold_every_acknowledged_command_but_not_the_members(tmp_path, snapshot_every):
    old = tmp_path / "old"
    with Cluster(Notes, directory=old, settings=Settings(snapshot_every=snapshot_every)) as cluster:
        client = cluster.client(PATIENCE_S)
        client.call("add", "first")
        cluster.kill("r0")
        shutil.rmtree(old / "r0")
        cluster.restart("r0")
        wait_until(lambda: cluster.status().health == "healthy", "r0 was readmitted")
        for _ in range(9):
            client.call("add", "x" * 100_000)
        cluster.backup(tmp_path / "live", PATIENCE_S)
        client.call("add", "last")
        for name in cluster.processes:
            cluster.kill(name)
    before = files_in(old)
    backup_directory(old, tmp_path / "stopped")
    assert files_in(old) == before
    for backup, notes in (("live", 10), ("stopped", 11)):
        restore(tmp_path / backup, tmp_path / f"from-{backup}", nodes=1)
        with Cluster(Notes, 1, tmp_path / f"from-{backup}") as cluster:
            assert cluster.client(PATIENCE_S).call("add", "new") == notes + 1


@pytest.mark.slow
def test_changed_code_cannot_replay_a_backup(tmp_path):
    class Changed(Notes):
        former_names = ("Notes",)

        def add(self, note: str) -> int:
            return -super().add(note)

    with Cluster(Notes, 1, tmp_path / "old") as cluster:
        cluster.client(PATIENCE_S).call("add", "first")
        cluster.backup(tmp_path / "live")
    backup_directory(tmp_path / "old", tmp_path / "stopped")
    for backup in ("live", "stopped"):
        restore(tmp_path / backup, tmp_path / f"from-{backup}", nodes=1)
        with pytest.raises(SetupError, match="other results"):
            Cluster(Changed, 1, tmp_path / f"from-{backup}")


@pytest.mark.slow
def test_leader_without_a_majority_makes_no_backup(tmp_path):
    with Cluster(Notes, settings=Settings(election_timeout_s=1)) as cluster:
        cluster.client(PATIENCE_S).call("add", "first")
        for name in cluster.processes.keys() - {cluster.status().leader}:
            cluster.kill(name)
        with pytest.raises(NotExecuted):
            cluster.backup(tmp_path / "backup", timeout_s=0.3)
    assert not files_in(tmp_path)


def test_open_slots_of_stopped_nodes_get_the_vote_with_the_highest_ballot(tmp_path):
    logs = {
        "r0": [VoteRecord((1, 0), 1, value("lost"), 0), VoteRecord((3, 0), 2, value("second"), 0)],
        "r1": [VoteRecord((2, 1), 1, value("first"), 0), VoteRecord((2, 1), 2, value("lost"), 0)],
    }
    for name, votes in logs.items():
        open_identity(tmp_path / name, "paxos", name, list(logs), rejoin=False)
        with closing(DirectoryFiles(tmp_path / name)) as files:
            log = Log(files)
            log.recover()
            for vote in votes:
                log.append(vote)
            log.flush()
    backup_directory([tmp_path / name for name in logs], tmp_path / "backup")
    contents, _ = read_backup(tmp_path / "backup")
    assert contents.values == [value("first"), value("second")]


def test_damaged_backup_restores_nothing(tmp_path):
    backup = tmp_path / "backup"
    write_backup(backup, Contents(3, 0, b"", [value("add")]))
    intact = backup.read_bytes()

    @given(st.integers(0, len(intact) - 1), st.integers(1, 255), st.booleans())
    def check(position, flipped, is_truncated):
        damaged = bytearray(intact)
        damaged[position] ^= flipped
        backup.write_bytes(damaged[:position] if is_truncated else damaged)
        with pytest.raises(SetupError):
            restore(backup, tmp_path / "new")
        assert not (tmp_path / "new").exists()

    check()


def test_neither_backup_nor_restore_overwrites_other_data(tmp_path):
    contents = Contents(3, 0, b"", [value("add")])
    write_backup(tmp_path / "backup", contents)
    (tmp_path / "ledger.py").write_text("precious")
    before = files_in(tmp_path)
    with pytest.raises(SetupError, match="not a backup"):
        write_backup(tmp_path / "ledger.py", contents)
    with pytest.raises(SetupError, match="not empty"):
        restore(tmp_path / "backup", tmp_path)
    assert files_in(tmp_path) == before
