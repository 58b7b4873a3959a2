"""The launcher: a small, single-threaded parent of all processes of a run, which forks on request and reaps.

It is a separate process because the kernel's parent-death signal is tied to the forking *thread*, and because forking the
large harness would be slow. If the harness dies, even by SIGKILL, the kernel kills the launcher and then all its children.

Run as ``python -m harness.paxos.backends.real.launcher CONTROL_FD MEMORY_FD PARENT_PID``. The harness's side is
``Launcher``.
"""

from __future__ import annotations

import gc
import mmap
import os
import select
import signal
import socket
import subprocess
import sys
from collections import deque
from pathlib import Path

from harness.backends.link_proxy import SWITCHBOARD_ADDRESS
from harness.backends.same_code import python
from harness.errors import HarnessFault
from harness.ipc.children import Children, die_with_parent, print_to, wait_or_kill
from harness.ipc.seq_queue import SeqQueue
from harness.paxos.backends.real import orders
from harness.paxos.backends.real.orders import MESSAGE_BYTES_MAX, Exited, Failed, Notice, Setup, Spawn, Started
from nemesis.plan import decode_plan

DEATH_S = 30.0
"""Longest wait for the launcher to be gone."""


class _Server:
    def __init__(self, control: socket.socket, memory: memoryview, setup: Setup) -> None:
        self.control = control
        self.memory = memory
        self.setup = setup
        self.plan = decode_plan(setup.plan)
        self.children: Children[Spawn] = Children()
        self.attach, self.attach_far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)

    def run(self) -> None:
        """Serve until the harness closes its end."""
        poll = select.poll()
        poll.register(self.control, select.POLLIN)
        poll.register(self.children.wake, select.POLLIN)
        while True:
            for fd, _ in poll.poll():
                if fd == self.children.wake:
                    for pid, child, code in self.children.reap():
                        self._tell(Exited(child.role, child.address, child.incarnation, pid, code))
                    continue
                data = self._next_order()
                if not data:
                    self._kill_all()
                    return
                self._obey(orders.decode_order(data))

    def _next_order(self) -> bytes:
        """Empty when the harness is gone. If it left notices unread, the socket raises an error first."""
        try:
            return self.control.recv(MESSAGE_BYTES_MAX)
        except ConnectionResetError:
            return b""

    def _obey(self, order: Spawn) -> None:
        try:
            self._spawn(order)
        except OSError as error:
            self._tell(Failed(f"cannot start {order.role} {order.address}: {error}"))

    def _tell(self, notice: Notice, fds: list[int] | None = None) -> None:
        try:
            socket.send_fds(self.control, [orders.encode(notice)], fds or [])
        except (BrokenPipeError, ConnectionResetError):
            return  # the harness is gone: the next recv says so

    def _spawn(self, order: Spawn) -> None:
        near, far = SeqQueue.pair()
        launcher = os.getpid()

        def run() -> int:
            die_with_parent(launcher)
            near.close()
            return self._child(order, far)

        pid = self.children.fork(order, run)
        far.close()
        started = Started(order.role, order.address, order.incarnation, pid)
        if order.role == "switchboard":
            self._tell(started, [near.fileno()])
            self.attach_far.close()
        else:
            head = order.address.to_bytes(4, "little") + order.incarnation.to_bytes(4, "little")
            socket.send_fds(self.attach, [head], [near.fileno()])
            self._tell(started)
        near.close()

    def _child(self, order: Spawn, queue: SeqQueue) -> int:
        """The child's main function; returns the exit code."""
        self.control.close()
        self.attach.close()
        if order.role != "switchboard":
            self.attach_far.close()
        plan = self.plan
        directory = Path(self.setup.directory)
        if order.role == "switchboard":
            print_to(directory / "logs" / "switchboard.log")
            from harness.paxos.backends.real.switchboard import Switchboard

            Switchboard(queue, self.attach_far, plan.seed).run()
            return 0
        from harness.paxos.backends.real.agent_process import client_log, log_path, run_agent

        if order.role == "client":
            print_to(client_log(directory, order.address))
            from harness.paxos.clients.process import run_client

            return run_client(plan, directory, queue, order.address, self.setup.client_processes)
        print_to(log_path(plan, directory, order.address, order.incarnation))
        data = Path(self.setup.data_directory)
        return run_agent(plan, directory, data, queue, self.memory, order.address, order.incarnation, founded=True)

    def _kill_all(self) -> None:
        for pid in self.children.labels:
            os.kill(pid, signal.SIGKILL)
        for pid in self.children.labels:
            os.waitpid(pid, 0)


