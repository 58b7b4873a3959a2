"""Prints, as JSON, the user and group that each call reports for this process and for what it has created."""
# ruff: noqa: PTH116 (this program is about system calls)

import ctypes
import json
import os
import signal
import socket
import struct
from pathlib import Path

SYS_STATX = 332
STATX_BASIC_STATS = 0x7FF
STATX_OWNER_OFFSET = 20
users = {}
groups = {}


def ask_about_files():
    file = Path("file").absolute()
    descriptor = os.open(file, os.O_CREAT | os.O_WRONLY)
    pipe, _ = os.pipe()
    targets = {"path": file, "relative path": file.name, "folder": file.parent, "descriptor": descriptor, "pipe": pipe}
    for name, target in targets.items():
        for attempt in ("first", "second"):
            status = os.stat(target)
            call = f"{attempt} stat of {name}"
            users[call], groups[call] = status.st_uid, status.st_gid
    buffer = ctypes.create_string_buffer(256)
    assert ctypes.CDLL(None).syscall(SYS_STATX, 0, bytes(file), 0, STATX_BASIC_STATS, buffer) == 0
    users["statx"], groups["statx"] = struct.unpack_from("II", buffer, STATX_OWNER_OFFSET)


def ask_about_sockets():
    one_end, _other_end = socket.socketpair()
    credentials = one_end.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
    _pid, users["SO_PEERCRED"], groups["SO_PEERCRED"] = struct.unpack("iII", credentials)
    with socket.create_server(("127.0.0.1", 0)):
        _heading, row = Path("/proc/net/tcp").read_text().splitlines()
        users["/proc/net/tcp"] = int(row.split()[7])


def ask_about_processes():
    status = dict(line.split(":", 1) for line in Path("/proc/self/status").read_text().splitlines())
    (users["/proc/self/status"],) = set(map(int, status["Uid"].split()))
    (groups["/proc/self/status"],) = set(map(int, status["Gid"].split()))
    child = os.fork()
    if child == 0:
        os.kill(os.getpid(), signal.SIGSTOP)
        os._exit(0)
    users["waitid"] = os.waitid(os.P_PID, child, os.WSTOPPED).si_uid
    os.kill(child, signal.SIGKILL)
    os.wait()


if __name__ == "__main__":
    ask_about_files()
    ask_about_sockets()
    ask_about_processes()
    print(json.dumps([users, groups]))
