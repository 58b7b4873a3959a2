"""What ext4 and xfs do under disk faults, for both backends. ``after_CASE`` checks the files after a power cut."""
# ruff: noqa: PTH101, PTH102, PTH116, PTH123 (importing pathlib would double the cost of each of the many starts)

import errno
import os
import sys

CASES = {"short_append": ["sync_error"], "long_append": ["sync_error"], "full_disk": ["set_full"], "chmod": []}
"""Each case, and the conditions that the disk has between ``prepare`` and the power cut."""


def error_of(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        return error.errno
    return 0


def read_log():
    with open("log", "rb") as log:
        return log.read()


def prepare():
    os.mkdir("folder", 0o700)
    for name, size in (("log", 300), ("sparse", 1 << 20)):
        fd = os.open(name, os.O_CREAT | os.O_WRONLY, 0o600)
        os.write(fd, b"a" * 300)
        os.ftruncate(fd, size)
        os.fsync(fd)
        os.close(fd)


def append_around_failed_sync(size):
    with open("log", "ab", buffering=0) as log:
        log.write(b"b" * size)
        assert error_of(os.fsync, log) == errno.EIO
        log.write(b"c" * 300)
        os.fsync(log)


def short_append():
    append_around_failed_sync(300)


def after_short_append():
    assert read_log() == b"a" * 300 + b"b" * 300 + b"c" * 300


def long_append():
    append_around_failed_sync(9000)


def after_long_append():
    assert read_log() == b"a" * 300 + bytes(7892) + b"b" * 1108 + b"c" * 300


def full_disk():
    with open("sparse", "r+b") as sparse, open("log", "ab", buffering=0) as log:
        assert error_of(os.pwrite, sparse.fileno(), b"x", 1 << 19) == errno.ENOSPC
        assert log.write(b"b" * 100) == 100
        assert log.write(b"c" * 5000) == 4096 - 400
        assert error_of(log.write, b"d") == errno.ENOSPC
        os.fsync(log)


def after_full_disk():
    assert read_log() == b"a" * 300 + b"b" * 100 + b"c" * 3696


def chmod():
    with open("log", "ab") as log:
        os.fchmod(log.fileno(), 0o640)
        os.fsync(log)
        for name in ("log", "sparse", "folder"):
            os.chmod(name, 0o755)
        os.fdatasync(log)


def after_chmod():
    assert [os.stat(name).st_mode & 0o777 for name in ("log", "sparse", "folder")] == [0o640, 0o600, 0o700]


if __name__ == "__main__":
    globals()[sys.argv[1]]()
