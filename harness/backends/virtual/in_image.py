"""What the tracer must do differently for a node that runs in a container image."""

from __future__ import annotations

import os
from pathlib import Path

from harness.backends.virtual.disk import Disk
from harness.images.layers import resolve_in
from harness.images.root import Root


def fill_volumes(root: Root, disk: Disk) -> None:
    """Copy the image's content of each volume to an empty disk, where it counts as synced."""
    root.fill(disk.files)
    folders = {disk.folder: disk.volume.top}
    for path in sorted(disk.folder.rglob("*")):
        name = os.fsencode(path.name)
        disk.adopt(folders[path.parent], name, os.fsencode(path))
        folders[path] = folders[path.parent].entries[name]
    disk.volume.all_synced()


def find_in_image(root: Root, folder: Path, tid: int, start: bytes, path: bytes) -> bytes:
    """The tracer's path to what a thread calls ``path``. ``start``: the link in /proc to the directory of a relative path.

    The kernel would resolve absolute links against the tracer's root. A file on a volume is named by its place below
    ``folder``, where the disk's model expects it.
    """
    top = Path(f"/proc/{tid}/root")
    try:
        whole = path if path.startswith(b"/") else os.readlink(start) + b"/" + path  # noqa: PTH115
        parent, _, name = whole.rpartition(b"/")
        real = "/" / resolve_in(top, os.fsdecode(parent)).relative_to(top)
    except OSError:
        return b"/nonexistent/" + path
    for volume, place in root.volumes.items():
        if real.is_relative_to(volume):
            real = folder / place / real.relative_to(volume)
    return os.fsencode(f"{top}{real}/") + name
