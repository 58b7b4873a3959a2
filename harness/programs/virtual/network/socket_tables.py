"""The simulated sockets of a node, as /proc/net/tcp, ``ss``, ``netstat`` and ``lsof`` show them."""

import errno
import socket
import struct

from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.streams import KernelSocket
from harness.programs.virtual.kernel.tracee import Spans, Thread
from harness.programs.virtual.kernel.visible_ids import visible_user
from harness.programs.virtual.network.links import CLOSE, Address, InetSocket

TABLES = {
    "tcp": (socket.AF_INET, socket.SOCK_STREAM),
    "tcp6": (socket.AF_INET6, socket.SOCK_STREAM),
    "udp": (socket.AF_INET, socket.SOCK_DGRAM),
    "udp6": (socket.AF_INET6, socket.SOCK_DGRAM),
}
_HEADING = "  sl  local_address {}_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"


class Diagnostics(KernelSocket):
    """A sock_diag netlink socket.

    The kernel knows no simulated socket, so requests fail, and ``ss`` reads /proc instead.
    """

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return -errno.ENOENT


def table(family: int, kind: int, thread: Thread) -> str:
    machine = thread.machine
    lines = [_HEADING.format("rem" if family == socket.AF_INET else "remote")]
    sockets = [sock for sock in machine.network.sockets if sock.machine is machine]
    user = visible_user(thread, thread.process)  # the creator of a socket is not recorded
    for sock in sockets:
        if (sock.family, sock.kind) != (family, kind):
            continue
        sock.notice_close()
        state = sock.linux_state()
        unsent, unread = sock.queued()
        in_use = state != CLOSE or kind == socket.SOCK_DGRAM
        if sock in machine.network.sockets and sock.local_port and in_use:
            inode = 0 if sock.identity is None else machine.file_metadata.stable_number(*sock.identity)
            lines.append(
                f"{len(lines) - 1:4}: {_hexadecimal(sock, sock.local)} {_hexadecimal(sock, sock.remote)} {state:02X} "
                f"{unsent:08X}:{unread:08X} 00:00000000 00000000 {user:5}        0 "
                f"{inode} 1 0000000000000000 100 0 0 10 0\n"
            )
    return "".join(lines)


def _hexadecimal(owner: InetSocket, address: Address | None) -> str:
    ip, port = address or ("::" if owner.family == socket.AF_INET6 else "0.0.0.0", 0)
    return "".join(f"{word:08X}" for (word,) in struct.iter_unpack("I", owner.packed(ip))) + f":{port:04X}"
