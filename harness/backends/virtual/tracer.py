"""The launcher process, and the tracer that it forks for each run.

The launcher has imported all that a tracer and the clients need, so a run starts in milliseconds. It never changes after that,
and runs without address randomization, so every tracer and every client process begins in the same state.
"""

from __future__ import annotations

import gc
import importlib
import os
import pickle
import resource
import signal
import socket
import sys
import time
import traceback
from contextlib import suppress
from functools import partial
from multiprocessing.connection import Connection
from operator import attrgetter
from pathlib import Path
from types import ModuleType
from typing import NoReturn

from harness.backends.boxes.namespaces import die_with_parent, set_process_name, unshare_all
from harness.backends.virtual.client_starter import ClientStarter
from harness.backends.virtual.limits import LimitExceeded
from harness.backends.virtual.messages import Binary, Failure, Points, Reply, Setup
from harness.backends.virtual.simulation import Simulation
from harness.backends.virtual.watchdog import Unsupported

PRELOADED = ("harness.clients.processes", "http.client", "json", "encodings.idna")
SHARERS_MAX = 64
STACK_BYTES = 8 << 20


def launch_tracers(requests: socket.socket, packages: list[str], began_s: float) -> None:
    """Until the harness is gone. A request is three descriptors: for calls, for heartbeats, and for traced calls."""
    set_process_name("torture-launch")
    for name in (*PRELOADED, *packages):
        with suppress(Exception):  # the clients' process reports it
            importlib.import_module(name)
    caches = [
        Path(str(vars(module).get("__cached__"))) for module in sys.modules.values() if type(module) is ModuleType
    ]
    if any(cache.exists() and began_s - 0.05 <= cache.stat().st_mtime <= time.time() for cache in caches):
        os.execv(sys.executable, sys.orig_argv)  # compiling a module leaves another heap than loading its bytecode
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    gc.collect()
    gc.freeze()
    gc.disable()
    taken, tell = os.pipe()
    os.write(tell, b"!")
    while os.read(taken, 1) == b"!":  # the child reads the request, because that would change this process's memory
        if os.fork() == 0:
            die_with_parent()
            fds = socket.recv_fds(requests, 1, 3)[1]
            os.write(tell, b"!" if fds else b".")
            requests.close()
            _enter_namespaces(*fds) if fds else os._exit(0)


def _enter_namespaces(calls: int, heartbeats: int, output: int) -> NoReturn:
    line = Connection(calls)
    try:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.dup2(output, 1)
        claim = socket.socket(socket.AF_UNIX)  # in the host's network namespace
        unshare_all()
        die_with_parent()
        if (pid := os.fork()) == 0:
            die_with_parent()
            _serve(line, heartbeats, claim)
        else:
            os.close(calls)
            os.waitpid(pid, 0)
    except LimitExceeded as error:
        line.send(Failure(str(error), unsupported=False, over_limit=True))
    except Unsupported as error:
        line.send(Failure(str(error), unsupported=True))
    except (EOFError, ConnectionError):
        pass
    except BaseException:
        line.send(Failure(traceback.format_exc(), unsupported=False))
    finally:
        os._exit(0)


def _take_a_core(claim: socket.socket, starter: int) -> None:
    """The tracer and its tracees take turns, which is fastest on one core. A bound name tells other runs that it is taken."""
    cores = sorted(os.sched_getaffinity(0))
    with open("/proc/self/stat", "rb") as status:  # noqa: PTH123
        present = int(status.read().rpartition(b")")[2].split()[36])
    cores.sort(key=lambda core: core != present)
    for sharers, core in ((sharers, core) for sharers in range(SHARERS_MAX) for core in cores):
        with suppress(OSError):
            claim.bind(f"\0paxos-torture/core/{core}/{sharers}")
            break
    for pid in (0, starter):
        os.sched_setaffinity(pid, {core})
        with suppress(OSError):
            os.sched_setscheduler(
                pid, os.SCHED_BATCH, os.sched_param(0)
            )  # a woken process waits until its waker sleeps


def _serve(line: Connection, heartbeats: int, claim: socket.socket) -> None:
    set_process_name("torture-tracer")
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with suppress(ValueError):
        resource.setrlimit(resource.RLIMIT_STACK, (STACK_BYTES, resource.getrlimit(resource.RLIMIT_STACK)[1]))
    gc.set_threshold(20_000, 20, 100)
    starter = ClientStarter()
    _take_a_core(claim, starter.pid)
    _send_descriptor(line, os.pidfd_open(os.getpid()))
    setup: Setup = line.recv()
    os.chdir(setup.working_directory)
    simulation = Simulation(setup, starter)
    scheduler = simulation.scheduler
    simulation.supervisor.watchdog.start(heartbeats, lambda: scheduler.now)
    simulation.breakpoints.ask = partial(_ask, line)
    gc.enable()
    while True:
        name, arguments = pickle.loads(line.recv_bytes())
        if name == "start_helper":
            arguments += (_receive_descriptor(line),)
        result = attrgetter(name)(simulation)(*arguments)
        sys.stdout.flush()
        line.send_bytes(pickle.dumps(Reply(result, scheduler.now, scheduler.events, simulation.ended)))
        scheduler.events.clear()
        simulation.ended.clear()


def _ask(line: Connection, binary: Binary) -> Points | None:
    line.send(binary)
    points: Points | None = line.recv()
    return points


def _send_descriptor(line: Connection, fd: int) -> None:
    with socket.socket(fileno=os.dup(line.fileno())) as end:
        socket.send_fds(end, [b"!"], [fd])


def _receive_descriptor(line: Connection) -> int:
    with socket.socket(fileno=os.dup(line.fileno())) as end:
        return socket.recv_fds(end, 1, 1)[1][0]
