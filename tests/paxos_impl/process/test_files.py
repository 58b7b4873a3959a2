"""The file port on a real directory."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.paxos.backends.real.power import cut_power
from paxos_impl.log import Log, PromiseRecord
from paxos_impl.process.files import RealFiles, read_disk_record
from paxos_impl.process.panel import PANEL_BYTES, Panel, Word


@pytest.fixture
def panel() -> Panel:
    return Panel(memoryview(bytearray(PANEL_BYTES)))


@pytest.fixture
def files(tmp_path: Path, panel: Panel) -> Iterator[RealFiles]:
    made = RealFiles(tmp_path / "agent", panel)
    yield made
    made.close()


def durable(files: RealFiles, name: str) -> int:
    record = read_disk_record(files.panel)
    return record.durable[(files.directory / name).stat().st_ino]


def test_files_are_made_appended_read_and_listed(files: RealFiles) -> None:
    files.create("log-1")
    files.append("log-1", b"abc")
    files.append("log-1", b"def")
    files.create("log-0")
    assert files.names() == ["log-0", "log-1"]
    assert files.read("log-1") == b"abcdef"
    files.truncate("log-1", 2)
    files.append("log-1", b"x")
    assert files.read("log-1") == b"abx"
    files.remove("log-0")
    assert files.names() == ["log-1"]


def test_durable_size_is_published_only_after_a_sync(files: RealFiles) -> None:
    files.create("log")
    files.append("log", b"abc")
    assert durable(files, "log") == 0
    files.sync("log")
    assert durable(files, "log") == 3
    files.append("log", b"def")
    assert durable(files, "log") == 3
    files.truncate("log", 1)
    assert durable(files, "log") == 1


def test_durable_sizes_survive_the_process(files: RealFiles, panel: Panel) -> None:
    for name in ("a", "b"):
        files.create(name)
    for name, size in (("a", 1), ("b", 2), ("b", 3), ("a", 4), ("a", 5)):
        files.append(name, b"x" * (size - len(files.read(name))))
        files.sync(name)
    assert (durable(files, "a"), durable(files, "b")) == (5, 3)
    files.truncate("a", 2)
    assert (durable(files, "a"), durable(files, "b")) == (2, 3)
    again = RealFiles(files.directory, panel)
    again.append("b", b"y")
    again.sync("b")
    assert (durable(again, "a"), durable(again, "b")) == (2, 4)
    again.close()


def test_directory_changes_are_pending_until_the_directory_is_synced(files: RealFiles) -> None:
    files.create("a")
    files.rename("a", "b")
    files.create("c")
    files.remove("c")
    pending = read_disk_record(files.panel).pending
    assert [(change.what, change.name, change.new) for change in pending] == [
        ("create", "a", ""),
        ("rename", "a", "b"),
        ("create", "c", ""),
        ("remove", "c", ""),
    ]
    files.sync_directory()
    assert read_disk_record(files.panel).pending == []
    assert list(files.limbo.iterdir()) == []


def test_a_renamed_file_keeps_its_durable_bytes_and_is_appended_to(files: RealFiles) -> None:
    files.create("a.tmp")
    files.append("a.tmp", b"abc")
    files.sync("a.tmp")
    files.create("a")
    files.rename("a.tmp", "a")
    files.append("a", b"d")
    assert files.read("a") == b"abcd"
    assert durable(files, "a") == 3


def test_create_empties_an_old_file(files: RealFiles) -> None:
    files.create("a")
    files.append("a", b"old")
    files.sync("a")
    files.create("a")
    assert files.read("a") == b""
    assert durable(files, "a") == 0


def test_next_incarnation_sees_the_files_and_pending_directory_changes_of_the_last(
    files: RealFiles, tmp_path: Path, panel: Panel
) -> None:
    files.create("log")
    files.append("log", b"abc")
    files.sync("log")
    files.append("log", b"def")
    files.remove("log")
    files.create("log2")
    again = RealFiles(tmp_path / "agent", panel)
    again.append("log2", b"x")
    assert again.read("log2") == b"x"
    again.create("log")
    again.remove("log")
    assert len(read_disk_record(panel).pending) == 5
    assert sorted(path.name for path in again.limbo.iterdir()) == ["1", "2"]


def test_append_to_a_full_disk_writes_half_of_the_bytes_and_fails(files: RealFiles, panel: Panel) -> None:
    files.create("log")
    panel.words[Word.DISK_FULL] = 1
    with pytest.raises(OSError, match="no space"):
        files.append("log", b"abcdef")
    with pytest.raises(OSError, match="no space"):
        files.create("other")
    assert files.read("log") == b"abc"
    assert panel.words[Word.APPENDS_REFUSED] == 2
    panel.words[Word.DISK_FULL] = 0
    files.append("log", b"!")
    assert files.read("log") == b"abc!"


def test_append_to_a_full_disk_fails_even_if_the_fault_ends_meanwhile(
    files: RealFiles, panel: Panel, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the whole record would follow its own first half, and the log would be damaged in a part that
    counts as durable."""
    files.create("log")
    panel.words[Word.DISK_FULL] = 1
    write = os.write

    def freed_while_writing(fd: int, data: bytes) -> int:
        panel.words[Word.DISK_FULL] = 0
        return write(fd, data)

    monkeypatch.setattr(os, "write", freed_while_writing)
    with pytest.raises(OSError, match="no space"):
        files.append("log", b"abcdef")
    assert files.read("log") == b"abc"


