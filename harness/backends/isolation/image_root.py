"""The file system of a node that runs in a container image. Like ``private_files``, it needs only namespaces.

The root is an overlay of the unpacked image, and the node's changes stay in its scratch directory until the run ends.
Of the host, the node sees only ``/proc``, ``/sys``, a few devices, and the directories that it is given.
"""

import fcntl
import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from urllib.parse import quote

from harness.backends.isolation import private_files
from harness.backends.isolation.namespaces import mount, set_read_only
from harness.backends.isolation.private_files import bind, overlay, pinned
from harness.record import assertions
from harness.systems.root_files.paths import copy_entry, resolve_in
from harness.systems.root_files.root import Root

ASSERTIONS = Path("/run/torture", assertions.FOLDER)
"""Where a node sees the run's folder of assertions."""
ROOT = Path("/")
_MS_MOVE = 8192
LAYER = "layer"
"""The directory in a node's scratch directory that holds its changes to the image."""
COPIES = "copies"
"""The directory in a node's scratch directory that holds its changes to writable mounts."""


def enter_image(root: Root, scratch: Path, shared: Mapping[Path, Path], boot: str, hosts: str) -> None:
    """Make the image the root of the caller's mount namespace, which must be private. Raises OSError.

    ``shared``: path in the image -> writable directory of the host. ``hosts``: the text of /etc/hosts.
    """
    private_files.protect_host()
    set_read_only(scratch.parent, False)
    volatile = private_files.volatile_directory(scratch, boot)
    top = scratch / "root"
    top.mkdir(exist_ok=True)
    with pinned(Path(root.files)) as files, pinned(scratch) as persistent:
        overlay(top, files, persistent / LAYER)
    _mount_run(top, Path(root.files), volatile)
    private_files.set_boot_id(volatile, boot)
    _mount_kernel_directories(top, scratch / "dev", volatile / "shm")
    _directory(top, "/tmp").chmod(0o1777)
    texts = {"hosts": hosts, "hostname": f"{root.hostname}\n", "resolv.conf": "nameserver 127.0.0.1\n"}
    for name, text in texts.items():
        file = _directory(top, "/etc") / name
        file.unlink(missing_ok=True)
        file.write_text(text)
    for path in (*root.volumes, root.working_directory):
        with _setting_up(path):
            _directory(top, path)
    for inside, source in shared.items():
        target = _directory_without_links(top, inside) if inside.is_relative_to("/run") else _directory(top, inside)
        bind(source, target)
        set_read_only(target, False)
    _stage_mounts(root, top, scratch)
    os.chdir(top)
    mount(".", ROOT, flags=_MS_MOVE)
    os.chroot(".")
    _stage_texts(root)


class _Staging:
    """Where each mount waits until the volumes are in place: its final path -> a path in the node's /dev.

    The host's files are out of reach after ``chroot``, but a volume that is mounted later would hide any mount below
    it. So they are mounted here first, and ``mount_volumes`` binds them to their final paths.
    """

    def __init__(self, root: Root) -> None:
        free_places = (f"/dev/.mount-{number}" for number in count())
        self.mounts = {path: next(free_places) for path in root.mounts}
        self.texts = {path: next(free_places) for path in root.texts}
        self.shared = {path: next(free_places) for path in root.shared}


def _stage_mounts(root: Root, top: Path, scratch: Path) -> None:
    staging = _Staging(root)
    for path, host_path in root.mounts.items():
        source = Path(host_path)
        target = _mount_point(top, staging.mounts[path], source)
        private_files.bind_read_only(source, target)
        if path in root.writable_mounts:
            _cover_with_copy(target, _directory(scratch, COPIES) / quote(path, safe=""))
    for path, name in root.shared.items():
        source = _shared_directory(scratch.parent, name, resolve_in(Path(root.files), path))
        bind(source, _directory(top, staging.shared[path]))


def _cover_with_copy(target: Path, copy: Path) -> None:
    """Make a read-only mount writable. The changes are kept at ``copy``, so they survive a restart."""
    if target.is_dir():
        copy.mkdir(exist_ok=True)
        with pinned(target) as original, pinned(copy) as changes:
            overlay(target, original, changes)
        return
    if not copy.exists():
        shutil.copy2(target, copy)
    bind(copy, target)


