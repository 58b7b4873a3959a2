"""The namespaces and mounts of a run. All paths that nodes see are the same in every run, wherever it is recorded."""

import fcntl
import os
import shutil
import socket
import stat
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.backends.isolation.image_root import enter_image, mount_volumes
from harness.backends.isolation.namespaces import Mount, Space, enter, mount, unshare
from harness.backends.isolation.network import CLIENTS_ADDRESS, DEVICE, connect_box, make_box
from harness.backends.isolation.private_files import VOLATILE, make_private, mount_scratch
from harness.backends.restored_files import Restoration
from harness.backends.restoring_mounts import restore_files
from harness.programs.unix_relay.places import Place
from harness.programs.virtual.calls import host_facts
from harness.programs.virtual.messages import CLOCK, FOLDERS, SCRATCH
from harness.record import assertions
from harness.record.unmasked_logs import private_directories
from harness.systems.root_files.paths import resolve_in
from harness.systems.root_files.root import Root

ASSERTIONS = FOLDERS / assertions.FOLDER
_GET_FLAGS = 0x8913  # SIOCGIFFLAGS
_RUNNING = 0x40  # IFF_RUNNING
_IFREQ_BYTES = 40
_IFREQ_FLAGS_AT = 16
_NAMESPACES = {"net": Space.NETWORK, "uts": Space.HOST_NAME, "ipc": Space.IPC, "mnt": Space.MOUNTS}


def prepare(directory: Path, processors: int, restoration: Restoration | None = None) -> None:
    """Set up the mounts of the tracer, which is PID 1 of its namespace. ``directory`` is the run directory.

    Raises OSError.
    """
    mount("proc", Path("/proc"), "proc", Mount.NO_SUID | Mount.NO_DEVICES | Mount.NO_EXEC)
    restore_files(restoration, kept=[directory, *private_directories(directory)])
    socket.sethostname("clients")
    _replace_run(directory)
    if not directory.is_relative_to("/dev/shm"):
        mount("virtual", Path("/dev/shm"), "tmpfs")
    mount("virtual", Path("/dev/pts"), "devpts", options="newinstance,ptmxmode=666")
    if Path("/sys").is_dir():
        mount("virtual", Path("/sys"), "tmpfs", options="mode=755")
        for name, text in (host_facts.SYS | host_facts.processor_files(processors)).items():
            Path("/sys", name).parent.mkdir(parents=True, exist_ok=True)
            Path("/sys", name).write_text(text)
    for path in (CLOCK.parent, ASSERTIONS, SCRATCH):
        path.mkdir(parents=True)
    mount(str(directory / assertions.FOLDER), ASSERTIONS, flags=Mount.BIND)
    mount_scratch(SCRATCH)


def _replace_run(directory: Path) -> None:
    """Mount a new /run with the host's top-level directories and links, but without its sockets and pid files."""
    run = Path("/run")
    entries = {
        path: path.readlink() if path.is_symlink() else None
        for path in sorted(run.iterdir())
        if path.is_symlink() or path.is_dir()
    }
    pinned = os.open(directory, os.O_PATH)
    mount("virtual", run, "tmpfs", options="mode=755")
    for path, target in entries.items():
        if path == FOLDERS:
            continue
        if target is None:
            path.mkdir()
        else:
            path.symlink_to(target)
    if directory.is_relative_to(run):
        directory.mkdir(parents=True, exist_ok=True)
        mount(f"/proc/self/fd/{pinned}", directory, flags=Mount.BIND)
    os.close(pinned)


def make_disk(name: str) -> Path:
    """A file system in memory whose directory ``files`` appears as the node's folder."""
    home = _home(name)
    home.mkdir()
    mount("disk", home, "tmpfs", options="mode=755")
    (home / "files").mkdir()
    (FOLDERS / name).mkdir()
    return home


def mount_disk(name: str) -> None:
    """Mount a node's disk for the tracer and the clients, at the path where the node sees it."""
    mount(str(_home(name) / "files"), FOLDERS / name, flags=Mount.BIND)


def _home(name: str) -> Path:
    return SCRATCH / f"{name}.disk"


def set_up_clients_network() -> int:
    """Give the clients, who share the tracer's first network namespace, the same kind of interfaces as a node has.

    Resolvers list them to decide which address families to return. The tracer moves to a new namespace, which gets the
    far ends of all cables. Returns a socket in the clients' namespace.
    """
    clients = os.open("/proc/self/ns/net", os.O_RDONLY)
    interfaces = socket.socket(socket.AF_INET, socket.SOCK_DGRAM).detach()
    unshare(Space.NETWORK)
    connect_box(clients, CLIENTS_ADDRESS)
    with _restoring_namespaces(("net",)):
        enter(clients, Space.NETWORK)
        _wait_for_interface(interfaces)
    os.close(clients)
    return interfaces


