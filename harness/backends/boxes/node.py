"""The first process of a node: the parent of its program, process 1 of its process namespace.

It exists so that a program and all that it ever started die as one, also what it sent into the background, and so that
orphans are reaped. The program itself is an ordinary process: as process 1 it would ignore signals.
"""

from __future__ import annotations

import errno
import os
import re
import resource
import signal
import socket
from collections.abc import Callable, Collection
from contextlib import suppress
from pathlib import Path

from harness.backends.boxes.namespaces import Mount, Space, become_user, enter, mount, unshare
from harness.backends.boxes.orders import Ended, Failed, Notice, Setup, Start, Started

CANNOT_RUN = 127
"""Exit code of a program that could not be run, as in a shell."""
SCRATCH_PLACES = (Path("/tmp"), Path("/dev/shm"), Path("/var"), Path("/run"))
PROXIES = ("http_proxy", "https_proxy", "ftp_proxy", "all_proxy", "no_proxy")


def run_node(setup: Setup, order: Start, network: int, output: int, tell: Callable[[Notice], None]) -> int:
    """In a child of the supervisor that begins a process namespace: run the program until nothing of it is left."""
    place = setup.nodes[order.node]
    try:
        unshare(Space.MOUNTS | Space.HOST_NAME | Space.IPC)
        enter(network, Space.NETWORK)
        socket.sethostname(place.name)
        mount_processes()
        have_own_scratch(Path(place.scratch), Path(place.folder))
        write_files(Path(place.folder), order.files)
    except OSError as error:
        tell(Failed(f"the box of {place.name} cannot be made: {error}", order.node, order.incarnation))
        return CANNOT_RUN
    listen, say = os.pipe()
    program = os.fork()
    if program == 0:
        number = _become(setup, order, place.folder, output)
        os.write(say, number.to_bytes(4, "little"))
        os._exit(CANNOT_RUN)
    os.close(say)
    os.close(output)
    error_number = int.from_bytes(os.read(listen, 4), "little")
    os.close(listen)
    if error_number:
        tell(Failed(_why_not(order.command[0], error_number), order.node, order.incarnation))
        return CANNOT_RUN
    tell(Started("node", order.node, order.incarnation))
    return _wait_for_all(program, lambda code, left: tell(Ended(order.node, order.incarnation, code, left)))


def mount_processes() -> None:
    """A /proc that shows this process namespace; where that is forbidden the old one stays, and shows other numbers."""
    try:
        mount("proc", Path("/proc"), "proc", Mount.NO_SUID | Mount.NO_DEVICES | Mount.NO_EXEC)
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.EACCES):
            raise


def have_own_scratch(scratch: Path, folder: Path) -> None:
    """What other machines do not share either: what the node writes into these places only it sees, until the run ends. What
    was there before can be read. Where the kernel forbids that, the places stay common to all nodes. ``folder``: the node's
    disk, which stays what it is, also if it is a plain folder in one of these places."""
    for place in SCRATCH_PLACES:
        written, work = scratch / place.name / "written", scratch / place.name / "work"
        work.mkdir(parents=True, exist_ok=True)
        written.mkdir(exist_ok=True)
        written.chmod(place.stat().st_mode & 0o7777)
        keep = _mounts_in(place)
        if place in folder.parents and not any(path == folder or path in folder.parents for path in keep):
            keep.append(folder)
        mounts = {path: os.open(path, os.O_PATH) for path in keep}
        with suppress(OSError):
            options = f"lowerdir={place},upperdir={written},workdir={work},userxattr"
            mount("scratch", place, "overlay", Mount.NO_SUID | Mount.NO_DEVICES, options)
            for path, there in mounts.items():
                mount(f"/proc/self/fd/{there}", path, flags=Mount.BIND | Mount.RECURSIVE)
        for there in mounts.values():
            os.close(there)


def _mounts_in(place: Path) -> list[Path]:
    """Where file systems are mounted below that place, without those within others of them: the disks of the nodes, perhaps."""
    found: list[Path] = []
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        path = Path(re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), line.split()[4]))
        if (
            place in path.parents
            and path.exists()
            and not any(other == path or other in path.parents for other in found)
        ):
            found.append(path)
    return found


def close_all_but(keep: Collection[int]) -> None:
    """Close every descriptor that a fork brought along, or others would wait for their end in vain."""
    for name in os.listdir("/proc/self/fd"):  # noqa: PTH208 (names, not paths)
        fd = int(name)
        if fd > 2 and fd not in keep:
            try:
                os.close(fd)
            except OSError:
                continue  # the one that listed the folder


def write_files(folder: Path, files: dict[str, str]) -> None:
    """A system's own files: name -> text. Synced, so that a power cut cannot take them."""
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("w", encoding="utf-8") as file:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        for parent in (path.parent, *path.parent.parents):
            descriptor = os.open(parent, os.O_RDONLY)
            os.fsync(descriptor)
            os.close(descriptor)
            if parent == folder:
                break


def _become(setup: Setup, order: Start, folder: str, output: int) -> int:
    """In the program's process: become the program; returns the number of the error if that fails."""
    try:
        os.setsid()
        nothing = os.open(os.devnull, os.O_RDONLY)
        os.dup2(nothing, 0)
        os.dup2(output, 1)
        os.dup2(output, 2)
        os.chdir(folder)
        for number in (signal.SIGINT, signal.SIGPIPE, signal.SIGCHLD):
            signal.signal(number, signal.SIG_DFL)
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        if setup.user:
            become_user(setup.user, setup.group)
        os.execvpe(order.command[0], order.command, order.environment)
    except OSError as error:
        return error.errno or 1


def _why_not(program: str, error_number: int) -> str:
    if error_number == errno.ENOENT:
        return f"the program {program!r} was not found"
    return f"the program {program!r} cannot be run: {os.strerror(error_number)}"


def _wait_for_all(program: int, ended: Callable[[int, int], None]) -> int:
    """Reap until no process is left; returns the exit code of the program's first process."""
    code = 0
    while True:
        try:
            pid, status = os.wait()
        except ChildProcessError:
            return code if code >= 0 else 128 - code
        if pid == program:
            code = os.waitstatus_to_exitcode(status)
            ended(code, _others())


def _others() -> int:
    """Processes of this namespace beside this one."""
    return sum(name.isdigit() for name in os.listdir("/proc")) - 1  # noqa: PTH208
