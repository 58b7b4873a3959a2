"""What a node waits for: its blocked system calls, and its connections that are in trouble."""

from collections.abc import Iterator, Mapping
from contextlib import suppress

from harness.programs.virtual.disk.node_disk import DiskFile
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.streams import queued_bytes
from harness.programs.virtual.kernel.tracee import Thread, signed
from harness.programs.virtual.kernel.x86_64 import NAMES
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.network.tcp_segments import CLOSED, CONNECTING, LISTENING, OPEN
from harness.record.observations import Connection, PendingCall, Waits

_TAKE_DESCRIPTOR = frozenset(
    "read readv recvfrom recvmsg write writev pwrite64 sendto sendmsg connect fsync fdatasync flock".split()  # noqa: SIM905
)


def waits_of(machine: Machine, last_return_ns: Mapping[int, int]) -> Waits:
    """``last_return_ns``: thread id -> when its previous call returned. Computing takes no time, so it waits since."""
    now_ns = machine.scheduler.now
    calls = []
    for thread in machine.threads():
        if thread.waits and thread.tid in last_return_ns:
            name = NAMES.get(thread.syscall, str(thread.syscall))
            target = _target(thread) if name in _TAKE_DESCRIPTOR else ""
            age_ns = now_ns - last_return_ns[thread.tid]
            calls.append(PendingCall(thread.tid, name, age_ns, thread.deadline is not None, target))
    return Waits(bool(machine.processes), tuple(calls), tuple(_troubled_connections(machine)))


def _target(thread: Thread) -> str:
    """The peer or the file of the descriptor in the call's first argument."""
    with suppress(OSError, ValueError):
        _number, fd, *_ = thread.proc_file("syscall").split()
        file = thread.process.files.get(signed(int(fd, 16)))
        if isinstance(file, TcpSocket):
            return file.target.name
        if isinstance(file, DiskFile) and (inode := file.disk.mirror.inode(file.number)):
            return inode.relative_path()
    return ""


def _troubled_connections(machine: Machine) -> Iterator[Connection]:
    now_ns = machine.scheduler.now
    unread = set(_with_unread_bytes(machine))
    for sock in machine.network.sockets:
        if sock.machine is not machine or not isinstance(sock, TcpSocket):
            continue
        port = min(sock.local_port, sock.remote[1]) if sock.remote else sock.local_port  # the other one is ephemeral
        peer = sock.target.name
        if sock.state == LISTENING:
            for waiting in sock.items:
                yield Connection(waiting.target.name, port, "unaccepted", now_ns - waiting.transmitter.last_arrival_ns)
        elif sock.state == CONNECTING:
            yield Connection(peer, port, "connecting", now_ns - sock.last_sent_ns)
        elif sock.state != OPEN or sock.peer is None:
            continue
        elif sock.transmitter.unsent:
            sent_ns, _ = sock.transmitter.unsent[0]
            yield Connection(peer, port, "retransmitting", now_ns - sent_ns)
        elif sock in unread:
            yield Connection(peer, port, "unread", now_ns - sock.peer.transmitter.last_arrival_ns)
        elif sock.peer.state == CLOSED and sock.peer.transmitter.powered_off:
            yield Connection(peer, port, "half-open", now_ns - sock.last_traffic_ns())


def _with_unread_bytes(machine: Machine) -> Iterator[TcpSocket]:
    for process in machine.processes:
        for fd, file in process.files.items():
            if isinstance(file, TcpSocket) and file.state == OPEN:
                with suppress(OSError), process.borrowed(fd) as own_fd:
                    if queued_bytes(own_fd):
                        yield file