class LauncherError(HarnessFault):
    """The processes of a run cannot be started; the text says why."""


class Launcher:
    """The harness's side. ``heard``: notices not yet taken."""

    def __init__(self, setup: Setup, memory_fd: int) -> None:
        near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.control = near
        self.heard: deque[Notice] = deque()
        with open(os.memfd_create("setup"), "w+b") as given:  # noqa: PTH123 (there is no path)
            given.write(orders.encode(setup))
            given.seek(0)
            self.process = subprocess.Popen(
                [*python(__spec__.name), str(far.fileno()), str(memory_fd), str(os.getpid())],
                pass_fds=(far.fileno(), memory_fd),
                stdin=given,
                process_group=0,
            )
        far.close()

    def spawn(self, role: orders.Role, address: int, incarnation: int) -> None:
        """Raises LauncherError if the launcher is gone."""
        try:
            self.control.send(orders.encode(Spawn(role, address, incarnation)))
        except (BrokenPipeError, ConnectionResetError):
            raise LauncherError(f"the launcher is gone: {self._last_output(None)}") from None

    def start_switchboard(self, timeout_s: float) -> tuple[Started, SeqQueue]:
        """The switchboard's pid and the harness's queue to it. Raises LauncherError."""
        self.spawn("switchboard", SWITCHBOARD_ADDRESS, 1)
        if not self._readable(timeout_s):
            raise LauncherError(f"the launcher did not start the switchboard within {timeout_s:g} s")
        data, fds = self._receive()
        notice = orders.decode_notice(data) if data else None
        if not isinstance(notice, Started) or not fds:
            raise LauncherError(f"the launcher did not start the switchboard: {self._last_output(notice)}")
        return notice, SeqQueue.from_fd(fds[0])

    def listen(self) -> None:
        """Move all available notices to ``heard``. Raises EOFError if the launcher is gone."""
        while self._readable(0):
            data, _ = self._receive()
            if not data:
                raise EOFError(f"the launcher is gone: {self._last_output(None)}")
            self.heard.append(orders.decode_notice(data))

    def close(self) -> None:
        """Kill everything that is left and wait until it is gone."""
        self.control.close()
        wait_or_kill(self.process, DEATH_S)

    def _receive(self) -> tuple[bytes, list[int]]:
        """The next message and its descriptors; empty if the launcher is gone."""
        while True:
            try:
                data, fds, _, _ = socket.recv_fds(self.control, MESSAGE_BYTES_MAX, 1)
                return data, fds
            except ConnectionResetError:  # it ended with orders unread; its earlier messages still arrive
                continue

    def _readable(self, timeout_s: float) -> bool:
        return bool(select.select([self.control], [], [], timeout_s)[0])

    def _last_output(self, notice: Notice | None) -> str:
        if isinstance(notice, Failed):
            return notice.text
        try:
            code = self.process.wait(DEATH_S)
        except subprocess.TimeoutExpired:
            return "it has closed its end"
        if code >= 0:
            return f"its exit code is {code}"
        return f"it was killed by signal {-code}, not by the harness" + (
            "; the kernel does this when memory runs out" if code == -signal.SIGKILL else ""
        )


def main() -> None:
    control_fd, memory_fd, parent = (int(word) for word in sys.argv[1:4])
    control = socket.socket(fileno=control_fd)
    try:
        die_with_parent(parent)
    except OSError as error:
        control.send(orders.encode(Failed(str(error))))
        return
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    memory = memoryview(mmap.mmap(memory_fd, 0))
    os.close(memory_fd)

    gc.collect()
    gc.freeze()
    setup = orders.decode_setup(sys.stdin.buffer.read())
    _Server(control, memory, setup).run()


if __name__ == "__main__":
    main()
