"""The harness's handle on a tracer.

Tracers are forked by a launcher process (``tracer/main.py``) that exits with the harness.
"""

import atexit
import os
import select
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from multiprocessing.connection import wait
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

from harness.backends.contract import BackendError, LimitReached, RunDisturbed
from harness.backends.python_command import ROOT
from harness.backends.restored_files import RESTORATION
from harness.errors import Disturbed
from harness.host import processor_time
from harness.host.syscalls import pidfd_send_signal
from harness.programs.virtual.kernel import x86_64
from harness.programs.virtual.messages import (
    BOOT_NS,
    Descriptor,
    LimitExceeded,
    Reply,
    Request,
    Setup,
    Unsupported,
    receive_descriptor,
    receive_message,
    send_message,
)
from harness.programs.virtual.python_compiler import PythonCompiler
from harness.programs.virtual.questions import (
    Binary,
    BreakpointOffsets,
    ClassProbes,
    JavaClass,
    LoopingThread,
    PythonModule,
    Stop,
)
lazy from harness.programs.virtual.remote import RemoteSimulation

USE_BOXES = "Run it in real time instead: torture run --system …"
TRACER_KILLED = "the tracer was killed from outside, perhaps for lack of memory"
LAUNCH_S = 60
EXIT_S = 2.0
MAX_LAUNCHERS = 4
_QUESTIONS = (Binary, JavaClass, LoopingThread, PythonModule, Stop)
_INHERITED = ("HOME", "USER", "LD_LIBRARY_PATH", "PYTHONHOME")
# A script that sets ADDR_NO_RANDOMIZE and executes its arguments
_WITHOUT_RANDOM_ADDRESSES = f"""
import ctypes, os, sys
if ctypes.CDLL(None).personality({x86_64.NO_ADDRESS_RANDOMIZATION}) < 0:
    sys.exit("torture: address randomization cannot be turned off; see torture doctor")
os.execv(sys.argv[1], sys.argv[1:])
"""
# PR_SET_PDEATHSIG. A launcher exits when its socket closes, but not if it is stopped.
_DIE_WITH_PARENT = f"import ctypes; ctypes.CDLL(None).prctl(1, {signal.SIGKILL:d})"


class Launch(NamedTuple):
    """How a launcher starts."""

    script: str
    """It gets the harness's import path as text, since it does not inherit the environment."""
    fixes_addresses: bool
    environment: dict[str, str]
    is_shared: bool = False
    """Whether the forks of this process use it too. A request then has a fourth descriptor; see ``die_with_writer``."""


_TRACERS = Launch(
    "import os, socket, sys, time; began_s = time.time(); sys.path[:] = {paths!r}; "
    "from harness.programs.virtual.tracer.main import launch_tracers; "
    "launch_tracers(socket.socket(fileno=os.dup(0)), {packages!r}, began_s)",
    fixes_addresses=True,
    environment={
        **x86_64.HIDE_RDRAND_FROM_OPENSSL,
        "GLIBC_TUNABLES": "glibc.pthread.rseq=0",  # client threads could not register for rseq
        "LD_BIND_NOW": "1",  # runtimes/cpython.py can replace only pointers to libc that are already resolved
    },
)


class _Launcher(NamedTuple):
    process: subprocess.Popen[bytes]
    requests: socket.socket


_launchers: dict[tuple[int, str], _Launcher] = {}
"""Keyed by the id of the process that started the launcher, and the code that it runs."""
_lock = threading.Lock()


def ensure_launcher(launch: Launch, packages: tuple[str, ...]) -> socket.socket:
    """Return the socket of a launcher that has imported these packages. Starts one if necessary."""
    paths = [os.path.abspath(path) for path in sys.path if path and Path(path).exists()]  # noqa: PTH100
    preloaded = [name for name in packages if name != "antithesis"]  # that SDK chooses its output file at import time
    code = launch.script.format(paths=paths if str(ROOT) in paths else [*paths, str(ROOT)], packages=preloaded)
    key = (os.getpid(), code)
    with _lock:
        if launch.is_shared and (inherited := _inherited_launchers(code)):
            return inherited[0].requests
        if key in _launchers and _launchers[key].process.poll() is not None:
            _launchers.pop(key).requests.close()
        if key not in _launchers:
            stop_launchers(keep=MAX_LAUNCHERS - 1)
            _launchers[key] = _start_launcher(launch, code)
        return _launchers[key].requests


