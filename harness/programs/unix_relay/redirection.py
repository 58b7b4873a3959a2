"""Leads the clients to their stand-ins.

Clients see the host's files, where the relay must create nothing. So their stand-ins have abstract names, and the
backend intercepts their calls of connect and sendto.
"""

import errno
import hashlib
import socket
from _socket import socket as RawSocket


def alias_of(name: bytes) -> bytes:
    return b"\0torture-" + hashlib.sha256(name).hexdigest()[:32].encode()


def redirect(fd: int, name: bytes, datagram: bytes | None) -> int | None:
    """Connect a client's socket to the stand-in, or send it the datagram. Returns the call's result.

    None means that no living node has this name, so the kernel should execute the call.
    """
    sock = RawSocket(socket.AF_UNIX, socket.SOCK_STREAM, 0, fd)
    try:
        if datagram is not None:
            return sock.sendto(datagram, socket.MSG_DONTWAIT, alias_of(name))
        sock.connect(alias_of(name))  # it cannot block, because the backlog is longer than the clients have threads
    except OSError as error:
        return None if error.errno != errno.EAGAIN else -errno.EAGAIN
    finally:
        sock.detach()
    return 0
