"""The calls of Unix sockets that name an address, as far as the relay between nodes needs them."""

import os
import socket

from harness.backends.unix_relay.places import ADDRESS_BYTES, name_in
from harness.backends.unix_relay.redirection import redirect
from harness.backends.virtual.kernel.streams import kernel_option
from harness.backends.virtual.kernel.tracee import Spans, Thread


def read_name(thread: Thread, address: int, size: int) -> bytes:
    return name_in(thread.read(address, min(size, ADDRESS_BYTES))) if size > 0 else b""


def announce_bind(thread: Thread, fd: int, address: int, size: int) -> None:
    machine = thread.machine
    relay = machine.network.unix_relay
    if relay is None or not machine.is_node or not (name := read_name(thread, address, size)):
        return
    with thread.process.borrowed(fd) as own_fd:
        kind = kernel_option(own_fd, socket.SO_TYPE)[0]
    relay.before_bind(machine.number, name, kind, os.readlink(b"/proc/%d/cwd" % thread.tid))  # noqa: PTH115


def redirect_client(thread: Thread, fd: int, address: int, size: int, datagram: Spans | None = None) -> int | None:
    """The result of a client's connect or sendto, if a node has bound that name."""
    machine = thread.machine
    if machine.network.unix_relay is None or machine.is_node or not (name := read_name(thread, address, size)):
        return None
    with thread.process.borrowed(fd) as own_fd:
        return redirect(own_fd, name, None if datagram is None else thread.gather(datagram))
