"""Lets a client tell the tracer which operation it performs; see ``harness/programs/clients/announcing.py``.

The client uses a system call that Linux does not implement.
"""

import ctypes

import msgspec

from harness.programs.clients.announcing import Announcement
from harness.programs.virtual.kernel.descriptors import UNLOGGED_SUCCESS, Result
from harness.programs.virtual.kernel.tracee import Thread, signed
from harness.programs.virtual.kernel.x86_64 import NUMBERS
lazy from harness.programs.servers.applications.connections import Requests
lazy from harness.programs.servers.applications.work import Operation, words_in

OPERATION_CALL = NUMBERS["vserver"]
_syscall = ctypes.PyDLL(None).syscall


def announce(announcement: Announcement | None) -> None:
    """The client's side of the call."""
    data = msgspec.msgpack.encode(announcement)
    _syscall(OPERATION_CALL, data, len(data))


def take_announcement(requests: Requests, client: Thread, address: int, size: int, *_: int) -> Result:
    announcement = msgspec.msgpack.decode(client.read(address, signed(size)), type=Announcement | None)
    if announcement is None:
        requests.works.end(client)
    else:
        requests.subjects.note_arguments(announcement.arguments)
        words = words_in(announcement.arguments.encode())
        requests.works.begin(
            client, Operation(announcement.operation, announcement.key, announcement.process, announcement.seq, words)
        )
    return UNLOGGED_SUCCESS