def _inherited_launchers(code: str) -> list[_Launcher]:
    """Those that an ancestor has started, and that still run. A launcher sends nothing, so its socket shows its end."""
    launchers = (one for (owner, own_code), one in _launchers.items() if owner != os.getpid() and own_code == code)
    return [launcher for launcher in launchers if not wait([launcher.requests], 0)]


def _start_launcher(launch: Launch, code: str) -> _Launcher:
    """Run ``code`` in a Python whose hashes are always the same. Its standard input is the socket."""
    near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    kept = {name: os.environ[name] for name in _INHERITED if name in os.environ}
    environment = kept | {"PYTHONHASHSEED": "0", "LANG": "C.UTF-8"} | launch.environment
    may_end_early = threading.current_thread() is not threading.main_thread()  # a thread may end before its process
    first = "" if may_end_early else _DIE_WITH_PARENT
    if launch.fixes_addresses:
        wrapper = [sys.executable, "-S", "-P", "-c", first + _WITHOUT_RANDOM_ADDRESSES]
        command = [*wrapper, sys.executable, "-P", "-c", code]
    else:
        command = [sys.executable, "-P", "-c", f"{first}\n{code}"]
    with far:
        process = subprocess.Popen(
            command, stdin=far.fileno(), stdout=subprocess.DEVNULL, env=environment, cwd="/", process_group=0
        )
    return _Launcher(process, near)


def _continue_launchers() -> None:
    """Undo a stop from outside, which would hold up every later run."""
    for process, requests in list(_launchers.values()):
        if not wait([requests], 0):
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGCONT)


@atexit.register
def stop_launchers(keep: int = 0) -> None:
    """Stop this process's launchers and their tracers, except for the newest ``keep``."""
    keys = [(owner, code) for owner, code in _launchers if owner == os.getpid()]
    for key in keys[: max(0, len(keys) - keep)]:
        process, requests = _launchers.pop(key)
        requests.close()
        process.kill()
        process.wait()


def remote_simulation(send: Callable[[Request], Any]) -> RemoteSimulation:
    """Return the tracer's interface. Each of its methods passes a request to ``send``."""
    return RemoteSimulation(send)


