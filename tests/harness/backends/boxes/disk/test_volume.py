"""What is remembered of unsynced changes stays within bounds, and what does not fit counts as written by the kernel."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from harness.backends.boxes.disk import volume as module
from harness.backends.boxes.disk.volume import Inode, Volume
from nemesis.draws import stream


@pytest.fixture
def volume(tmp_path: Path) -> Volume:
    return Volume(tmp_path, 0, 0)


def make(volume: Volume, name: bytes) -> Inode:
    return volume.make(volume.top, name, stat.S_IFREG | 0o600, 0, 0)


def content(volume: Volume, name: bytes) -> bytes:
    inode = volume.find(volume.top, name)
    return volume.read(inode, 0, inode.size)


def test_appending_for_ever_needs_no_memory(volume: Volume) -> None:
    log = make(volume, b"log")
    volume.sync(log)
    for _ in range(10_000):
        volume.write(log, log.size, b"x" * 100)
    assert len(log.unsynced) == 1
    assert volume.cut_power("lost", stream(""))["lost_bytes"] == 1_000_000
    assert content(volume, b"log") == b""


def test_what_is_old_was_written_by_the_kernel(volume: Volume, monkeypatch: pytest.MonkeyPatch) -> None:
    now = [10**18]
    monkeypatch.setattr(module.time, "time_ns", lambda: now[0])
    log = make(volume, b"log")
    for letter in b"abcd":
        volume.write(log, log.size, bytes([letter]) * 10)
        now[0] += module.EXPIRE_NS // 3
    volume.remove(volume.top, b"log")
    assert volume.cut_power("lost", stream(""))["lost_names"] == 1
    assert content(volume, b"log") == b"a" * 10


def test_the_oldest_overwritten_bytes_are_written_back(volume: Volume, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "OLD_BYTES_MAX", 20_000)
    data = make(volume, b"data")
    volume.write(data, 0, b"." * 1000)
    volume.sync(data)
    for number in range(100):
        volume.write(data, 0, b"%03d" % number + b"-" * 997)
    assert volume.cut_power("lost", stream(""))["written_back"]
    left = content(volume, b"data")
    assert 70 < int(left[:3]) < 99 and left[3:] == b"-" * 997


def test_names_and_removed_files_are_written_back(volume: Volume, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "REMOVED_BYTES_MAX", 5000)
    for number in range(100):
        volume.write(make(volume, b"%d" % number), 0, b"x" * 1000)
        volume.remove(volume.top, b"%d" % number)
        assert len(list(volume.store.iterdir())) <= 7
    monkeypatch.setattr(module, "NAMES_MAX", 10)
    for number in range(100):
        make(volume, b"%d" % number)
    assert volume.cut_power("lost", stream(""))["lost_names"] == 10
    assert len(volume.top.entries) == 90


def test_more_files_than_may_be_open(volume: Volume, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "OPEN_FILES_MAX", 4)
    files = [make(volume, b"%d" % number) for number in range(50)]
    for part in (b"one ", b"two"):
        for file in files:
            volume.write(file, file.size, part)
            assert sum(one.fd >= 0 for one in files) <= 4
    assert {content(volume, b"%d" % number) for number in range(50)} == {b"one two"}


def test_the_truncation_of_a_preallocated_log_can_be_undone_whatever_its_size(volume: Volume) -> None:
    log = make(volume, b"log")
    volume.write(log, 0, b"entries")
    volume.allocate(log, 0, 2 * module.OLD_BYTES_MAX, 0)
    volume.sync(log)
    volume.resize(log, 3)
    volume.cut_power("lost", stream(""))
    assert (log.size, volume.read(log, 0, 8)) == (2 * module.OLD_BYTES_MAX, b"entries\0")
