"""A running Maelstrom node: its process and its pipes.

Some programs read one line per readiness event and miss a second line that arrived with it. A line is therefore written
only after the previous one was read, unless the program has fallen far behind.
"""

import fcntl
import os
import re
import struct
import subprocess
import termios
from collections import deque
from pathlib import Path

import msgspec

from harness.backends.exits import EXIT_OUTPUT_LINES
from harness.backends.isolation.namespaces import die_with_parent
from harness.backends.output import NodeOutput
from harness.host.syscalls import pidfd_open
from harness.record.log_lines import last_lines

FAR_BEHIND = 1000
"""With a longer backlog, lines are written without waiting for the program to read the previous one."""
MAX_BACKLOG = 100_000
"""The maximum number of lines buffered for a program that does not read its input. Further lines are dropped."""
FIRST_POLL_NS = 200_000
LONGEST_POLL_NS = 5_000_000
"""The initial and maximum intervals for polling an input pipe that the program has not emptied."""
FINAL_READS = 16
"""The maximum number of reads from a dead program's output, since its children may keep printing."""
SEARCHED_LINES = 200
"""How many lines from the end of a dead program's log are searched for the reason of its exit."""
_STACK_FRAME = re.compile(r"\s+(at |\.\.\. \d+ more)")
_EMPTY = bytes(struct.calcsize("i"))
"""The result of FIONREAD for an empty pipe."""


class PeerMessage(msgspec.Struct, frozen=True):
    """A message on its way from one node to another."""

    source: int
    target: int
    kind: str
    line: bytes
    sent_ns: int


class Program:
    """One incarnation of a node. Raises OSError if it cannot be started."""

    def __init__(
        self, number: int, name: str, incarnation: int, command: tuple[str, ...], log: Path, since_ns: int
    ) -> None:
        self.number = number
        self.name = name
        self.incarnation = incarnation
        self.initialized = False
        """Whether the node has answered ``init``."""
        self.ready = False
        """Whether the node has answered ``init`` and, if it was sent, ``topology``."""
        self.held: list[PeerMessage] | None = []
        """Peer messages that are held until the node's first output; None afterwards."""
        self.ignored = False
        """Whether the node's output is ignored from now on."""
        log_read, log_write = os.pipe2(os.O_CLOEXEC)
        try:
            self.process = subprocess.Popen(
                command,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log_write,
                bufsize=0,
                process_group=0,
                preexec_fn=_prepare_child,
                env=environment(),
            )
        except OSError:
            os.close(log_read)
            raise
        finally:
            os.close(log_write)
        assert self.process.stdin is not None and self.process.stdout is not None
        self.input = self.process.stdin.fileno()
        self.output = self.process.stdout.fileno()
        os.set_blocking(self.input, False)
        os.set_blocking(self.output, False)
        self.log = NodeOutput(log_read, log, {}, since_ns)
        self.ended = pidfd_open(self.process.pid)
        """Becomes readable when the process exits."""
        self.rest = b""
        """The incomplete last line."""
        self.backlog: deque[bytes] = deque()
        self.poll_ns = 0
        """The delay until its input pipe is polled again."""
        self.overflowed = 0
        """The number of lines that were dropped because the backlog was full."""

    def send(self, line: bytes) -> bool:
        """Write or buffer a line. Returns whether ``send_backlog`` must be called after ``poll_ns``."""
        if self.backlog:
            if len(self.backlog) < MAX_BACKLOG:
                self.backlog.append(line)
            else:
                self.overflowed += 1
            return False
        rest = self._write(line) if self.has_read() else line
        if not rest:
            return False
        self.backlog.append(rest)
        self.poll_ns = FIRST_POLL_NS
        return True

    def send_backlog(self) -> bool:
        """Write more of the buffered input. Returns whether this must be called again after ``poll_ns``."""
        backlog = self.backlog
        if not self.has_read() and len(backlog) <= FAR_BEHIND:
            self.poll_ns = min(2 * self.poll_ns, LONGEST_POLL_NS)
            return True
        self.poll_ns = FIRST_POLL_NS
        while backlog:
            unwritten = self._write(backlog.popleft())
            if unwritten:  # the pipe is full
                backlog.appendleft(unwritten)
                break
            if len(backlog) <= FAR_BEHIND:
                break
        return bool(backlog)

    def lines(self) -> list[bytes] | None:
        """Return its new output lines, or None at the end of its output."""
        try:
            data = os.read(self.output, 1 << 18)
        except BlockingIOError:
            return []
        if not data:
            return None
        *lines, self.rest = (self.rest + data).split(b"\n")
        return lines

    def close(self) -> None:
        self.process.wait()
        for _ in range(FINAL_READS):
            if self.log.read() is None:
                break
        self.log.close()
        os.close(self.ended)
        for pipe in filter(None, (self.process.stdin, self.process.stdout)):
            pipe.close()

    def log_note(self, text: str) -> None:
        self.log.note(text)

    def has_read(self) -> bool:
        """Whether the program has emptied its input pipe."""
        try:
            return fcntl.ioctl(self.input, termios.FIONREAD, _EMPTY) == _EMPTY
        except OSError:
            return True

    def _write(self, line: bytes) -> bytes:
        """Returns the bytes that the pipe did not take."""
        try:
            return line[os.write(self.input, line) :]
        except BlockingIOError:
            return line
        except BrokenPipeError:
            return b""  # the program has exited or closed its input


def last_output(log: Path) -> list[str]:
    """Return a dead program's last output, without the stack frames that Java and JavaScript print after the reason."""
    lines = last_lines(log, SEARCHED_LINES)
    return ([line for line in lines if not _STACK_FRAME.match(line)] or lines)[-EXIT_OUTPUT_LINES:]


def environment() -> dict[str, str]:
    """Return the environment without PYTHONUNBUFFERED, which would hide a missing flush in the node."""
    return {name: value for name, value in os.environ.items() if name != "PYTHONUNBUFFERED"}


def _prepare_child() -> None:
    die_with_parent()
    priority = os.getpriority(os.PRIO_PROCESS, 0)
    if priority < 0:  # only the host has a raised priority
        os.nice(-priority)
