"""The launcher process, and the tracer that it forks for each run.

The launcher has imported all that a tracer and the clients need, so a run starts in milliseconds. It never changes
after that, and runs without address randomization, so every tracer and every client process begins in the same state.
"""

import errno
import gc
import importlib.util
import os
import resource
import signal
import socket
import sys
import time
import traceback
from contextlib import suppress
from functools import lru_cache, partial
from itertools import product
from multiprocessing.connection import Connection
from pathlib import Path
from types import ModuleType
from typing import NoReturn

from harness.backends.isolation.namespaces import die_with_parent, set_process_name, unshare_all
from harness.errors import Disturbed
from harness.host import procfs
from harness.host.syscalls import pidfd_open
from harness.programs.virtual.messages import (
    LimitExceeded,
    Setup,
    Unsupported,
)
from harness.programs.virtual.runtimes.cpython import socket_module_patches
from harness.programs.virtual.tracer.answering import answer_requests, ask_harness
from harness.programs.virtual.tracer.client_starter import ClientStarter
from harness.programs.virtual.tracer.simulation import TracedSimulation
from harness.system_kind import core_kinds

PRELOADED = (
    "harness.programs.virtual.remote",
    "harness.programs.clients.processes",
    "copy",
    "http.client",
    "tomllib",
    "json",
    "encodings.idna",
    # The core imports these lazily, and works without them.
    "harness.programs.servers.applications.connections",
    "harness.programs.servers.specifications.scripting.script",
    "harness.programs.servers.containers.images.cache",
    "harness.programs.servers.specifications.workload",
)
MAX_SHARERS = 64
MAX_KEPT_MODULES = 4096
STACK_BYTES = 8 << 20
_EXHAUSTED = {
    errno.EMFILE: "open files; raise the hard limit (ulimit -Hn)",
    errno.ENFILE: "open files; raise fs.file-max, or run fewer at once (--jobs)",
    errno.ENOMEM: "memory; free some, or run fewer at once (--jobs)",
}
"""For an error of the tracer itself: the limit of the host that it has met, and what to do."""
LAST_WAIT_S = 10
"""After an error, the harness reads the processor time of the tracer, and then kills it."""

# What a child tells the launcher once it has received a request, or found that the harness has exited
_FORK_NEXT = b"!"
_EXIT = b"."


def launch_tracers(requests: socket.socket, packages: list[str], began_s: float) -> None:
    """Fork a tracer for each request, until the harness exits.

    A request is three descriptors: for remote calls, for heartbeats, and for the output of ``--trace``.
    """
    set_process_name("torture-launch")
    for kind in core_kinds():
        kind.client_code()
    for name in (*PRELOADED, *packages):
        with suppress(Exception):  # the client process will report the import error
            importlib.import_module(name)
    # Otherwise the clients would list that folder, which takes virtual time and so changes the digests of stored runs.
    with suppress(ModuleNotFoundError):
        importlib.util.find_spec("harness.systems.bundled.tcp_client")
    if _has_compiled_modules(since_s=began_s):
        os.execv(sys.executable, sys.orig_argv)  # compiling a module and loading its bytecode leave different heaps
    socket_module_patches()  # fills a cache that the clients inherit
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    gc.collect()
    gc.freeze()
    gc.disable()
    done_reader, done_writer = os.pipe()
    os.write(done_writer, _FORK_NEXT)
    os.close(done_writer)
    while os.read(done_reader, 1) != _EXIT:  # the child reads the request, so that this memory stays unchanged
        os.close(done_reader)
        done_reader, done_writer = os.pipe()  # it reaches its end if the child is killed while it waits
        if os.fork() == 0:
            die_with_parent()
            _, fds, _, _ = socket.recv_fds(requests, bufsize=1, maxfds=3)
            os.write(done_writer, _FORK_NEXT if fds else _EXIT)
            requests.close()
            if not fds:
                os._exit(0)
            _enter_namespaces(*fds)
        os.close(done_writer)


