"""The speed of a boxed node's simulated disk, compared with this machine's disk and memory."""

import json
import os
import socket
import tempfile
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from benchmarks.measure import Report, Table
from benchmarks.peers import PeerFailed
from harness.backends.isolation.namespaces import Space, enter_user_namespace, unshare
from harness.backends.probe.abilities import abilities
from harness.programs.boxes.disk.control import DiskControl
from harness.programs.boxes.disk.mount import mount
from harness.programs.boxes.disk.server import serve

RECORD = b"x" * 100
PAGE = bytes(4096)
LARGE = bytes(1 << 20)
COLUMNS = ("appends with fdatasync /s", "writes of 4 KiB /s", "write MB/s", "read MB/s", "files made and removed /s")


def report(quick: bool, say: Callable[[str], None]) -> Report:
    if missing := abilities().boxes or abilities().disks:
        raise PeerFailed(f"no disks on this machine: {missing}")
    scale = 1 if quick else 10
    found = {}
    for name, place in (("disk of a boxed node", None), ("this machine's disk", "/var/tmp"), ("memory", "/dev/shm")):
        say(name)
        with tempfile.TemporaryDirectory(dir=place) as folder:
            found[name] = _measure_in_child(Path(folder), scale, simulated=place is None)
    rows = tuple((name, *(f"{figure:,.0f}" for figure in figures)) for name, figures in found.items())
    return Report((Table("disks, one writer", ("where", *COLUMNS), rows),), {"disks": found})


def _measure_in_child(folder: Path, scale: int, simulated: bool) -> list[float]:
    """Measure in a child process, because mounting the simulated disk needs a new namespace."""
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        try:
            place, control = _serve(folder) if simulated else (folder, None)
            os.write(writer, json.dumps(measure(place, scale)).encode())
            if control is not None:
                control.close()
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(writer)
    with os.fdopen(reader) as file:
        figures = file.read()
    os.waitpid(pid, 0)
    if not figures:
        raise PeerFailed("the measuring process failed; see its error above")
    found: list[float] = json.loads(figures)
    return found


def _serve(folder: Path) -> tuple[Path, DiskControl]:
    """Mount a simulated disk below ``folder``, and start its server."""
    enter_user_namespace()
    unshare(Space.MOUNTS)
    place, backing = folder / "disk", folder / "bytes"
    place.mkdir()
    backing.mkdir()
    near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    device = mount(place)
    if os.fork() == 0:
        near.close()
        serve(device, backing, far)
        os._exit(0)
    os.close(device)
    far.close()
    return place, DiskControl(near)


def measure(folder: Path, scale: int) -> list[float]:
    """Figures in the order of ``COLUMNS``."""
    log = os.open(folder / "log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)

    data = os.open(folder / "data", os.O_RDWR | os.O_CREAT)

    def append(_: int) -> None:
        os.write(log, RECORD)
        os.fdatasync(log)

    def make_and_remove(_: int) -> None:
        (folder / "new").touch()
        (folder / "new").unlink()

    appends = _rate(append, 200 * scale)
    page_writes = _rate(lambda number: os.pwrite(data, PAGE, len(PAGE) * number), 1000 * scale)
    large_writes = _rate(lambda number: os.pwrite(data, LARGE, len(LARGE) * number), 20 * scale)
    os.posix_fadvise(data, 0, 0, os.POSIX_FADV_DONTNEED)
    large_reads = _rate(lambda number: os.pread(data, len(LARGE), len(LARGE) * number), 20 * scale)
    files = _rate(make_and_remove, 200 * scale)
    large_mb = len(LARGE) / 1e6
    return [appends, page_writes, large_writes * large_mb, large_reads * large_mb, files]


def _rate(work: Callable[[int], object], times: int) -> float:
    """Calls per second. Each call gets its number."""
    began = time.perf_counter()
    for number in range(times):
        work(number)
    return times / (time.perf_counter() - began)
