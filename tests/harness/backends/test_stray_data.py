"""Which files outside a node's disk are data."""

import os

import pytest

from harness.backends.stray_data import StrayData


@pytest.mark.parametrize(
    ("name", "before", "after", "is_read", "kind"),
    [
        ("/store/journal", b"", b"k=1\n", True, "data"),
        ("/tmp/store-logs/0001.log", None, b"\0\1 12:00:00", True, "data"),
        ("/store/wal.log", b"k=1\n", b"k=2\n", True, "data"),
        ("/store/statistics", b"1", b"2", False, "others"),
        ("/store/generated", b"same", b"same", True, None),
        ("/store/server.log", b"", b"12:00:00 started\n", True, None),
        ("/var/log/store", b"", b"started\n", True, None),
        ("/store/store.pid", b"7", b"8", True, None),
        ("/store/server.properties", b"a=1\n", b"a=1\na=1\n", True, None),
    ],
)
def test_data_changes_during_the_load_and_is_read_again(tmp_path, name, before, after, is_read, kind):
    file = tmp_path / "file"
    files = {name: file}
    watcher = StrayData()
    if before is not None:
        file.write_bytes(before)
    watcher.before_load(files)
    file.write_bytes(after)
    watcher.before_restart(files)
    if is_read:
        os.utime(file, ns=(1, file.stat().st_mtime_ns))
    found = watcher.at_end(files)._asdict()
    assert {key: names for key, names in found.items() if names} == ({kind: [name]} if kind else {})


@pytest.mark.parametrize(
    ("name", "is_data"),
    [
        ("/tmp/votes.yaml", True),
        ("/home/me/.cache/votes", True),
        ("/var/log/acceptor.log", True),
        ("/dev/shm/votes", False),
        ("/tmp/paxos/__pycache__/acceptor.cpython-314.pyc", False),
    ],
)
@pytest.mark.parametrize("is_read", [True, False])
def test_strict_search_goes_by_what_the_node_reads_after_a_cut(tmp_path, name, is_data, is_read):
    file = tmp_path / "file"
    watcher = StrayData(is_strict=True)
    watcher.before_load({})
    file.write_text("12:00:00 promised 7\n")
    watcher.before_restart({name: file})
    if is_read:
        os.utime(file, ns=(1, file.stat().st_mtime_ns))
    assert watcher.at_end({name: file}).data == ([name] if is_data and is_read else [])