def _has_compiled_modules(since_s: float) -> bool:
    modules = [module for module in sys.modules.values() if type(module) is ModuleType]
    caches = [Path(str(vars(module).get("__cached__"))) for module in modules]
    earliest_s = since_s - 0.05  # file times come from a coarse clock
    return any(cache.exists() and earliest_s <= cache.stat().st_mtime <= time.time() for cache in caches)


def _enter_namespaces(calls: int, heartbeats: int, output: int) -> NoReturn:
    """Fork the tracer as process 1 of new namespaces, and wait for it. Errors are sent to the harness."""
    connection = Connection(calls)
    try:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.dup2(output, 1)
        claim = socket.socket(socket.AF_UNIX)  # in the host's network namespace
        unshare_all()
        die_with_parent()
        pid = os.fork()
        if pid == 0:
            die_with_parent()
            _serve(connection, heartbeats, claim)
        else:
            os.close(calls)
            os.waitpid(pid, 0)
    except (Disturbed, LimitExceeded, Unsupported) as error:
        connection.send(error)
        connection.poll(LAST_WAIT_S)
    except EOFError, ConnectionError:
        pass
    except KeyboardInterrupt:  # Ctrl-C does not reach this process group
        connection.send(Disturbed("the tracer received SIGINT from outside"))
    except BaseException:
        connection.send(RuntimeError(traceback.format_exc()))
    finally:
        os._exit(0)


def _pin_to_core(claim: socket.socket, starter: int) -> None:
    """Pin the tracer to one core, which is fastest because it takes turns with its tracees.

    Binding ``claim`` to a name tells other runs that the core is in use.
    """
    cores = sorted(os.sched_getaffinity(0))
    current = procfs.stat("self").core
    cores.sort(key=lambda core: core != current)
    for sharers, core in product(range(MAX_SHARERS), cores):
        with suppress(OSError):
            claim.bind(f"\0paxos-torture/core/{core}/{sharers}")
            break
    for pid in (0, starter):
        os.sched_setaffinity(pid, {core})
        with suppress(OSError):
            # A woken process then waits until its waker sleeps.
            os.sched_setscheduler(pid, os.SCHED_BATCH, os.sched_param(0))


def _serve(connection: Connection, heartbeats: int, claim: socket.socket) -> None:
    """The tracer's main function: send the harness a pidfd, receive the ``Setup``, and answer requests."""
    set_process_name("torture-tracer")
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    with suppress(ValueError):
        resource.setrlimit(resource.RLIMIT_STACK, (STACK_BYTES, resource.getrlimit(resource.RLIMIT_STACK)[1]))
    gc.set_threshold(20_000, 20, 100)
    starter = ClientStarter()
    _pin_to_core(claim, starter.pid)
    channel = socket.socket(fileno=os.dup(connection.fileno()))  # the same connection, for passing descriptors
    socket.send_fds(channel, [b"!"], [pidfd_open(os.getpid())])
    setup: Setup = connection.recv()
    os.chdir(setup.working_directory)
    simulation = TracedSimulation(setup, starter)
    scheduler = simulation.scheduler
    simulation.supervisor.watchdog.start(heartbeats, lambda: scheduler.now)
    simulation.breakpoints.request_offsets = partial(ask_harness, connection)
    simulation.breakpoints.java.request_probes = partial(ask_harness, connection)
    simulation.stops.ask_harness = partial(ask_harness, connection)
    simulation.ask_place = partial(ask_harness, connection)
    # All nodes import the same modules, at each of their starts.
    simulation.supervisor.compile_python = lru_cache(MAX_KEPT_MODULES)(partial(ask_harness, connection))
    gc.enable()
    try:
        answer_requests(connection, channel, simulation)
    except Disturbed, EOFError, LimitExceeded, Unsupported:
        raise
    except Exception as error:
        number = errno.ENOMEM if isinstance(error, MemoryError) else getattr(error, "errno", None)
        if number in _EXHAUSTED:
            raise LimitExceeded(f"the simulation has reached this machine's limit of {_EXHAUSTED[number]}") from error
        simulation.check_undisturbed()
        raise