class Box:
    """The namespaces of one node.

    Its network interface carries no packets: it only lets programs see the node's address.
    """

    def __init__(self, name: str, address: str, image: Root | None = None) -> None:
        """Call this after ``make_disk`` for this node, and before ``mount_disk`` for any node."""
        self.name = name
        self.image = image
        self._namespaces = {"net": make_box(address)}
        with _restoring_namespaces():
            enter(self._namespaces["net"], Space.NETWORK)
            self.interfaces = socket.socket(socket.AF_INET, socket.SOCK_DGRAM).detach()
            _wait_for_interface(self.interfaces)
            unshare(Space.MOUNTS | Space.HOST_NAME | Space.IPC)
            socket.sethostname(image.hostname if image else name)
            self._namespaces |= {kind: os.open(f"/proc/self/ns/{kind}", os.O_RDONLY) for kind in ("uts", "ipc", "mnt")}
            mount(str(_home(name) / "files"), FOLDERS / name, flags=Mount.BIND)
            shared = [FOLDERS / name, CLOCK.parent, ASSERTIONS]
            if image is None:
                make_private(SCRATCH / name, shared, "", isolated=True)
                _hide_host_jvms()
            else:  # the tracer supplies the text of /etc/hosts
                enter_image(image, SCRATCH / name, {path: path for path in shared}, "", "127.0.0.1 localhost\n")
            self._root = os.open("/", os.O_PATH)
            self._own_folders = FOLDERS.stat()
        self._at_boot = set(self._volatile_files())
        self._untouched = set(_private_files(str(SCRATCH / name)))

    def has_state_outside_disk(self) -> bool:
        """Whether the node has files of its own in /tmp or the like, or System V objects. Both outlive a kill."""
        if set(_private_files(str(SCRATCH / self.name))) != self._untouched:
            return True
        with _restoring_namespaces(("ipc",)):
            enter(self._namespaces["ipc"], Space.IPC)
            return any(table.read_bytes().count(b"\n") > 1 for table in Path("/proc/sysvipc").glob("*"))

    @property
    def place(self) -> Place:
        return Place(self._namespaces["net"], self._namespaces["mnt"], bytes(FOLDERS / self.name))

    @property
    def root(self) -> Path:
        """The node's root directory. Use ``resolve_in`` for paths below it, because links would lead to the host."""
        return Path(f"/proc/self/fd/{self._root}")

    def _volatile_files(self) -> Iterator[Path]:
        """The files in /run and /dev/shm, except for the harness's. A directory comes after its entries."""
        waiting = [resolve_in(self.root, place) for place in VOLATILE]
        files = []
        while waiting:
            with suppress(OSError):
                for path in waiting.pop().iterdir():
                    status = path.lstat()
                    if os.path.samestat(status, self._own_folders):
                        continue
                    files.append(path)
                    if stat.S_ISDIR(status.st_mode):
                        waiting.append(path)
        return reversed(files)

    def reboot(self) -> None:
        """Remove what the node has created in /run and /dev/shm, and its System V memory."""
        for path in self._volatile_files():
            if path in self._at_boot:
                continue
            if stat.S_ISDIR(path.lstat().st_mode):
                path.rmdir()
            else:
                path.unlink()
        with _restoring_namespaces(("ipc",)):
            unshare(Space.IPC)
            os.close(self._namespaces["ipc"])
            self._namespaces["ipc"] = os.open("/proc/self/ns/ipc", os.O_RDONLY)

    def enter(self) -> None:
        for name, space in _NAMESPACES.items():
            enter(self._namespaces[name], space)
        os.chdir(resolve_in(Path("/"), str(FOLDERS / self.name)))
        if self.image is not None:
            unshare(Space.MOUNTS)
            mount_volumes(self.image, FOLDERS / self.name)


def _private_files(folder: str) -> Iterator[tuple[str, int]]:
    """Each path in a node's scratch directory, and when it has changed. The JVM's counters are no state."""
    with suppress(OSError), os.scandir(folder) as entries:
        for entry in entries:
            is_overlays_own = entry.name == "work" and Path(folder, "written").is_dir()
            if is_overlays_own or entry.name.startswith("hsperfdata_"):
                continue
            if entry.is_dir(follow_symlinks=False):
                yield entry.path, 0
                yield from _private_files(entry.path)
            else:
                yield entry.path, entry.stat(follow_symlinks=False).st_ctime_ns


def _wait_for_interface(any_socket: int) -> None:
    """Wait until the link is up, and disable IPv6.

    The kernel sets up both asynchronously, which no program may observe.
    """
    with suppress(FileNotFoundError):
        Path(f"/proc/sys/net/ipv6/conf/{DEVICE}/disable_ipv6").write_text("1")
    request = DEVICE.encode().ljust(_IFREQ_BYTES, b"\0")
    while not fcntl.ioctl(any_socket, _GET_FLAGS, request)[_IFREQ_FLAGS_AT] & _RUNNING:
        time.sleep(0.001)


def _hide_host_jvms() -> None:
    """Remove the hsperfdata files of the host's JVMs, because every JVM lists them."""
    for user in {"root", "nobody", os.environ.get("USER", "root")}:
        with suppress(OSError):
            shutil.rmtree(f"/tmp/hsperfdata_{user}")


@contextmanager
def _restoring_namespaces(kinds: Iterable[str] = _NAMESPACES) -> Iterator[None]:
    """Restore this process's namespaces and working directory after the block."""
    here = {_NAMESPACES[kind]: os.open(f"/proc/self/ns/{kind}", os.O_RDONLY) for kind in kinds}
    directory = os.open(".", os.O_PATH)
    try:
        yield
    finally:
        for space, fd in here.items():
            enter(fd, space)
            os.close(fd)
        os.fchdir(directory)
        os.close(directory)
