"""The launcher starts the agents, the clients and the switchboard of a run, each as a ``multiprocessing.Process``.

``harness/backends/launcher_protocol.py`` says why it is a process of its own. If the harness dies, even by SIGKILL, the kernel
kills the launcher and then all its children.
"""

import gc
import mmap
import os
import signal
import socket
import sys
from collections import deque
from collections.abc import Sequence
from multiprocessing.connection import wait
from multiprocessing.connection import wait as wait_readable
from multiprocessing.context import ForkProcess
from multiprocessing.process import BaseProcess
from pathlib import Path

from harness.backends.launcher_protocol import LauncherHandle, receive_request, send_notice
from harness.backends.link_proxy import SWITCHBOARD_ADDRESS
from harness.errors import HarnessFault
from harness.host.children import die_with_parent, print_to
from harness.paxos.backends.processes import messages
from harness.paxos.backends.processes.agent_process import client_log, log_path, make_agent_process
from harness.paxos.backends.processes.messages import Exited, Failed, Notice, Setup, Spawn, Started
from harness.paxos.backends.processes.switchboard import Switchboard
from harness.paxos.clients.process import run_client
from nemesis.plan import decode_plan
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.process.router import attach_to_router

DEATH_S = 30.0
"""How long the launcher may take to exit."""


class _Server:
    """The launcher process itself: it forks a child for each request, and reports when one exits."""

    def __init__(self, control: socket.socket, memory: memoryview, setup: Setup) -> None:
        self.control = control
        self.memory = memory
        self.setup = setup
        self.plan = decode_plan(setup.plan)
        self.children: dict[int, tuple[Spawn, BaseProcess]] = {}
        """Each child by its sentinel, the descriptor that becomes readable when it exits."""
        self.attach, self.attach_far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        """Passes each new child's queue to the switchboard, which holds ``attach_far``."""

    def run(self) -> None:
        """Serve until the harness closes the control socket."""
        while True:
            ready = wait([self.control, *self.children])
            for sentinel in [one for one in self.children if one in ready]:
                self._reap(sentinel)
            if self.control not in ready:
                continue
            data, _ = receive_request(self.control)
            if not data:
                self._kill_all()
                return
            request = messages.decode_request(data)
            try:
                self._spawn(request)
            except OSError as error:
                self._notify(Failed(f"cannot start {request.role} {request.address}: {error}"))

    def _reap(self, sentinel: int) -> None:
        child, process = self.children.pop(sentinel)
        process.join()
        assert process.pid is not None and process.exitcode is not None
        self._notify(Exited(child.role, child.address, child.incarnation, process.pid, process.exitcode))
        process.close()

    def _notify(self, notice: Notice, fds: Sequence[int] = ()) -> None:
        send_notice(self.control, messages.encode(notice), fds)

    def _spawn(self, request: Spawn) -> None:
        """Fork a child with the ``far`` end of a new queue.

        The ``near`` end goes to the switchboard. That of the switchboard's own queue goes to the harness.
        """
        near, far = SeqQueue.pair()
        process = self._make_process(request, near, far)
        process.start()
        far.close()
        self.children[process.sentinel] = (request, process)
        assert process.pid is not None
        started = Started(request.role, request.address, request.incarnation, process.pid)
        if request.role == "switchboard":
            self._notify(started, [near.fileno()])
            self.attach_far.close()
        else:
            attach_to_router(self.attach, request.address, request.incarnation, near)
            self._notify(started)
        near.close()

    def _make_process(self, request: Spawn, near: SeqQueue, far: SeqQueue) -> BaseProcess:
        launcher = os.getpid()
        plan = self.plan
        directory = Path(self.setup.directory)

        def enter(log: Path) -> None:
            die_with_parent(launcher)
            near.close()
            self.control.close()
            self.attach.close()
            if request.role != "switchboard":
                self.attach_far.close()
            print_to(log)

        def run_switchboard() -> None:
            enter(directory / "logs" / "switchboard.log")
            Switchboard(far, self.attach_far, plan.seed).run()

        def run_clients() -> None:
            enter(client_log(directory, request.address))
            sys.exit(run_client(plan, directory, far, request.address, self.setup.client_processes))

        if request.role == "switchboard":
            return ForkProcess(target=run_switchboard, name="switchboard")
        if request.role == "client":
            return ForkProcess(target=run_clients, name="clients")
        agent = request.address
        log = log_path(plan, directory, agent, request.incarnation)
        data = Path(self.setup.data_directory)
        return make_agent_process(
            plan, directory, data, far, self.memory, agent, request.incarnation, founded=True, enter=lambda: enter(log)
        )

    def _kill_all(self) -> None:
        for _, process in self.children.values():
            process.kill()
        for _, process in self.children.values():
            process.join()


class LauncherError(HarnessFault):
    """The processes of a run cannot be started."""


class LauncherGone(LauncherError, EOFError):
    """The launcher has exited."""


class Launcher(LauncherHandle):
    """The harness's handle on the launcher process. Its methods raise LauncherGone if the launcher has exited."""

    exit_s = DEATH_S

    def __init__(self, setup: Setup, memory_fd: int) -> None:
        super().__init__(__spec__.name, [memory_fd])
        self.pending: deque[Notice] = deque()
        self._switchboard: SeqQueue | None = None
        self._send(messages.encode(setup))

    def spawn(self, role: messages.Role, address: int, incarnation: int) -> None:
        self._send(messages.encode(Spawn(role, address, incarnation)))

    def start_switchboard(self, timeout_s: float) -> tuple[Started, SeqQueue]:
        """Return the switchboard's start notice and the harness's queue to it. Raises LauncherError."""
        self.spawn("switchboard", SWITCHBOARD_ADDRESS, incarnation=1)
        wait_readable([self.control], timeout_s)
        self.listen()
        notice = self.pending.popleft() if self.pending else None
        if not isinstance(notice, Started) or self._switchboard is None:
            why = notice.text if isinstance(notice, Failed) else f"no answer within {timeout_s:g} s"
            raise LauncherError(f"the launcher did not start the switchboard: {why}")
        return notice, self._switchboard

    def _on_notice(self, data: bytes, pid: int, fds: Sequence[int]) -> None:
        self.pending.append(messages.decode_notice(data))
        if fds:
            self._switchboard = SeqQueue.from_fd(fds[0])

    def _error(self, how_it_ended: str) -> Exception:
        failures = [notice.text for notice in self.pending if isinstance(notice, Failed)]
        return LauncherGone(f"the launcher is gone: {failures[0] if failures else how_it_ended}")


def main() -> None:
    control_fd, memory_fd, parent = (int(word) for word in sys.argv[1:4])
    control = socket.socket(fileno=control_fd)
    try:
        die_with_parent(parent)
    except OSError as error:
        control.send(messages.encode(Failed(str(error))))
        return
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    memory = memoryview(mmap.mmap(memory_fd, 0))
    os.close(memory_fd)

    gc.collect()
    gc.freeze()  # so that collections in the children do not copy the pages that they share
    data, _ = receive_request(control)
    if data:
        _Server(control, memory, messages.decode_setup(data)).run()


if __name__ == "__main__":
    main()
