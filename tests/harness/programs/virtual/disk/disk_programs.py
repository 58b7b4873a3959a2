"""Programs that use the disk of a node: disk_programs.py NAME. Those named like_linux_* also run on the real kernel."""

import ctypes
import errno
import mmap
import os
import resource
import select
import signal
import socket
import struct
import sys
import threading
import time
from pathlib import Path

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p
long = ctypes.c_long
PAGE, MB = 4096, 1 << 20
RWF_DSYNC = 2
READ, WRITE, SYNC, POLL = 0, 1, 2, 5


def error_of(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        return error.errno
    return 0


def synced_file(name, size=4 * PAGE):
    fd = os.open(name, os.O_CREAT | os.O_RDWR)
    os.write(fd, b"old".ljust(size, b"."))
    os.fsync(fd)
    return fd


def aligned(text):
    buffer = mmap.mmap(-1, PAGE)
    buffer.write(text)
    return buffer


class Aio:
    def __init__(self):
        self.context, self.eventfd = long(0), os.eventfd(0)
        assert libc.syscall(206, long(8), ctypes.byref(self.context)) == 0

    def submit(self, operation, fd, buffer=None, offset=0, flags=0, data=0):
        """Returns the error number."""
        address, size = (ctypes.addressof(ctypes.c_char.from_buffer(buffer)), len(buffer)) if buffer else (0, 0)
        fields = (data, 0, flags, operation, 0, fd, address, size, offset, 0, 1, self.eventfd)
        request = ctypes.create_string_buffer(struct.pack("QIIHhiQQqQIi", *fields))
        pointer = ctypes.c_void_p(ctypes.addressof(request))
        return 0 if libc.syscall(209, self.context, long(1), ctypes.byref(pointer)) == 1 else ctypes.get_errno()

    def results(self, count, timeout=None):
        events = ctypes.create_string_buffer(32 * count)
        found = libc.syscall(208, self.context, long(count), long(count), events, timeout)
        return {data: result for data, _, result, _ in struct.iter_unpack("QQqq", events.raw[: 32 * found])}


def change_files():
    """The name of each file says what it begins with after a power cut that loses all unsynced data."""
    expired = mmap.mmap(synced_file("new: mapped long ago"), 0)
    recent = mmap.mmap(synced_file("old: mapped long ago, written now"), 0)
    expired[:3] = b"new"
    time.sleep(40)
    recent[:3] = b"new"

    fd = synced_file("old: written during a sync")
    syncing = threading.Thread(target=os.fsync, args=(fd,))
    syncing.start()
    time.sleep(0.01)
    os.pwrite(fd, b"new", 0)
    assert syncing.is_alive()
    syncing.join()

    mmap.mmap(synced_file("old: large and mapped", 70 * MB), 0)[:3] = b"new"
    address = libc.mmap(None, long(PAGE), mmap.PROT_READ, mmap.MAP_SHARED, synced_file("old: made writable"), long(0))
    libc.mprotect(long(address), long(PAGE), mmap.PROT_READ | mmap.PROT_WRITE)
    ctypes.memmove(address, b"new", 3)
    mmap.mmap(fd := synced_file("old: mapped and written"), 0)[:3] = b"new"
    os.pwrite(fd, b"x", 9)
    mmap.mmap(fd := synced_file("old: mapped and truncated"), 0)[:3] = b"new"
    os.ftruncate(fd, 0)
    for name, page in (("new: msync of its page", 0), ("old: msync of another page", PAGE)):
        mapping = mmap.mmap(synced_file(name), 0)
        mapping[:3] = mapping[PAGE : PAGE + 3] = b"new"
        mapping.flush(page, PAGE)
    os.pwrite(fd := synced_file("old: msync of a private mapping"), b"new", 0)
    mmap.mmap(fd, 0, mmap.MAP_PRIVATE).flush()
    for name, offset in (("new: O_DSYNC in its page", 100), ("old: O_DSYNC in another page", PAGE)):
        os.pwrite(synced_file(name), b"new", 0)
        os.pwrite(os.open(name, os.O_WRONLY | os.O_DSYNC), b"x", offset)

    aio, new = Aio(), aligned(b"new")
    for name, flags in (("old: AIO", 0), ("new: AIO with RWF_DSYNC", RWF_DSYNC), ("new: AIO and its sync", 0)):
        synced_file(name)
        aio.submit(WRITE, fd := os.open(name, os.O_RDWR | os.O_DIRECT), new, flags=flags)
        assert aio.results(1) == {0: PAGE}
    aio.submit(SYNC, fd)
    assert aio.results(1) == {0: 0}
    synced_file("old: synced while AIO was in flight")
    aio.submit(WRITE, fd := os.open("old: synced while AIO was in flight", os.O_RDWR | os.O_DIRECT), new)
    aio.submit(SYNC, fd, data=1)
    assert aio.results(2) == {0: PAGE, 1: 0}

    for name in ("new: O_TMPFILE, synced", ": O_TMPFILE"):
        os.write(fd := os.open(".", os.O_TMPFILE | os.O_RDWR), b"new")
        if name.startswith("new"):
            os.fsync(fd)
        assert libc.linkat(-100, b"/proc/self/fd/%d" % fd, -100, name.encode(), 0x400) == 0
    Path("/tmp/first").symlink_to("/var/second")
    Path("/var/second").symlink_to(Path.cwd())
    Path("/tmp/third").symlink_to("first/new: created through links")
    os.write(fd := os.open("/tmp/third", os.O_CREAT | os.O_WRONLY), b"new")
    os.fsync(fd)
    socket.socket(socket.AF_UNIX).bind("socket")
    Path("folder/below").mkdir(0o700, parents=True)
    os.fsync(os.open("folder", os.O_RDONLY))


def mix_mapped_and_other_writes():
    """Next to each file, writes what a page cache would have left on the disk."""
    import random  # slow, and the other programs do not need it

    for seed in range(60):
        draw, fd = random.Random(seed), synced_file(f"{seed}.actual", 6 * PAGE)
        disk, shortest = bytearray(os.pread(fd, MB, 0)), 6 * PAGE
        address = libc.mmap(None, long(MB), mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, fd, long(0))
        for step in range(1, 20):
            size, action = os.fstat(fd).st_size, draw.random()
            start = draw.randrange(size)
            data = bytes([step]) * draw.randint(1, min(2 * PAGE, size - start))
            if action < 0.35:
                ctypes.memmove(address + start, data, len(data))
            elif action < 0.6:
                os.pwrite(fd, data, start)
            elif action < 0.75:
                os.ftruncate(fd, size := draw.randint(1, 8 * PAGE))
                shortest = min(shortest, size)
            else:
                first, end = start // PAGE * PAGE, min(size, -(-(start + len(data)) // PAGE) * PAGE)
                assert libc.msync(long(address + first), long(end - first), 4) == 0  # MS_SYNC
                disk, shortest = disk[:shortest].ljust(size, b"\0"), size
                disk[first:end] = os.pread(fd, end - first, first)
        os.write(os.open(f"{seed}.expected", os.O_CREAT | os.O_WRONLY | os.O_SYNC), disk)


def show_wrong_files():
    files = list(Path().glob("*.actual"))
    wrong = [one.name for one in files if one.read_bytes() != one.with_suffix(".expected").read_bytes()]
    print({"files compared": len(files), "wrong": wrong})


def show_files():
    print({path.name: path.open().read(3) if path.is_file() else path.is_socket() for path in Path().iterdir()})


def meet_io_errors():
    """Prints the error of each change, and then what is left."""
    fd, aio = os.open("file", os.O_RDWR), Aio()
    changes = [(os.write, fd, b"new"), (os.fsync, fd), (os.ftruncate, fd, 0), (os.open, "file", os.O_TRUNC)]
    changes += [(os.mkdir, "folder"), (os.rename, "file", "other"), (os.unlink, "file")]
    errors = [error_of(*change) for change in changes]
    aio.submit(WRITE, fd, aligned(b"new"))
    errors.append(-aio.results(1)[0])
    print({"errors": errors, "content": Path("file").read_text(), "next error": error_of(os.mkdir, "folder")})


def fill_disk():
    """The disk has 16 MB."""

    def free():
        return os.statvfs(".").f_bavail * PAGE

    assert os.statvfs(".").f_blocks * PAGE == free() == 16 * MB
    reserved, sparse, log = (os.open(name, os.O_CREAT | os.O_RDWR) for name in "abc")
    assert error_of(os.posix_fallocate, reserved, 0, 17 * MB) == errno.ENOSPC
    os.posix_fallocate(reserved, 0, 4 * MB)
    os.ftruncate(sparse, 99 * MB)
    assert free() == 12 * MB
    assert os.write(log, bytes(13 * MB)) == 12 * MB and free() == 0
    nameless = os.open(".", os.O_TMPFILE | os.O_RDWR)
    assert [error_of(os.write, fd, b"x") for fd in (log, sparse, nameless)] == [errno.ENOSPC] * 3
    assert os.pwrite(log, b"x", 0) == os.write(reserved, b"x") == 1
    Path("c").unlink()
    assert free() == 0
    os.close(log)
    assert free() == os.write(sparse, bytes(13 * MB)) == 12 * MB


def leak():
    return [b"x" * MB for _ in range(64)], time.sleep(2)


def leak_shared(fd=-1):
    mapping = mmap.mmap(fd, 64 * MB)
    mapping[::PAGE] = b"x" * (len(mapping) // PAGE)
    os._exit(0)


def map_too_much():
    os.ftruncate(fd := os.open("sparse", os.O_CREAT | os.O_RDWR), 64 * MB)
    leak_shared(fd)


def share_memory():
    """Prints how many MB the node has."""
    kept = b"x" * (20 * MB), mmap.mmap(-1, 999 * MB)
    if os.fork() == 0:
        map_too_much()
    os.wait()
    assert kept and os.sysconf("SC_PHYS_PAGES") * PAGE >> 10 == int(Path("/proc/meminfo").read_text().split()[1])
    print(os.sysconf("SC_PHYS_PAGES") * PAGE // MB)


def like_linux_aio():
    aio, fd = Aio(), synced_file("file")
    written, read = aligned(b"new"), aligned(b"")
    assert aio.results(1, struct.pack("qq", 0, 1000)) == {}
    assert aio.submit(WRITE, fd, written, PAGE, RWF_DSYNC, data=7) == 0
    assert select.select([aio.eventfd], [], [], 10)[0] and os.eventfd_read(aio.eventfd) == 1
    assert aio.results(1) == {7: PAGE}
    assert aio.submit(READ, fd, read, PAGE, data=8) == aio.submit(READ, fd, written, 9 * PAGE, data=9) == 0
    assert aio.results(2) == {8: PAGE, 9: 0} and read[:4] == b"new\0"
    assert aio.submit(WRITE, os.open("file", os.O_RDONLY), written) == aio.submit(READ, 999, read) == errno.EBADF
    assert aio.submit(99, fd) == errno.EINVAL
    assert libc.syscall(207, aio.context) == 0
    assert aio.submit(SYNC, fd) == errno.EINVAL


def like_linux_executing_a_new_file():
    import subprocess  # slow, and the other programs do not need it

    program = Path("/bin/true").read_bytes()
    fd = os.open("program", os.O_CREAT | os.O_RDWR, 0o755)
    os.posix_fallocate(fd, 0, len(program))
    with mmap.mmap(fd, 0) as mapping:
        mapping[:] = program
    assert error_of(subprocess.call, "./program") == errno.ETXTBSY
    os.close(fd)
    assert subprocess.call("./program") == 0


def like_linux_sizes_and_notifications():
    fd, watch = synced_file("file"), libc.inotify_init1(os.O_NONBLOCK)
    libc.inotify_add_watch(watch, b".", 2)  # IN_MODIFY
    for change in ((os.write, fd, b"x"), (os.ftruncate, fd, 2 * PAGE)):
        assert error_of(*change) == 0 and b"file" in os.read(watch, 999)
    assert error_of(os.open, "file", os.O_WRONLY | os.O_TRUNC | os.O_DIRECTORY) == errno.ENOTDIR
    assert os.pread(fd, 3, 0) == b"old"
    os.posix_fallocate(fd, 0, MB)
    assert os.fstat(fd).st_blocks * 512 >= MB
    assert libc.fallocate(fd, 3, long(0), long(PAGE)) == 0  # punches a hole
    assert os.lseek(fd, 0, os.SEEK_DATA) == PAGE
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (5, 5))
    fd = os.open("limited", os.O_CREAT | os.O_WRONLY)
    assert (os.write(fd, bytes(9)), error_of(os.write, fd, b"x")) == (5, errno.EFBIG)


if __name__ == "__main__":
    globals()[sys.argv[1]]()
