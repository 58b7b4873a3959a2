"""The processes that run the system file's clients. They share one interpreter, which the launcher has prepared."""

import errno
import importlib
import pickle
import queue
import select
import socket
import subprocess
import sys
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from harness.programs.in_process.core.calls import system_call
from harness.programs.in_process.core.files import File
from harness.programs.in_process.core.free_descriptors import FreeDescriptors
from harness.programs.in_process.core.interpreter import HOST
from harness.programs.in_process.core.threads import Process, Thread, cpu, for_program, leave
from harness.programs.in_process.devices.pipes import Pipe
from harness.programs.in_process.python.outside_run import outside_run
from harness.programs.in_process.python.programs import Python, flush_files, open_streams, run_to_exit
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.tracer.client_starter import SHELL_STATE
from harness.programs.virtual.tracer.request_fate import answer_fate
from harness.systems.node_exec import STILL_UNREAD, TYPED
from paxos_impl.ipc.seq_queue import SeqQueue

PRELOADED = (
    "harness.programs.clients.processes",
    "harness.programs.consensus.clients.submissions",
    "harness.programs.consensus.kind",
    "harness.programs.consensus.system_mistakes",
    "harness.systems.validation.member_checks",
)
_ONLY_FOR_THE_HARNESS = ("ctypes", "_ctypes", "psutil")
"""The client code has imported them, but a system file that uses them must go to the tracer."""


class Mailbox:
    """A client's end of its ``SeqQueue``. The harness writes to it only between two requests."""

    def __init__(self, fd: int) -> None:
        self._queue = SeqQueue(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET, 0, fd))
        self._readable = select.poll()
        self._readable.register(fd, select.POLLIN)
        self._commands: deque[bytes] = deque()
        self._waiters: list[Thread] = []

    def collect(self) -> None:
        while self._readable.poll(0):
            try:
                self._commands.append(self._queue.receive())
            except BlockingIOError, EOFError:
                return
            for thread in self._waiters:
                thread.scheduler.wake(thread)

    @system_call("poll")
    def get(self, block: bool = True, timeout: float | None = None) -> bytes:
        thread = cpu.thread
        deadline = thread.deadline_after(timeout if block else 0)
        while not self._commands:
            if thread.is_past(deadline):
                raise for_program(sys.modules["queue"].Empty())
            thread.wait_in(self._waiters, deadline)
        return self._commands.popleft()

    @system_call("sendto")
    def put(self, item: bytes) -> None:
        try:
            self._queue.put(item, block=False)
        except queue.Full:
            leave("its clients report more than the harness reads")


class Clients:
    def __init__(self, python: Python, path: list[str]) -> None:
        """``path``: the harness's ``sys.path``."""
        self._interpreter = python.importer.new_interpreter(path)
        self._files: dict[int, File] = {}
        self._free_descriptors = FreeDescriptors()
        self.mailboxes: list[Mailbox] = []
        self.keyboards: dict[int, Pipe] = {}
        """By node: the standard input of its first program."""
        python.importer.trusts_extensions = True
        with outside_run(self._interpreter, "clients"):
            sys.modules["__main__"] = type(sys)("__main__")
            for name in PRELOADED:
                importlib.import_module(name)
            importlib.import_module("nemesis.plan").decode_plan(b"{}")  # the first call analyzes the types of a plan
        python.importer.trusts_extensions = False
        modules: dict[str, Any] = self._interpreter.modules
        for name in [name for name in modules if name.partition(".")[0] in _ONLY_FOR_THE_HARNESS]:
            del modules[name]
        modules["harness.systems.node_exec"].run = self._type
        lost_connections = modules["harness.programs.clients.lost_connections"]
        lost_connections.connect(lambda *threads: lost_connections.Fate(answer_fate(cpu.thread, *threads)))

    def start(
        self,
        machine: Machine,
        name: str,
        call: bytes,
        fd: int,
        environment: Mapping[str, str],
        streams: Callable[[], Sequence[File]],
    ) -> Process:
        """``call``: a pickled function with its arguments. ``fd``: the client's end of its queue."""
        interpreter = self._interpreter
        supervisor: Any = machine.supervisor
        process: Process = supervisor.new_process(machine, None, name, interpreter)
        process.files = self._files
        process.free_descriptors = self._free_descriptors
        process.owns_files = False
        is_first = not self._files
        for stream in streams() if is_first else ():
            process.add(stream)
        variables = {name: value for name, value in environment.items() if name not in SHELL_STATE}
        interpreter.environment |= {_encoded(name): _encoded(value) for name, value in variables.items()}
        self.mailboxes.append(mailbox := Mailbox(fd))

        def call_function() -> None:
            importlib.import_module("random").seed()
            function, arguments = pickle.loads(call)
            try:
                function(mailbox, *arguments)
            except Exception as error:  # the errors of the user's code are reported, so this may be the backend's
                leave(f"its clients have failed with {error!r:.200}")

        def main() -> None:
            if interpreter.sys["stdout"] is HOST.sys["stdout"]:
                open_streams(interpreter, is_unbuffered=False)
            run_to_exit(call_function, flush_files)

        supervisor.new_thread(process, main)
        return process

    @system_call("write")
    def _type(self, name: str, request: Any, stdin: bytes, timeout_s: float) -> subprocess.CompletedProcess[str]:
        """In place of ``node_exec.run``; see ``backends/keyboards.py``."""
        if not request.typed:
            leave("its system file calls node.exec()")
        pipe = self.keyboards.get(request.node)
        if pipe is None or pipe.reader is None:
            raise ConnectionError(errno.EPIPE, f"{name} is down")
        is_empty = not pipe.data
        if is_empty:
            pipe.put(request.typed)
        return subprocess.CompletedProcess((), TYPED if is_empty else STILL_UNREAD)


def _encoded(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
