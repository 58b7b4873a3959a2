"""The log of the example that `torture init` gives to new users keeps what it has acknowledged."""

import errno
import os

import pytest

from harness.examples.small_store import NOTHING, Log, encode

VERSION = [1, "a"]
UNSYNCED = encode("y", VERSION, "unsynced")
TAILS = [
    *(UNSYNCED[:length] for length in range(len(UNSYNCED) - 1)),
    bytes(100) + b"\n",
    b"\n\xff\xfe\n",
    UNSYNCED.replace(b"uns", b"UNS"),
    bytes(len(UNSYNCED)) + UNSYNCED,
]


@pytest.fixture
def start(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda file: None)
    logs = []

    def start():
        logs.append(Log(tmp_path, sync=True))
        return logs[-1]

    yield start
    for log in logs:
        os.close(log.file)


def test_log_recovers_from_whatever_a_power_cut_leaves_after_its_last_line(start, tmp_path):
    for tail in TAILS:
        (tmp_path / "log").write_bytes(encode("x", VERSION, "old") + tail)
        start().put("z", VERSION, "new")
        assert start().values == {"x": (VERSION, "old"), "z": (VERSION, "new")}, tail


def test_failed_sync_leaves_no_gap_before_later_lines(start, tmp_path, monkeypatch):
    def lose_the_write(file):
        (tmp_path / "log").write_bytes(bytes(os.fstat(file).st_size))
        raise OSError(errno.EIO, "the disk has failed")

    log = start()
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", lose_the_write)
        with pytest.raises(OSError, match="has failed"):
            log.put("y", VERSION, "a value that is longer than the next")
    assert log.get("y") == NOTHING
    log.put("z", VERSION, "new")
    assert start().values == {"z": (VERSION, "new")}