class Tracer:
    """Call ``begin`` once, and then the methods of ``simulation``.

    ``packages``: the modules that the clients import.
    """

    launch = _TRACERS

    def __init__(self, packages: tuple[str, ...]) -> None:
        self._socket, far = socket.socketpair()
        self._heartbeat_pipe, heartbeat_writer = os.pipe()
        lifeline_reader, self._lifeline = os.pipe()
        self._readable = select.poll()
        self._readable.register(self._socket, select.POLLIN)
        self._readable.register(self._heartbeat_pipe, select.POLLIN)
        self._pidfd: int | None = None
        self._is_charged = False
        self._unsent: list[tuple[str, tuple[object, ...], dict[str, object]]] = []
        self._compiler = PythonCompiler()
        self.simulation = remote_simulation(self.call)
        self.reply = Reply(None, BOOT_NS, [], [])
        """The reply to the latest call."""
        # Callbacks that say where a newly loaded binary or class gets breakpoints; see ``code_sites.py``.
        self.answer: Callable[[Binary, Path], BreakpointOffsets | None] = lambda binary, tracer_root: None
        self.answer_java: Callable[[JavaClass, Path], ClassProbes | None] = lambda loaded, tracer_root: None
        self.on_stop: Callable[[Stop], None] = lambda stop: None
        self.name_place: Callable[[LoopingThread], str] = lambda looping: looping.name
        self.heartbeats = 0
        """Increases while the tracer makes progress in a long call."""
        try:
            output = sys.__stdout__.fileno() if sys.__stdout__ else 2
            fds = [far.fileno(), heartbeat_writer, output]
            if self.launch.is_shared:
                fds.append(lifeline_reader)
            socket.send_fds(ensure_launcher(self.launch, packages), [b"!"], fds)
        except ConnectionError:
            pass  # the launcher has just died, which ``begin`` reports
        finally:
            far.close()
            os.close(heartbeat_writer)
            os.close(lifeline_reader)

    def begin(self, setup: Setup) -> None:
        """Wait for the tracer to start, and send it the setup.

        Like all calls, this may raise LimitReached, RunDisturbed or BackendError.
        """
        # A new launcher first imports the clients' packages, which can take long.
        while not wait([self._socket], 1) and self.heartbeats < LAUNCH_S:
            self.heartbeats += 1
            _continue_launchers()
        if self._socket.recv(1, socket.MSG_PEEK) != b"!":
            self._receive()  # it has sent an error instead of its pidfd, and this raises it
        self._pidfd = receive_descriptor(self._socket)
        self._send(setup._replace(restoration=RESTORATION.get()))

    def _send(self, message: object) -> None:
        try:
            send_message(self._socket.fileno(), message)
        except ConnectionError:
            raise RunDisturbed(TRACER_KILLED) from None

    def call(self, request: Request) -> Any:
        self._unsent.append((request.method, request.arguments, request.keywords))
        if request.is_postponed:
            self.reply = Reply(None, self.reply.now_ns, [], [], calls=self.reply.calls)
            return None
        requests, self._unsent = self._unsent, []
        try:
            send_message(self._socket.fileno(), requests)
            for argument in request.arguments:
                if type(argument) is Descriptor:
                    socket.send_fds(self._socket, [b"!"], [argument])
        except OSError:
            pass  # if the tracer has ended, its last message says why
        self.reply = self._receive()
        return self.reply.result

    def _receive(self) -> Reply:
        """Wait for the reply to a call, and answer the tracer's questions meanwhile."""
        while isinstance(reply := self._next_message(), _QUESTIONS):
            if isinstance(reply, PythonModule):
                self._send(self._compiler.bytecode(reply))
                self.heartbeats += 1
                continue
            tracer_root = Path(f"/proc/{self.pid}/root")
            if isinstance(reply, Stop):
                self.on_stop(reply)
                self._send(None)
            elif isinstance(reply, LoopingThread):
                self._send(self.name_place(reply))
            elif isinstance(reply, Binary):
                self._send(self.answer(reply, tracer_root))
            else:
                self._send(self.answer_java(reply, tracer_root))
        if not isinstance(reply, Reply):
            self._charge_and_kill()
            self._fail(reply)
        return reply

    def _fail(self, error: object) -> NoReturn:
        """The tracer has sent this instead of a reply."""
        if isinstance(error, LimitExceeded):
            raise LimitReached(str(error))
        if isinstance(error, Unsupported):
            raise LimitReached(f"this program cannot run in virtual time: {error}. {USE_BOXES}")
        if isinstance(error, Disturbed):
            raise RunDisturbed(str(error))
        raise BackendError(f"the tracer has failed:\n{error}")

    def _next_message(self) -> Reply | Binary | Exception:
        """Count heartbeats until the tracer sends a message or dies."""
        while True:
            has_message = self._socket.fileno() in dict(self._readable.poll())
            if has_message or not os.read(self._heartbeat_pipe, 4096):
                break
            self.heartbeats += 1
        try:
            message: Reply | Binary | Exception = receive_message(self._socket.fileno())
        except EOFError, OSError:
            raise RunDisturbed(TRACER_KILLED) from None
        return Reply.unpacked(message) if type(message) is tuple else message

    @property
    def pid(self) -> int:
        """The tracer's id outside its namespace, from the line ``Pid: 4711`` that describes its pidfd."""
        _, _, after_label = Path(f"/proc/self/fdinfo/{self._pidfd}").read_text().partition("Pid:")
        return int(after_label.split()[0])

    def kill(self) -> None:
        """Kill the tracer. The kernel then kills every process in its namespace."""
        pidfd = self._pidfd  # another thread may close it
        if pidfd is None:
            return
        with suppress(OSError):
            pidfd_send_signal(pidfd, signal.SIGKILL)

    def _charge_and_kill(self) -> None:
        if self._pidfd is not None and not self._is_charged:
            self._is_charged = True
            processor_time.charge(self.pid)
        self.kill()

    def close(self) -> None:
        self._charge_and_kill()
        self._compiler.close()
        self._socket.close()
        os.close(self._heartbeat_pipe)
        os.close(self._lifeline)
        if self._pidfd is not None:
            wait([self._pidfd], EXIT_S)
            os.close(self._pidfd)
            self._pidfd = None
