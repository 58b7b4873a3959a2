"""What the tracer must do differently for a node that runs in a container image."""

import os
from pathlib import Path

from harness.backends.virtual.disk import Disk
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


def volume_path(root: Root, folder: Path, directory: bytes) -> bytes:
    """Translate a directory on one of the image's volumes to its path below ``folder``, where the disk model knows it."""
    fd = os.open(directory, os.O_PATH)
    seen = Path(f"/proc/self/fd/{fd}").readlink()
    os.close(fd)
    for volume, place in root.volumes.items():
        if seen.is_relative_to(volume):
            return bytes(folder / place / seen.relative_to(volume))
    return directory
