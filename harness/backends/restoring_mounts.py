"""Mounts the originals of a pinned build (``restored_files.py``) over the host's files.

Each affected directory gets an overlay whose upper layer holds the originals. A bind mount on the host's file would not
do: it needs that file to exist, and the kernel detaches it when the file is replaced.

The overlays may hide any path that is needed here, such as that of the copies. So each is opened first, and then used
through its descriptor (``pinned``).
"""

import os
import shutil
import stat
from collections.abc import Iterable, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path

from harness.backends.isolation.namespaces import mount, unmount
from harness.backends.isolation.private_files import COPY_BYTES_MAX, bind, bind_read_only, overlay, pinned
from harness.backends.restored_files import Original, Restoration

_WHITEOUT = stat.S_IFCHR
"""With the device number 0, such a file hides the lower layer's file."""


def restore_files(restoration: Restoration | None, kept: Iterable[Path]) -> None:
    """Mount the originals in the caller's mount namespace, which must not be shared. A failure leaves the ticket.

    What is written below the overlays is lost with the run, except in the directories ``kept``.
    """
    if restoration is None:
        return
    ticket = Path(restoration.ticket)
    with suppress(OSError), ExitStack() as stack:
        ticket.mkdir(exist_ok=True)  # a run may start several tracers
        copies_folder = stack.enter_context(pinned(ticket.parent))
        copies = {name: copies_folder / Path(original.copy).name for name, original in restoration.files.items()}

        # The upper layers live in memory. The ticket serves as their mount point.
        mount("originals", ticket, "tmpfs")
        layers = stack.enter_context(pinned(ticket))

        hidden = sorted(path for path in kept if any(map(path.is_relative_to, restoration.directories)))
        writable = {path: stack.enter_context(pinned(path)) for path in hidden}
        for number, directory in enumerate(restoration.directories):
            _cover(Path(directory), layers / str(number), restoration.files, copies)
        for path, source in writable.items():
            bind(source, path)
        os.chdir(Path.cwd())  # or relative paths would bypass the overlays

        unmount(layers)  # the overlays keep their layers
        (copies_folder / ticket.name).rmdir()


def _cover(directory: Path, layer: Path, files: Mapping[str, Original], copies: Mapping[str, Path]) -> None:
    """Fill ``layer`` with the originals of one directory, and mount it there. Large ones are bound, not copied."""
    upper = layer / "written"
    _mirror_directory(directory, upper)
    large = []
    for name, original in files.items():
        path = Path(name)
        if not path.is_relative_to(directory):
            continue
        inside = path.relative_to(directory)
        for parent in reversed(inside.parents):
            _mirror_directory(directory / parent, upper / parent)
        if original.link:
            (upper / inside).symlink_to(original.link)
        elif not original.copy:
            os.mknod(upper / inside, _WHITEOUT)
        elif copies[name].stat().st_size <= COPY_BYTES_MAX:
            copy_with_owner(copies[name], upper / inside)
        else:
            (upper / inside).touch()
            large.append(name)
    with pinned(directory) as source:
        overlay(directory, source, layer)
    for name in large:
        bind_read_only(copies[name], Path(name))


def _mirror_directory(model: Path, directory: Path) -> None:
    """An overlay shows the mode and owner of the upper layer's directory."""
    if not directory.is_dir():
        directory.mkdir(parents=True)
        with suppress(OSError):  # the model may have been deleted
            _copy_attributes(model, directory)


def copy_with_owner(source: Path, target: Path) -> None:
    shutil.copyfile(source, target)
    _copy_attributes(source, target)


def _copy_attributes(source: Path, target: Path) -> None:
    status = source.stat()
    with suppress(OSError):  # only root may
        os.chown(target, status.st_uid, status.st_gid)
    target.chmod(status.st_mode & 0o1777)
    os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))