def _shared_directory(all_scratch: Path, name: str, in_image: Path) -> Path:
    """The first machine to use the directory fills it with its image's files, as Docker does."""
    directory = all_scratch / f".shared-{quote(name, safe='')}"
    with (all_scratch / ".shared.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if in_image.is_dir() and not directory.exists():
            shutil.copytree(in_image, directory, symlinks=True, copy_function=copy_entry)
        directory.mkdir(exist_ok=True)
    return directory


def _stage_texts(root: Root) -> None:
    """Write the files of ``Image.files``. They may be secrets, so they exist only in the node's /dev, in memory."""
    staging = _Staging(root)
    for path, text in root.texts.items():
        file = Path(staging.texts[path])
        file.unlink(missing_ok=True)
        file.write_bytes(os.fsencode(text))
        file.chmod(0o555 if text.startswith("#!") else 0o444)
        private_files.bind_read_only(file, file)


def _mount_run(top: Path, files: Path, volatile: Path) -> None:
    """Give /run a layer that lasts until the next boot.

    If the image's /run is a link, its target shows the same files.
    """
    run = _directory_without_links(top, "/run")
    in_image = files / "run"
    with suppress(OSError):  # a loop of links
        in_image = resolve_in(files, "/run")
    has_content = not in_image.is_symlink() and in_image.is_dir() and in_image != files
    with pinned(in_image if has_content else run) as lower, pinned(volatile) as until_reboot:
        overlay(run, lower, until_reboot / "run")
    if has_content and in_image != files / "run":
        bind(run, _directory(top, in_image.relative_to(files)))


def _mount_kernel_directories(top: Path, devices: Path, shared_memory: Path) -> None:
    private_files.make_devices(devices)
    shared_memory.mkdir(exist_ok=True)
    sources = {"/proc": Path("/proc"), "/sys": Path("/sys"), "/dev": devices, "/dev/shm": shared_memory}
    for path, source in sources.items():
        bind(source, _directory_without_links(top, path))


def mount_volumes(root: Root, folder: Path) -> None:
    """Call this after ``enter_image`` at each start, because a power cut replaces the disk's directories.

    Raises OSError.
    """
    disk = resolve_in(ROOT, str(folder))
    for volume, place in root.volumes.items():
        with _setting_up(volume):
            bind(_directory(disk, place), _directory(ROOT, volume))
    staging = _Staging(root)
    places = staging.mounts | staging.texts | staging.shared
    sources = {path: resolve_in(ROOT, place) for path, place in places.items()}
    for path, source in sorted(sources.items()):  # parents first
        with _setting_up(path):
            bind(source, _mount_point(ROOT, path, source))
    with _setting_up(root.working_directory):
        os.chdir(_directory(ROOT, root.working_directory))


class UnusablePath(OSError):
    """A mount point or the working directory cannot be used."""


@contextmanager
def _setting_up(path: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise UnusablePath(
            f"{path} cannot be set up in its image ({error.strerror or error}). "
            "Check whether the program or the image puts a file or a link in its way."
        ) from error


def _directory(top: Path, path: Path | str) -> Path:
    """Return the directory to which ``path`` leads within ``top``, and create it if necessary."""
    place = resolve_in(top, str(path))
    if not place.is_dir():
        place.mkdir(parents=True)
    return place


def _directory_without_links(top: Path, path: Path | str) -> Path:
    """Like ``_directory``, but replace any link or file on the way.

    The harness relies on the paths of its own mounts.
    """
    place = top
    for name in Path(path).relative_to(ROOT).parts:
        place /= name
        if place.is_symlink() or not place.is_dir():
            place.unlink(missing_ok=True)
            place.mkdir()
    return place


def _mount_point(top: Path, path: str, like: Path) -> Path:
    if like.is_dir():
        return _directory(top, path)
    place = resolve_in(top, path)
    if not place.exists():
        place.parent.mkdir(parents=True, exist_ok=True)
        place.touch()
    return place
