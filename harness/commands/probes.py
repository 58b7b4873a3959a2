"""Probe this machine for everything that the harness needs or can use, by trying it.

Every probe cleans up after itself. Without a required feature, no run on real processes is possible. Without an
optional one, either some fault is unavailable (the run says so) or part of the report is left out.
"""

import ctypes
import importlib
import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from importlib import metadata
from pathlib import Path

import msgspec

from harness.backends.probe.abilities import abilities, why_no_virtual_time, why_not_linux
from harness.host.syscalls import memfd_create
from harness.programs.virtual.stacks.tools import TOOLS, Tool
from paxos_impl.ipc.forking import forking
from paxos_impl.ipc.seq_queue import MAX_FRAME_BYTES, SeqQueue

SYNCS = 20
BROWSERS = ("chromium", "chromium-browser", "google-chrome", "chrome")
_PR_SET_PDEATHSIG = 1


class Finding(msgspec.Struct, frozen=True):
    name: str
    ok: bool
    required: bool
    """Whether runs on real processes are impossible without it."""
    what: str
    """What the probe found, or what is missing. Any further lines say how to fix that."""


class Missing(Exception):
    """Raised by a probe if its feature is missing. The message says what to do."""


def probe_features() -> Iterator[Finding]:
    """Yield each finding as soon as it is known."""
    for name, probe in (_REQUIRED | _OPTIONAL).items():
        required = name in _REQUIRED
        if why_not_linux() and name not in _PORTABLE:
            yield Finding(name, ok=False, required=required, what="needs Linux")
        else:
            yield _run_probe(name, probe, required=required)


def _run_probe(name: str, probe: Callable[[], str], *, required: bool) -> Finding:
    try:
        return Finding(name, ok=True, required=required, what=probe())
    except (Missing, OSError, AttributeError, ImportError, subprocess.SubprocessError) as error:
        return Finding(name, ok=False, required=required, what=str(error) or type(error).__name__)


def _python() -> str:
    return f"{sys.version.split()[0]} ({sys.implementation.name})"


def _system() -> str:
    if not_linux := why_not_linux():
        raise Missing(not_linux)
    return f"{os.uname().sysname} {os.uname().release}, {os.uname().machine}"


def _cpus() -> str:
    usable = len(os.sched_getaffinity(0))
    load = os.getloadavg()[0]
    busy = "" if load < usable else "; the machine is busy, so timings of real-time runs will vary"
    return f"{usable} of {os.cpu_count()} usable, load {load:.1f}{busy}"


def _psutil() -> str:
    module = importlib.import_module("psutil")
    module.Process(os.getpid()).create_time()
    return f"psutil {metadata.version('psutil')}: kill, stop, continue, affinity"


def _parent_death_signal() -> str:
    """Check that PR_SET_PDEATHSIG kills a child when its parent exits."""
    reader, writer = os.pipe()
    with forking():
        pid = os.fork()
    if pid == 0:
        if os.fork() == 0:  # the grandchild asks for the signal, says that it is ready, and waits to be killed
            ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
            os.write(writer, b"x")
            time.sleep(6)
            os._exit(0)
        os.read(reader, 1)  # its parent exits as soon as it is ready
        os._exit(0)
    os.close(writer)
    os.waitpid(pid, 0)
    began = time.monotonic()
    os.read(reader, 1)  # ends when the grandchild, the last writer, is dead
    os.close(reader)
    took = time.monotonic() - began
    if took > 5:
        raise Missing("prctl(PR_SET_PDEATHSIG) has no effect: a killed harness would leave processes behind")
    return f"child processes exit with the harness ({took * 1000:.1f} ms)"


def _mailboxes() -> str:
    sender, receiver = SeqQueue.pair()
    with closing(sender), closing(receiver):
        frame = bytes(MAX_FRAME_BYTES)
        sender.put(frame, timeout=1)
        if receiver.get(timeout=1) != frame:
            raise Missing("a test message was not delivered intact")
    return f"SOCK_SEQPACKET, frames of {MAX_FRAME_BYTES >> 10} kB"


def _shared_memory() -> str:
    os.close(memfd_create("probe"))
    return "memfd: the built-in Paxos can get clock faults, disk faults and power cuts"


def _memory_disk() -> str:
    directory = Path("/dev/shm")
    if not os.access(directory, os.W_OK):
        raise Missing("/dev/shm cannot be written: --disk memory is not available")
    return f"/dev/shm, {shutil.disk_usage(directory).free >> 20} MB free; one sync takes {_sync_ms(directory):.3f} ms"


def _disk() -> str:
    directory = Path.cwd()
    free = shutil.disk_usage(directory).free
    if not os.access(directory, os.W_OK):
        raise Missing(f"{directory} is not writable, so runs cannot be stored there; use --store")
    return f"{directory}: {free >> 20} MB free; one sync takes {_sync_ms(directory):.2f} ms (median of {SYNCS})"


