"""The namespaces and mounts of a run. All paths that nodes see are the same in every run, wherever it is recorded."""

from __future__ import annotations

import os
import shutil
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.backends.boxes.namespaces import Mount, Space, enter, mount, unmount, unshare
from harness.backends.boxes.network import make_shared_network
from harness.backends.boxes.private_files import make_private, mount_scratch
from harness.backends.virtual import host_facts
from harness.backends.virtual.messages import FOLDERS
from harness.record import assertions

CLOCK = FOLDERS / ".clock" / "pages"
ASSERTIONS = FOLDERS / assertions.FOLDER
_SCRATCH = FOLDERS / ".scratch"
_NAMESPACES = {"net": Space.NETWORK, "uts": Space.HOST_NAME, "ipc": Space.IPC, "mnt": Space.MOUNTS}


def prepare(directory: Path) -> None:
    """In the tracer, as the first process of its namespaces. ``directory``: the run's. Raises OSError."""
    mount("proc", Path("/proc"), "proc", Mount.NO_SUID | Mount.NO_DEVICES | Mount.NO_EXEC)
    socket.sethostname("clients")
    _replace_run(directory)
    if Path("/sys").is_dir():
        mount("virtual", Path("/sys"), "tmpfs", options="mode=755")
        for name, text in host_facts.SYS.items():
            Path("/sys", name).parent.mkdir(parents=True, exist_ok=True)
            Path("/sys", name).write_text(text)
    for path in (CLOCK.parent, ASSERTIONS, _SCRATCH):
        path.mkdir(parents=True)
    mount(str(directory / assertions.FOLDER), ASSERTIONS, flags=Mount.BIND)
    mount_scratch(_SCRATCH)


def _replace_run(directory: Path) -> None:
    """/run gets the host's top directories and links, but none of its sockets and process ids."""
    run = Path("/run")
    entries = {
        path: path.readlink() if path.is_symlink() else None
        for path in sorted(run.iterdir())
        if path.is_symlink() or path.is_dir()
    }
    pinned = os.open(directory, os.O_PATH)
    mount("virtual", run, "tmpfs", options="mode=755")
    for path, target in entries.items():
        if path != FOLDERS:
            path.mkdir() if target is None else path.symlink_to(target)
    if directory.is_relative_to(run):
        directory.mkdir(parents=True, exist_ok=True)
        mount(f"/proc/self/fd/{pinned}", directory, flags=Mount.BIND)
    os.close(pinned)


def make_disk(name: str) -> Path:
    """A file system in memory whose directory ``files`` appears as the node's folder."""
    home = _SCRATCH / f"{name}.disk"
    home.mkdir()
    mount("disk", home, "tmpfs", options="mode=755")
    (home / "files").mkdir()
    (FOLDERS / name).mkdir()
    mount(str(home / "files"), FOLDERS / name, flags=Mount.BIND)
    return home


class Box:
    """The namespaces of one node. Its network has no link to anything; it only shows the node's address."""

    def __init__(self, name: str, address: str) -> None:
        self.name = name
        self._namespaces = {"net": make_shared_network([address])}
        with _returning():
            enter(self._namespaces["net"], Space.NETWORK)
            self.interfaces = socket.socket(socket.AF_INET, socket.SOCK_DGRAM).detach()

    def boot(self, boot_id: str, others: list[str]) -> None:
        """A new view of the files. What the node wrote to /run and /dev/shm before is gone."""
        with _returning():
            unshare(Space.MOUNTS | Space.HOST_NAME | Space.IPC)
            socket.sethostname(self.name)
            for name in ("uts", "ipc", "mnt"):
                if name in self._namespaces:
                    os.close(self._namespaces[name])
                self._namespaces[name] = os.open(f"/proc/self/ns/{name}", os.O_RDONLY)
            for other in others:
                unmount(FOLDERS / other)
            make_private(_SCRATCH / self.name, [FOLDERS / self.name, CLOCK.parent, ASSERTIONS], boot_id, isolated=True)
            _hide_leftovers()

    def enter(self) -> None:
        for name, space in _NAMESPACES.items():
            enter(self._namespaces[name], space)
        os.chdir(FOLDERS / self.name)


def _hide_leftovers() -> None:
    """Every JVM lists this directory, which holds files of the host's JVMs."""
    for user in {"root", "nobody", os.environ.get("USER", "root")}:
        with suppress(OSError):
            shutil.rmtree(f"/tmp/hsperfdata_{user}")


@contextmanager
def _returning() -> Iterator[None]:
    """Afterwards this process is in its present namespaces and directory again."""
    here = {space: os.open(f"/proc/self/ns/{name}", os.O_RDONLY) for name, space in _NAMESPACES.items()}
    directory = os.open(".", os.O_PATH)
    try:
        yield
    finally:
        for space, fd in here.items():
            enter(fd, space)
            os.close(fd)
        os.fchdir(directory)
        os.close(directory)