def test_injected_sync_failure_happens_once_and_loses_unsynced_data(files: RealFiles, panel: Panel) -> None:
    files.create("log")
    files.append("log", b"abc")
    files.sync("log")
    files.append("log", b"def")
    panel.words[Word.FAIL_SYNCS] = 1
    with pytest.raises(OSError, match="input/output"):
        files.sync("log")
    assert files.read("log") == b"abc"
    assert panel.words[Word.SYNCS_FAILED] == 1
    files.sync("log")


def test_slow_syncs_are_counted(files: RealFiles, panel: Panel) -> None:
    files.create("log")
    panel.words[Word.SLOW_SYNC_NS] = 1_000_000
    files.sync("log")
    assert panel.words[Word.SYNCS_SLOWED] == 1


def test_append_hook_runs_before_the_sync(tmp_path: Path, panel: Panel) -> None:
    seen: list[int] = []
    files = RealFiles(tmp_path / "agent", panel, lambda: seen.append(panel.words[Word.SYNCS]))
    files.create("log")
    files.append("log", b"abc")
    files.sync("log")
    assert seen == [0]


def test_log_works_on_real_files(files: RealFiles, tmp_path: Path, panel: Panel) -> None:
    log = Log(files)
    log.recover()
    log.append(PromiseRecord((3, 1)))
    log.flush()
    log.begin_sync()
    log.end_sync()
    assert log.durable == log.end > 0
    _, records = Log(RealFiles(tmp_path / "agent", panel)).recover()
    assert records == [PromiseRecord((3, 1))]


def long_log(files: RealFiles) -> Log:
    """5,000 records are synced, and one more is written."""
    log = Log(files)
    log.recover()
    for round_ in range(5001):
        if round_ in (0, 5000):
            log.begin_sync()
            log.end_sync()
        log.append(PromiseRecord((round_, 0)))
        log.flush()
    assert (files.directory / "log-00000000").stat().st_size > log.end == len(files.read("log-00000000"))
    return log


@pytest.mark.parametrize("panel_lost", [False, True])
def test_a_padded_log_is_recovered_whole(files: RealFiles, panel: Panel, panel_lost: bool) -> None:
    end = long_log(files).end
    again = RealFiles(files.directory, Panel(memoryview(bytearray(PANEL_BYTES))) if panel_lost else panel)
    assert len(Log(again).recover()[1]) == 5001
    assert (files.directory / "log-00000000").stat().st_size == end
    again.close()


def test_only_the_newest_segment_is_padded(files: RealFiles) -> None:
    end = long_log(files).end
    files.create("log-00000001")
    assert (files.directory / "log-00000000").stat().st_size == end


def test_a_power_cut_tears_the_record_and_not_the_padding(files: RealFiles, panel: Panel) -> None:
    log = long_log(files)
    assert cut_power(files.directory, panel, "torn", lambda: 0.5)["unsynced_bytes"] == log.end - log.durable
    assert log.durable < (files.directory / "log-00000000").stat().st_size < log.end