def _sync_ms(directory: Path) -> float:
    times = []
    with tempfile.TemporaryFile(dir=directory) as file:
        for _ in range(SYNCS):
            file.write(b"x" * 128)
            file.flush()
            began = time.perf_counter()
            os.fdatasync(file.fileno())
            times.append((time.perf_counter() - began) * 1000)
    return statistics.median(times)


def _signals() -> str:
    """Check that SIGSTOP stops a child, and that the parent can observe it."""
    with forking():
        pid = os.fork()
    if pid == 0:
        time.sleep(30)
        os._exit(0)
    try:
        began = time.perf_counter()
        os.kill(pid, signal.SIGSTOP)
        _, status = os.waitpid(pid, os.WUNTRACED)
        took = time.perf_counter() - began
        if not os.WIFSTOPPED(status):
            raise Missing("a process that got SIGSTOP does not show as stopped")
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
    return f"SIGSTOP takes effect in {took * 1000:.1f} ms"


def _affinity() -> str:
    if len(os.sched_getaffinity(0)) < 2:
        raise Missing("only one CPU: the fault hog slows all processes, not just its target")
    return "processes can be pinned to a CPU (hog)"


def _plotting_libraries() -> str:
    return ", ".join(f"{name} {metadata.version(name)}" for name in ("matplotlib", "pandas", "jinja2"))


def _browser() -> str:
    for name in BROWSERS:
        if path := shutil.which(name):
            return path
    raise Missing("chromium is not installed; only this project's browser tests need it (apt-get install chromium)")


def _etcd() -> str:
    path = shutil.which("etcd")
    if path is None:
        raise Missing("etcd is not installed; benchmarks will not compare with it (apt-get install etcd-server)")
    version = subprocess.run([path, "--version"], capture_output=True, text=True, timeout=10, check=True)
    return f"{path}, {version.stdout.splitlines()[0]}"


def _box_feature(feature: str, present: str, absent: str) -> Callable[[], str]:
    """Build a probe for a feature of boxes (node sandboxes).

    If it is missing, its field in ``abilities()`` says why.
    """

    def probe() -> str:
        problems = abilities()  # a field is empty if its feature works
        problem = getattr(problems, feature)
        if problem:
            raise Missing(f"{absent}: {problem}")
        if problems.boxes:
            raise Missing("not tried, because there are no boxes")
        return present

    return probe


_boxes = _box_feature("boxes", "namespaces: each node runs in its own box", "no system can run in boxes")
_box_files = _box_feature(
    "private",
    "/tmp, /var, /run and /dev/shm are private to each node",
    "no system can run",
)
_box_isolation = _box_feature(
    "isolation",
    "a node can change nothing on this machine",
    "no system can run",
)
_box_networks = _box_feature(
    "network", "TUN: packets between boxes can be dropped, delayed, duplicated and reordered", "no link faults in boxes"
)
_box_disks = _box_feature(
    "disks",
    "FUSE: a node's disk can lose unsynced data, fill up, slow down and fail",
    "no power cuts or disk faults in boxes",
)
_box_sync_calls = _box_feature(
    "sync_calls",
    "seccomp: sync and syncfs reach a node's disk",
    "data synced only by sync() or syncfs() will be lost in a power cut",
)


def _virtual() -> str:
    if reason := why_no_virtual_time():
        raise Missing(reason)
    return "ptrace, seccomp and fixed addresses"


def _stack_tool(tool: Tool) -> str:
    if path := tool.find():
        return f"{path}: explanations have stacks of {tool.languages}"
    raise Missing(f"not installed, so explanations have no stacks of {tool.languages} ({tool.install})")


_REQUIRED: dict[str, Callable[[], str]] = {
    "python": _python,
    "system": _system,
    "processors": _cpus,
    "process faults": _psutil,
    "stop and continue": _signals,
    "parent-death signal": _parent_death_signal,
    "mailboxes": _mailboxes,
    "shared memory": _shared_memory,
    "disk": _disk,
}
_OPTIONAL: dict[str, Callable[[], str]] = {
    "disk in memory": _memory_disk,
    "affinity": _affinity,
    "boxes": _boxes,
    "private directories": _box_files,
    "full isolation": _box_isolation,
    "networks of boxes": _box_networks,
    "disks of boxes": _box_disks,
    "syncfs in boxes": _box_sync_calls,
    "virtual time": _virtual,
    **{tool.program: partial(_stack_tool, tool) for tool in TOOLS},
    "drawing": _plotting_libraries,
    "browser": _browser,
    "etcd": _etcd,
}
_PORTABLE = ("python", "system", "drawing", "browser")
"""The probes that can run on other systems than Linux."""
