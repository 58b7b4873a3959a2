"""The backends' side of ``Consensus.submit_line``: writes a client's text to the standard input of a node's program.

A terminal gives a program one line for each read, but a pipe gives it all that is there. A program that calls ``select``
and then ``readline`` would leave the second line in its buffer. So text is taken only when the pipe is empty.
"""

import fcntl
import os
import select
import termios
from contextlib import suppress

from harness.systems.node_exec import STILL_UNREAD, TYPED, ExecRequest


class Keyboards:
    def __init__(self) -> None:
        self._pipes: dict[int, tuple[str, int]] = {}
        """Node -> the name of its first program, and the writing end of that program's input."""

    def attach(self, node: int, program: str, stdin: int) -> None:
        """Call this at each start of a program. ``stdin`` is the program's end of the pipe."""
        if node in self._pipes:
            first_program, old_pipe = self._pipes[node]
            if program != first_program:
                return
            os.close(old_pipe)
        self._pipes[node] = program, os.open(f"/proc/self/fd/{stdin}", os.O_WRONLY | os.O_NONBLOCK)

    def type(self, request: ExecRequest, status: int) -> None:
        """Write the outcome to ``status``, or nothing if no process has that input open."""
        if request.node not in self._pipes:
            return
        _, pipe = self._pipes[request.node]
        if not _has_reader(pipe):
            return
        is_empty = not any(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)))
        with suppress(BrokenPipeError):  # the program has just ended, or the caller has
            if is_empty:
                os.write(pipe, request.typed)
            os.write(status, bytes([TYPED if is_empty else STILL_UNREAD]))


def _has_reader(pipe: int) -> bool:
    poll = select.poll()
    poll.register(pipe, 0)
    return not poll.poll(0)
