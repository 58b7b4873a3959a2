"""The calls of Unix sockets that name an address. They may lead to another node; see ``backends/unix_relay``."""

import os
import socket

from harness.programs.unix_relay.places import ADDRESS_BYTES, name_in
from harness.programs.unix_relay.redirection import redirect
from harness.programs.virtual.calls.names import bind_to_path
from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.streams import kernel_option
from harness.programs.virtual.kernel.tracee import WOULD_BLOCK, Spans, Thread, Waiting
from harness.programs.virtual.kernel.waiting import retry_in_kernel


def read_name(thread: Thread, address: int, size: int) -> bytes:
    return name_in(thread.read(address, min(size, ADDRESS_BYTES))) if size > 0 else b""


def bind_name(thread: Thread, fd: int, address: int, size: int) -> Result:
    """Handle bind on a real socket, while Unix sockets are shared."""
    machine = thread.machine
    relay = machine.network.unix_relay
    if relay is None or not machine.is_node or not (name := read_name(thread, address, size)):
        return bind_to_path(thread, address, size)
    with thread.process.borrowed(fd) as own_fd:
        kind = kernel_option(own_fd, socket.SO_TYPE)[0]
    relay.before_bind(machine.number, name, kind, os.readlink(b"/proc/%d/cwd" % thread.tid))  # noqa: PTH115
    result = bind_to_path(thread, address, size)
    if result is None:
        result = thread.execute_call()
        machine.network.failed_calls.note(machine.name, "bind", name, max(0, -result))
    return result


def call_with_name(thread: Thread, fd: int, address: int, size: int, datagram: Spans | None = None) -> Waiting:
    """Handle connect, or the send of a ``datagram``, on a real socket."""
    machine = thread.machine
    name = read_name(thread, address, size)
    result = None
    if name and machine.network.unix_relay is not None and not machine.is_node:
        with thread.process.borrowed(fd) as own_fd:
            result = redirect(own_fd, name, None if datagram is None else thread.gather(datagram))
    if result is None:
        result = yield from retry_in_kernel(thread)
    if name and result not in WOULD_BLOCK:
        machine.network.failed_calls.note(
            machine.name, "connect" if datagram is None else "send", name, max(0, -result)
        )
    return result
