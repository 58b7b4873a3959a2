import os
import stat
import time
from random import Random

import pytest

from harness.programs.virtual.kernel.identity import Owner
from harness.programs.virtual.prepared import cache
from harness.programs.virtual.prepared.contents import read_contents, write_contents

EMPTY = cache.Prepared([], {}, [], [])


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return tmp_path / "cache/paxos-torture/disks"


def generate(top, random):
    directories, files, owners = [top], [], {}
    for number in range(25):
        path = random.choice(directories) / os.fsdecode(b"%d \xff" % number)
        kind = random.choice(["directory", "file", "file", "link", "hard link", "pipe"])
        if kind == "directory":
            path.mkdir(random.choice([0o700, 0o755]))
            directories.append(path)
        elif kind == "link":
            path.symlink_to(random.choice(["..", "/missing", "./a//b/"]))
        elif kind == "pipe":
            os.mkfifo(path)
        elif kind == "hard link" and files:
            path.hardlink_to(random.choice(files))
        else:
            path.write_bytes(b"".join(random.choices([bytes(140_000), random.randbytes(99), b""], k=3)))
            path.chmod(random.choice([0o400, 0o755]))
            files.append(path)
        if random.random() < 0.5:
            owners[path.lstat().st_dev, path.lstat().st_ino] = Owner(number, 7)
    return owners


def describe(top, owners):
    for path in [top, *sorted(top.rglob("*"))]:
        status = path.lstat()
        yield path.relative_to(top), status.st_mode, status.st_nlink, owners.get((status.st_dev, status.st_ino))
        if path.is_symlink():
            yield path.readlink(), status.st_size
        elif path.is_file():
            yield path.read_bytes()


@pytest.mark.parametrize("seed", range(5))
def test_generated_tree_survives_the_cache(tmp_path, seed):
    source, copy = tmp_path / "source", tmp_path / "copy"
    source.mkdir(0o700)
    copy.mkdir()
    owners, copied_owners = generate(source, Random(seed)), {}
    cache.store("key", cache.Prepared(list(read_contents(source, owners)), {}, [], []), time.time_ns())
    write_contents(cache.load("key").contents, copy, copied_owners)
    assert list(describe(copy, copied_owners)) == list(describe(source, owners))


def test_damaged_entry_is_not_used(folder):
    cache.store("key", cache.Prepared([], {}, [b"/bin/sh"], []), time.time_ns())
    data = (folder / "key").read_bytes()
    for damaged in (b"", data[:-1], data.replace(b"/bin", b"/bim")):
        (folder / "key").write_bytes(damaged)
        assert cache.load("key") is None


def test_cache_is_private_and_bounded(folder):
    for number in range(cache.MAX_DISKS + 3):
        cache.store(str(number), EMPTY, time.time_ns())
    assert len(list(folder.iterdir())) == cache.MAX_DISKS
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700


def test_cache_is_optional(tmp_path):
    (tmp_path / "cache").write_text("not a directory")
    cache.store("key", EMPTY, time.time_ns())
    assert cache.load("key") is None


def test_result_is_not_stored_if_an_input_changed_meanwhile(tmp_path):
    file = tmp_path / "schema"
    file.touch()
    cache.store("key", cache.Prepared([], {bytes(file): True}, [], []), began_ns=file.stat().st_ctime_ns)
    assert cache.load("key") is None
