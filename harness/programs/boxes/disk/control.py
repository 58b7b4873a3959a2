"""The harness's interface to a disk server: faults, counters and triggers, over one SOCK_SEQPACKET pair.

A process that is blocked on the disk dies only when its request is answered, so faults must follow this order:

    kill          SIGKILL to the whole program, ``release_all()``, wait for its death
    power cut     SIGKILL to each process (else it would see EIO), ``power_off()``, wait for its death, ``power_cut(…)``
    wipe, damage  the same with ``wipe()`` or ``corrupt(…)``; the mount stays
"""

import select
import socket
import time
from collections import deque
from collections.abc import Iterable
from typing import Any, Literal

import msgspec

from harness.errors import HarnessFault
from nemesis.backend_interface import Evidence
from nemesis.triggers.sites import FILE

ANSWER_S = 60.0
"""The timeout for a reply. It is long because a power cut takes seconds on gigabytes of data."""
CLOSE_S = 1.0
"""How long to wait for a server to begin closing."""
MESSAGE_BYTES_MAX = 1 << 16

Moment = Literal["appended", "synced"]
MOMENTS: tuple[Moment, ...] = ("appended", "synced")
"""The events that a trigger can wait for.

These are an unsynced write, and a finished sync that has not returned to its caller yet.
"""


class DiskGone(HarnessFault):
    """The server of a disk has ended or does not answer."""


class DiskEvent(msgspec.Struct, frozen=True, tag=True):
    """A watched event. The disk is blocked until ``release_hold``, ``release_all`` or ``power_off``."""

    kind: str
    """One of ``MOMENTS``, or a file site: a trigger pattern such as ``file:rename *.tmp`` (see ``nemesis.triggers.sites``)."""
    number: int
    """The sequence number of the write or sync on this disk, starting at 1."""
    file: str
    """The file's latest name; empty for the root directory."""


class Command(msgspec.Struct, frozen=True, tag=True):
    """``name`` is one of ``server.OPERATIONS``."""

    name: str
    arguments: list[Any]


class Answer(msgspec.Struct, frozen=True, tag=True):
    value: Any = None
    error: str = ""


encode = msgspec.msgpack.Encoder().encode
decode_command = msgspec.msgpack.Decoder(Command).decode
decode_notice = msgspec.msgpack.Decoder(DiskEvent | Answer).decode


class DiskControl:
    """The harness's handle on one disk. It is not thread-safe."""

    def __init__(self, control: socket.socket) -> None:
        """``control`` is one end of a SOCK_SEQPACKET pair. ``server.serve`` has the other."""
        control.setblocking(False)
        self._socket = control
        self._events: deque[DiskEvent] = deque()
        self._unanswered = 0

    def fileno(self) -> int:
        """Readable when there may be events. Check ``has_events`` before you wait for it."""
        return self._socket.fileno()

    def has_events(self) -> bool:
        """Whether events were buffered while waiting for a reply. Polling the socket does not report those events."""
        return bool(self._events)

    def read_events(self) -> list[DiskEvent]:
        """Return the events since the last call, without waiting. Raises DiskGone."""
        while self._next_answer() is not None:
            self._unanswered -= 1
        events = list(self._events)
        self._events.clear()
        return events

    def watch(self, kinds: Iterable[str]) -> None:
        """Report these kinds of event from now on, and no others. Kinds that do not concern disks are ignored."""
        self.ask("watch", sorted(kind for kind in kinds if kind in MOMENTS or kind.startswith(FILE)))

    def sites_seen(self) -> list[tuple[str, int]]:
        """Return each file site reached since the previous call, with its count."""
        return [(site, times) for _, site, times in self.ask("sites_seen")]

    def release_hold(self, kind: str = "", number: int = 0) -> None:
        """Release the request that is blocked at this event (by default, at any event), if there is one."""
        self.ask("release_hold", kind, number)

    def release_all(self) -> None:
        """Complete all held operations and slow syncs, so that a killed program can exit."""
        self.ask("release_all")

    def power_off(self) -> None:
        """Fail every operation with EIO until ``power_cut`` or ``wipe``."""
        self.ask("power_off")

    def power_cut(self, unsynced: str, seed: str) -> Evidence:
        """Undo unsynced changes in the mode ``unsynced`` (see ``disk_model/unsynced.py``).

        Then restore the power.
        """
        return dict(self.ask("power_cut", unsynced, seed))

    def wipe(self) -> Evidence:
        return dict(self.ask("wipe"))

    def corrupt(self, seed: str, newest: bool = False, damage: str = "bit") -> Evidence:
        """Damage synced data; with ``newest``, the write that was synced last."""
        return dict(self.ask("corrupt", seed, newest, damage))

    def set_full(self, on: bool) -> None:
        """While this is on, operations that need space fail with ENOSPC."""
        self.ask("set_full", on)

    def sync_error(self, on: bool) -> None:
        """The next sync fails with EIO, and its pages are not written.

        Every other descriptor that is open on the file gets the error at its next sync; later syncs succeed. See
        ``failed_pages.py``.
        """
        self.ask("sync_error", on)

    def slow_sync(self, delay_ns: int) -> None:
        self.ask("slow_sync", delay_ns)

    def counts(self) -> dict[str, int]:
        """Return the disk's counters.

        The totals are writes, written_bytes, syncs, appends_refused, syncs_failed, syncs_slowed and holds_expired. The
        current values are unsynced_bytes and unsynced_names.
        """
        return dict(self.ask("counts"))

    def close(self, within_s: float = CLOSE_S) -> bool:
        """Stop the server. Returns whether it responded within ``within_s`` and then exported its files."""
        try:
            self.ask("close", within_s=within_s)
            self._answer("close", ANSWER_S)
        except DiskGone:
            return False
        finally:
            self._socket.close()
        return True

    def ask(self, name: str, *arguments: Any, within_s: float = ANSWER_S) -> Any:
        """Carry out one of ``server.OPERATIONS``. Raises DiskGone."""
        try:
            self._socket.send(encode(Command(name, list(arguments))))
        except OSError as error:
            raise DiskGone(f"the disk server has exited ({error.strerror})") from error
        self._unanswered += 1
        while self._unanswered:  # more than one if an earlier wait was interrupted
            answer = self._answer(name, within_s)
            self._unanswered -= 1
        if answer.error:
            raise DiskGone(f"the disk server failed to execute {name}: {answer.error}")
        return answer.value

    def _answer(self, name: str, within_s: float) -> Answer:
        until = time.monotonic() + within_s
        while (answer := self._next_answer()) is None:
            if not self.wait(until - time.monotonic()):
                raise DiskGone(f"the disk server did not answer {name} within {within_s:g} s")
        return answer

    def _next_answer(self) -> Answer | None:
        """Buffer the events that have arrived before the next answer."""
        while isinstance(notice := self._read(), DiskEvent):
            self._events.append(notice)
        return notice

    def wait(self, timeout_s: float) -> bool:
        poll = select.poll()
        poll.register(self._socket, select.POLLIN)
        return bool(poll.poll(max(0.0, timeout_s) * 1000))

    def _read(self) -> DiskEvent | Answer | None:
        """Return None if no message has arrived."""
        try:
            data = self._socket.recv(MESSAGE_BYTES_MAX)
        except BlockingIOError:
            return None
        except OSError as error:
            raise DiskGone(f"the disk server has exited ({error.strerror})") from error
        if not data:
            raise DiskGone("the disk server has exited")
        return decode_notice(data)
