"""Tells a client what became of its latest request; see ``harness/programs/clients/lost_connections.py``.

The client asks with a system call that Linux does not implement. The call takes no virtual time and is not logged.
"""

import ctypes
import errno

from harness.programs.clients.lost_connections import Fate
from harness.programs.virtual.kernel.tracee import Thread, signed
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.network.tcp import TcpSocket

FATE_CALL: int = NUMBERS["security"]
SILENCE_NS = 10_000_000
"""A client that keeps a silent connection for this long has waited for a reply. One that says goodbye does not."""
_syscall = ctypes.PyDLL(None).syscall
"""It keeps the interpreter's lock, so no other thread wakes up."""


def ask_fate(first_tid: int, second_tid: int) -> Fate:
    """The client's side of the call."""
    return Fate(_syscall(FATE_CALL, first_tid, second_tid))


def answer_fate(caller: Thread, first_tid: int, second_tid: int, *_: int) -> int:
    if caller.machine.is_node:
        return -errno.ENOSYS
    threads = [thread for thread in caller.process.threads if thread.tid in (signed(first_tid), signed(second_tid))]
    used = [sock for thread in threads for sock in (thread.sent_on, thread.connected) if isinstance(sock, TcpSocket)]
    # A client may reconnect before it raises its error. That connection says nothing, unless it has failed too.
    telling = [sock for sock in used if sock.traffic.has_sent or not sock.traffic.has_opened]
    if not telling:
        return Fate.UNKNOWN
    return _fate_of(max(telling, key=lambda sock: sock.last_sent_ns))


def _fate_of(sock: TcpSocket) -> Fate:
    traffic = sock.traffic
    is_answered = traffic.received_ns > sock.last_sent_ns
    server_has_died = sock.target.last_death_ns >= sock.last_sent_ns
    is_cut_short = traffic.peer_has_closed and (server_has_died or not is_answered)
    if traffic.has_failed or is_cut_short:
        return Fate.LOST
    until_ns = traffic.closed_ns or sock.machine.scheduler.now
    if until_ns - max(traffic.received_ns, sock.last_sent_ns) < SILENCE_NS:
        return Fate.ANSWERED
    # After a part of a reply, the client may have waited for the rest, or just slept.
    return Fate.UNKNOWN if is_answered else Fate.LOST
