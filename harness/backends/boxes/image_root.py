"""The file system of a node that runs in a container image. Like ``private_files``, it needs only namespaces.

The root is an overlay of the unpacked image, and the node's changes stay in its scratch directory until the run ends. Of the
host, the node sees only ``/proc``, ``/sys``, a few devices, and the directories that it is given.
"""

import os
from collections.abc import Mapping
from pathlib import Path

from harness.backends.boxes import private_files
from harness.backends.boxes.namespaces import mount, set_read_only
from harness.backends.boxes.private_files import bind, overlay, pinned
from harness.images.layers import resolve_in
from harness.images.root import Root
from harness.record import assertions

ASSERTIONS = Path("/run/torture", assertions.FOLDER)
"""Where a node sees the run's folder of assertions."""
NOT_DATA = ("etc", "tmp", "run", "dev", "var/log", "var/run", "var/tmp", "var/cache")
"""Directories without persistent data. Files written here are not reported as data kept outside the node's disk."""
_MOVE = 8192


def enter_image(root: Root, scratch: Path, shared: Mapping[Path, Path], boot: str, hosts: str) -> None:
    """Make the image the root of the caller's mount namespace, which must be private. Raises OSError.

    ``shared``: path in the image -> writable directory of the host. ``hosts``: the text of /etc/hosts.
    """
    volatile, top = private_files.volatile_directory(scratch, boot), scratch / "root"
    top.mkdir(exist_ok=True)

    def directory(path: Path | str) -> Path:
        (place := resolve_in(top, str(path))).mkdir(parents=True, exist_ok=True)
        return place

    with pinned(Path(root.files)) as files, pinned(scratch) as persistent, pinned(volatile) as until_reboot:
        overlay(top, files, persistent / "layer")
        with pinned(run if (run := resolve_in(files.readlink(), "/run")).is_dir() else directory("/run")) as lower:
            overlay(directory("/run"), lower, until_reboot / "run")
    private_files.protect_kernel_settings()
    private_files.set_boot_id(volatile, boot)
    private_files.make_devices(scratch / "dev")
    (volatile / "shm").mkdir(exist_ok=True)
    kernel = {"/proc": Path("/proc"), "/sys": Path("/sys"), "/dev": scratch / "dev", "/dev/shm": volatile / "shm"}
    for path, source in kernel.items():
        bind(source, directory(path))
    set_read_only(directory("/sys"), True, recursive=True)
    directory("/tmp").chmod(0o1777)
    texts = {"hosts": hosts, "hostname": f"{root.hostname}\n", "resolv.conf": "nameserver 127.0.0.1\n"}
    for name, text in texts.items():
        (directory("/etc") / name).unlink(missing_ok=True)
        (directory("/etc") / name).write_text(text)
    for path in (*root.volumes, root.working_directory):
        directory(path)
    for inside, source in shared.items():
        bind(source, directory(inside))
    for number, host_path in enumerate(root.mounts.values()):  # ``mount_volumes`` moves them above the volumes
        source = Path(host_path)
        private_files.bind_read_only(source, _mount_point(directory("/dev") / f".mount-{number}", source))
    os.chdir(top)
    mount(".", Path("/"), flags=_MOVE)
    os.chroot(".")
    _write_texts(root)


def _write_texts(root: Root) -> None:
    """They may be secrets, so they exist only in the node's own /dev, which is in memory."""
    for number, text in enumerate(root.texts.values(), len(root.mounts)):
        file = Path(f"/dev/.mount-{number}")
        file.unlink(missing_ok=True)
        file.write_bytes(os.fsencode(text))
        file.chmod(0o555 if text.startswith("#!") else 0o444)
        private_files.bind_read_only(file, file)


def mount_volumes(root: Root, folder: Path) -> None:
    """Call this after ``enter_image`` at each start, because a power cut replaces the disk's directories. Raises OSError."""
    for volume, place in root.volumes.items():
        bind(folder / place, Path(volume))
    for number, path in sorted(enumerate([*root.mounts, *root.texts]), key=lambda mount: mount[1]):
        source = Path(f"/dev/.mount-{number}")
        bind(source, _mount_point(Path(path), source))
    Path(root.working_directory).mkdir(parents=True, exist_ok=True)
    os.chdir(root.working_directory)


def _mount_point(path: Path, like: Path) -> Path:
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.mkdir() if like.is_dir() else path.touch()
    return path


def written_to_image(pid: int | None, scratch: Path) -> list[str]:
    """Return up to ten files that a node has written outside its disk and its temporary directories. Power cuts do not affect
    such files. ``pid`` is a process that can see ``scratch``."""
    changes, found = Path(f"/proc/{pid}/root{scratch}/layer/written"), list[str]()
    for directory, below, names in os.walk(changes):
        here = Path(directory).relative_to(changes)
        below[:] = sorted(name for name in below if str(here / name) not in NOT_DATA and name != "__pycache__")
        files = (Path(directory, name) for name in sorted(names) if not name.endswith(".pid"))
        found += (f"/{here / file.name}" for file in files if os.path.isfile(file) and not file.is_symlink())  # noqa: PTH113
    return found[:10]
