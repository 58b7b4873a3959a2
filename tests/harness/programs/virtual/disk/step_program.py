"""Makes each kind of call on the disk in numbered rounds, and prints every call that fails or is cut short."""

import errno
import os
import sys
import time
from itertools import count

PAGE = 4096


def attempt(label, call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        print(label, errno.errorcode[error.errno], flush=True)
        return None


def write_all(label, fd, data, offset):
    while data and (written := attempt(label, os.pwrite, fd, data, offset)):
        if written < len(data):
            print(label, "short", written, flush=True)
        data = data[written:]
        offset += written


def prepare(name):
    fd = os.open(name, os.O_RDWR | os.O_CREAT)
    os.pwrite(fd, bytes(100), 0)
    os.fsync(fd)
    return fd


def play(number):
    write_all("write pages", pages, bytes(2 * PAGE), number * 2 * PAGE)
    write_all("write log", log, bytes(PAGE), os.fstat(log).st_size // PAGE * PAGE + 100)
    write_all("write header", header, b"new", 0)
    attempt("read header", os.pread, header, 3, 0)
    attempt("sync header", os.fsync, header)
    attempt("read table", os.pread, table, 3, 0)
    attempt("read stream", os.read, stream, 1)
    attempt("allocate spare", os.posix_fallocate, spare, number * PAGE, PAGE)
    write_all("write reserved", reserved, bytes(PAGE), number * PAGE)
    attempt("truncate log", os.ftruncate, log, 100)
    attempt("create new-#", os.mkdir, f"new-{number}")
    attempt("rename old-# -> moved-#", os.rename, f"old-{number}", f"moved-{number}")
    attempt("remove junk-#", os.unlink, f"junk-{number}")


rounds = int(sys.argv[1])
names = ("pages", "log", "header", "table", "stream", "spare", "reserved")
pages, log, header, table, stream, spare, reserved = map(prepare, names)
os.posix_fallocate(reserved, 0, rounds * PAGE)
for number in range(rounds):
    os.mknod(f"old-{number}")
    os.mknod(f"junk-{number}")
began = time.monotonic()
for number in count(1):
    time.sleep(began + number - time.monotonic())
    play(number)
