"""The launcher process, and the process that it forks for each run.

The launcher has imported the simulation and the client code. Each run tells it which further modules it has needed, so
that the later ones find them ready. Its start costs as much as several runs, so all workers of a command share it.
"""

import gc
import os
import select
import signal
import socket
import sys
import traceback
from contextlib import suppress
from functools import partial
from multiprocessing.connection import Connection, wait
from pathlib import Path
from typing import NoReturn

from harness.backends.isolation.namespaces import die_with_parent, set_process_name
from harness.backends.restored_files import RESTORATION, Restoration
from harness.errors import Disturbed
from harness.host.children import die_with_writer
from harness.host.syscalls import pidfd_open
from harness.programs.in_process import guard
from harness.programs.in_process.clients import Clients
from harness.programs.in_process.core.interpreter import HOST
from harness.programs.in_process.core.threads import leave
from harness.programs.in_process.python.compiled_code import CODE
from harness.programs.in_process.python.programs import Python
from harness.programs.in_process.simulation import InProcessSimulation
from harness.programs.virtual.messages import Setup, Unsupported
from harness.programs.virtual.tracer.answering import answer_requests, ask_harness
from harness.record.unmasked_logs import private_directories

LAST_WAIT_S = 10
"""After an error, the harness reads the processor time of the run's process, and then kills it."""


def launch_runs(requests: socket.socket, library_path: list[str]) -> None:
    """Fork a process for each request, until the harness exits. A request is as for ``tracer/main.py``."""
    set_process_name("torture-launch")
    gc.disable()  # a collection would run the finalizers of all programs in whichever one is running
    python = Python(library_path)
    clients = Clients(python, list(sys.path))
    sys.dont_write_bytecode = True
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    hints, hints_writer = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    while True:
        if hints in wait([hints, requests]):
            _prepare(python, *os.fsdecode(hints.recv(select.PIPE_BUF)).split("\0"))
            continue
        _, fds, _, _ = socket.recv_fds(requests, bufsize=1, maxfds=4)
        if not fds:
            os._exit(0)
        python.importer.forget_files()
        if os.fork() == 0:
            requests.close()
            python.importer.on_provided = CODE.on_copied = partial(_hint, hints_writer)
            _run(python, clients, *fds)
        for fd in fds:
            os.close(fd)


def _hint(launcher: socket.socket, *words: str) -> None:
    with suppress(OSError):
        launcher.send(os.fsencode("\0".join(words)), socket.MSG_DONTWAIT)


def _prepare(python: Python, name_or_path: str, place: str = "") -> None:
    with suppress(OSError, ImportError, SyntaxError, ValueError, Unsupported):
        if name_or_path.startswith("/"):
            CODE.prepare(name_or_path, place)
        elif not name_or_path.startswith("<"):
            python.importer.provide(name_or_path)


def _run(python: Python, clients: Clients, calls: int, heartbeats: int, output: int, lifeline: int) -> NoReturn:
    connection = Connection(calls)
    try:
        die_with_parent()
        die_with_writer(lifeline)  # the launcher outlives a worker that is killed
        _serve(python, clients, connection, heartbeats)
    except (Disturbed, Unsupported) as error:
        HOST.activate()
        connection.send(error)
        connection.poll(LAST_WAIT_S)
    except EOFError, ConnectionError:
        pass
    except BaseException:
        HOST.activate()
        connection.send(RuntimeError(traceback.format_exc()))
    finally:
        os._exit(0)


def _serve(python: Python, clients: Clients, connection: Connection, heartbeats: int) -> None:
    set_process_name("torture-run")
    channel = socket.socket(fileno=os.dup(connection.fileno()))  # the same connection, for passing descriptors
    socket.send_fds(channel, [b"!"], [pidfd_open(os.getpid())])
    setup: Setup = connection.recv()
    os.chdir(setup.working_directory)
    _restore(setup.restoration)
    simulation = InProcessSimulation(setup, python, clients)
    simulation.stops.ask_harness = partial(ask_harness, connection)
    guard.Watchdog(setup, simulation.scheduler, heartbeats)
    directory = Path(setup.directory)
    try:
        guard.seal([directory, Path(setup.scratch), *private_directories(directory)])
    except OSError as error:
        leave(f"this machine refuses a seccomp filter ({error.strerror})")
    answer_requests(connection, channel, simulation)


def _restore(restoration: Restoration | None) -> None:
    """Files with other contents are read from their copies. The import system would not find one that is gone."""
    if restoration is None:
        return
    for path, original in restoration.files.items():
        is_cache = path.endswith(".pyc")
        if not is_cache and not (original.copy and Path(path).is_file()):
            leave(f"{path} has been added or removed since the run began")
    RESTORATION.set(restoration)
    with suppress(FileNotFoundError):
        Path(restoration.ticket).rmdir()
