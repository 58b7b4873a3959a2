"""``Node.exec`` in virtual time.

A client asks the tracer for it with a system call that Linux does not implement, so the program starts at the same
virtual moment in every replay.
"""

import os
import select
from collections.abc import Sequence
from contextlib import suppress
from itertools import count
from typing import NamedTuple

from harness.backends.exits import shell_code
from harness.backends.keyboards import Keyboards
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.seccomp import last_error, libc
from harness.programs.virtual.kernel.tracee import EXEC_PREFIX, Process, Thread
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.messages import Program
from harness.programs.virtual.tracer.programs import fork_program, give_identity
from harness.programs.virtual.tracer.sandbox import Box
from harness.programs.virtual.tracer.tracee_setup import CANNOT_RUN
from harness.record import assertions
from harness.systems.node_exec import Channels, ExecRequest
from harness.systems.root_files.accounts import find_account

EXEC_CALL = NUMBERS["tuxcall"]


def submit(channels: Channels) -> None:
    """The client's side of the call. Raises OSError."""
    if libc.syscall(EXEC_CALL, *channels) < 0:
        raise last_error()


class _Node(NamedTuple):
    machine: Machine
    box: Box
    program: Program


class Execs:
    """The programs that hooks run on the nodes. Their exits go to their callers, and never count as a node's crash."""

    def __init__(self) -> None:
        self._nodes: dict[int, _Node] = {}
        self._status_fds: dict[Process, int] = {}
        self._numbers = count(1)
        self.keyboards = Keyboards()

    def node_started(self, machine: Machine, box: Box, program: Program) -> None:
        """Later calls get the user and the environment of this program."""
        self._nodes[machine.number] = _Node(machine, box, program)

    def handle_call(self, thread: Thread, *arguments: int) -> int:
        """The tracer's side of ``submit``. If the node is down, closing the descriptors is the answer."""
        client_fds = arguments[: len(Channels._fields)]
        channels = Channels(*map(thread.process.borrow, client_fds))
        try:
            request = channels.read_request()
            node = self._nodes.get(request.node)
            if request.typed:
                self.keyboards.type(request, channels.status)
            elif node is not None and node.machine.processes:
                self._start(node, request, channels)
        except LookupError as error:  # no such user
            os.write(channels.stderr, f"{error!s:.1000}\n".encode())
            os.write(channels.status, bytes([CANNOT_RUN]))
        finally:
            for fd in channels:
                os.close(fd)
        return 0

    def _start(self, node: _Node, request: ExecRequest, channels: Channels) -> None:
        machine = node.machine
        name = f"{EXEC_PREFIX}{next(self._numbers)}"
        environment = node.program.environment | request.environment
        environment.pop(assertions.VARIABLE, None)
        program = node.program._replace(command=request.command, environment=environment)
        if request.user is not None:
            account = find_account(node.box.root, request.user)
            program = program._replace(user=account.user, group=account.group)

        def fork(wait_for_tracer: int) -> int:
            return fork_program(node.box, program, [wait_for_tracer, *channels.streams])

        process = machine.supervisor.spawn(machine, name, fork)
        if process is None:
            os.write(channels.status, bytes([CANNOT_RUN]))
            return
        give_identity(process, node.box, program)

        def cancel(_events: int) -> None:
            _kill([candidate for candidate in machine.processes if candidate.program == name])

        # The exit code goes to this socket. It becomes readable if the caller stops waiting.
        status = os.dup(channels.status)
        self._status_fds[process] = status
        machine.scheduler.watch_descriptor(status, select.EPOLLIN, cancel)

    def process_ended(self, process: Process, code: int) -> None:
        """Call this for every process that ends."""
        machine = process.machine
        if process in self._status_fds:
            status = self._status_fds.pop(process)
            machine.scheduler.unwatch_descriptor(status)
            with suppress(OSError):  # the caller has stopped waiting
                os.write(status, bytes([shell_code(code)]))
            os.close(status)
        elif not process.from_hook and all(other.from_hook for other in machine.processes):
            _kill(list(machine.processes))  # as in a container, they end with the node's last own process


def _kill(processes: Sequence[Process]) -> None:
    for process in reversed(processes):
        process.machine.supervisor.kill(process)
