"""A program finds on our disk what it knows of any other: each operation once, through a real mount."""

import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import socket
import stat
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.harness.programs.boxes.disk.conftest import Disk, inside, names

RENAME_NOREPLACE, RENAME_EXCHANGE = 1, 2
PUNCH_HOLE_KEEP_SIZE = 3


def renameat2(old: Path, new: Path, flags: int) -> None:
    library = ctypes.CDLL(None, use_errno=True)
    if library.renameat2(-100, os.fsencode(old), -100, os.fsencode(new), flags):
        raise OSError(ctypes.get_errno(), "renameat2")


@contextlib.contextmanager
def refused(code: int) -> Iterator[None]:
    with pytest.raises(OSError) as caught:
        yield
    assert caught.value.errno == code


@inside
def test_files_and_directories_can_be_created_and_removed(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    top = disk.folder
    (top / "a").mkdir()
    (top / "a" / "log").write_bytes(b"one")
    with (top / "a" / "log").open("ab") as log:
        log.write(b" two")
    assert (top / "a" / "log").read_bytes() == b"one two"
    with refused(errno.ENOTEMPTY):
        (top / "a").rmdir()
    with refused(errno.EEXIST):
        (top / "a" / "log").open("xb")
    (top / "a" / "log").rename(top / "log")
    (top / "a").rmdir()
    assert names(top) == ["log"]
    with refused(errno.ENOENT):
        (top / "a" / "log").read_bytes()
    (top / "log").open("wb").close()
    assert (top / "log").read_bytes() == b""


@inside
def test_hard_and_symbolic_links_work(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    top = disk.folder
    (top / "file").write_bytes(b"x")
    (top / "again").hardlink_to(top / "file")
    (top / "pointer").symlink_to("again")
    assert (top / "file").stat().st_nlink == 2
    assert (top / "pointer").read_bytes() == b"x"
    assert (top / "pointer").readlink() == Path("again")
    (top / "file").unlink()
    assert (top / "again").stat().st_nlink == 1
    with refused(errno.ENAMETOOLONG):
        (top / ("n" * 256)).touch()
    (top / "Überraschung 文").touch()
    assert "Überraschung 文" in names(top)


@inside
def test_rename_variants_work(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    top = disk.folder
    (top / "a").write_bytes(b"A")
    (top / "b").write_bytes(b"B")
    with refused(errno.EEXIST):
        renameat2(top / "a", top / "b", RENAME_NOREPLACE)
    renameat2(top / "a", top / "b", RENAME_EXCHANGE)
    assert (top / "a").read_bytes() == b"B"
    (top / "a").replace(top / "b")
    assert [(top / "b").read_bytes(), names(top)] == [b"B", ["b"]]


@inside
def test_a_file_lives_as_long_as_it_is_open(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    file = os.open(disk.folder / "temporary", os.O_RDWR | os.O_CREAT, 0o400)
    (disk.folder / "temporary").unlink()
    os.write(file, b"still here")
    assert os.pread(file, 100, 0) == b"still here"
    assert os.fstat(file).st_nlink == 0
    nameless = os.open(disk.folder, os.O_TMPFILE | os.O_RDWR)
    os.write(nameless, b"x")
    os.link(f"/proc/self/fd/{nameless}", disk.folder / "named", src_dir_fd=nameless, follow_symlinks=True)
    assert (disk.folder / "named").read_bytes() == b"x"
    for one in (file, nameless):
        os.close(one)
    disk.control.power_cut("kept", "")
    disk.control.close()
    assert names(disk.backing) == ["named"]


@inside
def test_allocation_and_file_sizes_work(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    file = os.open(disk.folder / "log", os.O_RDWR | os.O_CREAT)
    os.posix_fallocate(file, 0, 1 << 20)
    assert os.fstat(file).st_size == 1 << 20
    os.ftruncate(file, 10_000)
    os.pwrite(file, b"x" * 5000, 4096)
    assert os.lseek(file, 0, os.SEEK_DATA) == 4096
    assert os.lseek(file, 0, os.SEEK_END) == 10_000
    library = ctypes.CDLL(None, use_errno=True)
    assert library.fallocate(file, PUNCH_HOLE_KEEP_SIZE, ctypes.c_long(4096), ctypes.c_long(100)) == 0
    assert os.pread(file, 101, 4096) == bytes(100) + b"x"
    assert os.statvfs(disk.folder).f_bavail > 0


@inside
def test_write_variants_work(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    path = disk.folder / "log"
    synced = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_DSYNC)
    os.write(synced, b"a" * 4096)
    direct = os.open(path, os.O_RDWR | os.O_DIRECT | os.O_SYNC)
    page = mmap.mmap(-1, 4096)
    page[:] = b"b" * 4096
    os.pwrite(direct, page, 4096)
    assert disk.control.counts()["unsynced_bytes"] == 0
    large = os.urandom(3 << 20)
    path.write_bytes(large)
    assert path.read_bytes() == large
    assert disk.control.counts()["writes"] <= 2 + 3 + 1, "a write of a megabyte stays one"


@inside
def test_mmap_works(tmp_path: Path) -> None:
    """Readers as LMDB and RocksDB have them see what is written; what is written through a mapping comes with msync."""
    disk = Disk(tmp_path)
    file = os.open(disk.folder / "data", os.O_RDWR | os.O_CREAT)
    os.ftruncate(file, 8192)
    reader = mmap.mmap(file, 8192, mmap.MAP_SHARED, mmap.PROT_READ)
    assert reader[:3] == bytes(3)
    os.pwrite(file, b"new", 0)
    assert reader[:3] == b"new"
    writer = mmap.mmap(file, 8192)
    writer[4096:4099] = b"map"
    writer.flush()
    assert os.pread(file, 3, 4096) == b"map"
    writer[4096:4099] = b"MAP"
    reader.close(), writer.close(), os.close(file)
    disk.control.power_cut("kept", "")
    assert (disk.folder / "data").read_bytes()[4096:4099] == b"MAP"


@inside
def test_file_locks_work(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    path = disk.folder / "lock"
    ours = path.open("wb")
    fcntl.flock(ours, fcntl.LOCK_EX)
    fcntl.lockf(ours, fcntl.LOCK_EX)

    def other() -> None:
        with path.open("r+b") as theirs:
            for lock in (fcntl.flock, fcntl.lockf):
                with pytest.raises(BlockingIOError):
                    lock(theirs, fcntl.LOCK_EX | fcntl.LOCK_NB)

    assert os.waitpid(disk.program(other), 0)[1] == 0
    ours.close()


@inside
def test_file_attributes_can_be_changed(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    top = disk.folder
    os.umask(0o027)
    (top / "file").touch()
    assert stat.S_IMODE((top / "file").stat().st_mode) == 0o640
    (top / "file").chmod(0o600)
    os.utime(top / "file", ns=(1, 2_000_000_003))
    seen = (top / "file").stat()
    assert (stat.S_IMODE(seen.st_mode), seen.st_atime_ns, seen.st_mtime_ns) == (0o600, 1, 2_000_000_003)
    (top / "file").write_bytes(b"x")
    assert (top / "file").stat().st_mtime_ns > 2_000_000_003
    with refused(errno.EOPNOTSUPP):
        os.setxattr(top / "file", "user.name", b"x")


@inside
def test_named_pipes_and_sockets_work(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    top = disk.folder
    os.mkfifo(top / "pipe")
    os.chdir(top)
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
        server.bind("socket")
        server.listen()
        client.connect("socket")
        client.sendall(b"by socket")
        with server.accept()[0] as accepted:
            assert accepted.recv(100) == b"by socket"
    pipe = os.open("pipe", os.O_RDWR)
    os.write(pipe, b"by pipe")
    assert os.read(pipe, 100) == b"by pipe"
    assert stat.S_ISFIFO((top / "pipe").stat().st_mode)


@pytest.mark.slow
@inside
def test_large_directory_is_listed_completely_while_it_changes(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    top = disk.folder
    for number in range(1500):
        os.mknod(top / f"{number:0100d}")
    seen = set()
    with os.scandir(top) as entries:
        for number, entry in enumerate(entries):
            seen.add(int(entry.name))
            if number < 700:
                (top / entry.name).unlink()
    assert seen == set(range(1500))
    assert len(names(top)) == 800


@inside
def test_many_threads_can_use_the_disk_at_once(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    top = disk.folder

    def work(name: str) -> None:
        with (top / name).open("wb", buffering=0) as file:
            for number in range(100):
                file.write(bytes([number]) * 100)
                os.fdatasync(file)

    threads = [threading.Thread(target=work, args=(f"t{number}",)) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    expected = b"".join(bytes([number]) * 100 for number in range(100))
    assert all((top / f"t{number}").read_bytes() == expected for number in range(8))
