"""Finding values in bytes, and following their copies on the disk model."""

import base64
import random
import stat

from hypothesis import given
from hypothesis import strategies as st

from harness.backends.disk_model.volume import Volume
from harness.programs.virtual.observing.copies import Copies
from harness.programs.virtual.observing.values import ValueFinder
from harness.record.observations import Copy

VALUE = "v0417"


def found(value, data):
    return [hit.value for hit in ValueFinder([value]).hits(data)]


@given(st.binary(max_size=7), st.binary(max_size=7), st.integers(0, 9999))
def test_value_and_no_other_is_found_in_any_encoding(before, after, other):
    def encodings(value):
        data = before + b"\0" + value.encode() + b"\0" + after
        return [data, base64.b64encode(data), data.hex().encode()]

    assert all(found(VALUE, data) for data in encodings(VALUE))
    if other != 417 and VALUE.encode() not in before + after:
        assert not any(found(VALUE, data) for data in encodings(f"v{other:04}"))


def test_short_value_is_not_found_in_a_longer_one():
    assert not found("v17", b"v170 v171")
    assert found("v17", b'"v17"')


class Disk:
    def __init__(self, folder):
        self.volume = Volume(folder, 0, 0)
        self.copies = Copies(self.volume, ValueFinder([VALUE]))

    def create(self, name):
        return self.volume.make(self.volume.top, name, stat.S_IFREG | 0o644, 0, 0)

    def append(self, file, data):
        start = file.size
        self.volume.write(file, start, data)
        self.copies.find_in(file, start, file.size)

    def changes(self):
        return [(best.state, best.path) for _, best in self.copies.changes()]


def test_value_that_two_writes_divide_is_followed_until_it_is_truncated(tmp_path):
    disk = Disk(tmp_path)
    log = disk.create(b"log")
    disk.append(log, b"put v04")
    assert disk.changes() == []
    disk.append(log, b"17\n")
    assert disk.changes() == [(Copy.UNSYNCED, "log")]
    disk.volume.sync(log)
    assert disk.changes() == [(Copy.SYNCED, "log")]
    disk.volume.resize(log, 3)
    assert disk.changes() == [(Copy.ABSENT, "log")]

    disk.volume.cut_power("lost", random.Random(0).random)
    disk.copies.find_everywhere()
    assert disk.changes() == [(Copy.SYNCED, "log")]


def test_later_sync_does_not_save_a_page_whose_sync_has_failed(tmp_path):
    disk = Disk(tmp_path)
    log = disk.create(b"log")
    disk.append(log, b"v0417")
    disk.volume.fail_sync(log)
    disk.volume.sync(log)
    assert disk.changes() == [(Copy.FAILED, "log")]


def test_value_stays_synced_while_its_file_is_replaced(tmp_path):
    disk = Disk(tmp_path)
    for name in (b"log", b"new"):
        file = disk.create(name)
        disk.append(file, b"v0417")
        disk.volume.sync(file)
    assert disk.changes() == [(Copy.SYNCED, "log")]
    disk.volume.rename(disk.volume.top, b"new", disk.volume.top, b"log")
    assert disk.changes() == []


def test_value_in_a_file_whose_new_name_is_not_synced_is_not_called_synced(tmp_path):
    disk = Disk(tmp_path)
    file = disk.create(b"new")
    disk.append(file, b"v0417")
    disk.volume.sync(file)
    disk.volume.rename(disk.volume.top, b"new", disk.volume.top, b"state")
    assert disk.changes() == [(Copy.UNNAMED, "state")]
