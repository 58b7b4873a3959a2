"""Carries the writes to a system's ``log_files`` from the disks' servers to the supervisor, which keeps the logs."""

import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from harness.backends.disk_model.inodes import Inode
from harness.backends.log_files import is_log_file

_HEADER = struct.Struct("qq")
_PIECE_BYTES = 1 << 15


class Write(NamedTuple):
    node: int
    file: int
    data: bytes


class LogTap:
    """Create it before the servers are forked. They inherit ``sender``."""

    def __init__(self) -> None:
        self.receiver, self.sender = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.receiver.setblocking(False)

    def send(self, patterns: Sequence[str], node: int, inode: Inode, data: memoryview) -> None:
        if not is_log_file(inode.relative_path(), patterns, folder="/"):
            return
        header = _HEADER.pack(node, inode.number)
        for begin in range(0, len(data), _PIECE_BYTES):
            self.sender.send(header + data[begin : begin + _PIECE_BYTES])

    def receive(self) -> Iterator[Write]:
        """The writes that have arrived."""
        with suppress(BlockingIOError):
            while message := self.receiver.recv(_HEADER.size + _PIECE_BYTES):
                node, file = _HEADER.unpack_from(message)
                yield Write(node, file, message[_HEADER.size :])


def why_untapped(patterns: Sequence[str], *, has_disks: bool) -> str:
    """Why these files cannot be followed in real time, with advice; empty if they can."""
    remedy = "print the lines to standard output, or use `--backend virtual`"
    if patterns and not has_disks:
        return f"in real time, `log_files` needs simulated disks, which this machine lacks; {remedy}"
    for pattern in patterns:
        if pattern.startswith("/"):
            return (
                f"in real time, `log_files` must be relative to the node's folder, unlike {pattern!r}; "
                f"write the file in the working directory, {remedy}"
            )
    return ""
