"""Import a plain folder into a disk, and export it afterwards.

That way, users find the program's files under their names.

If the disk server is killed before the export, the files stay in ``STORE``, named by their inode numbers.
"""

import os
import stat
from pathlib import Path

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.volume import Volume

STORE = ".torture-disk"
"""The subdirectory that holds the file contents, by inode number, while the disk is mounted."""


def import_folder(folder: Path, uid: int, gid: int) -> Volume:
    """Import the folder as synced data.

    Raises FileExistsError if a killed server never exported its files from ``STORE``.
    """
    store = folder / STORE
    if store.exists():
        raise FileExistsError(f"{store} was left by a disk server that was killed; remove it, or use another directory")
    entries = sorted(folder.iterdir())
    store.mkdir()
    volume = Volume(store, uid, gid)
    known: dict[int, Inode] = {}
    for path in entries:
        _import(volume, volume.top, path, known)
    volume.all_synced()
    return volume


def _import(volume: Volume, folder: Inode, path: Path, known: dict[int, Inode]) -> None:
    status = path.lstat()
    name = os.fsencode(path.name)
    if status.st_ino in known:
        volume.link(known[status.st_ino], folder, name)
        path.unlink()
        return
    inode = volume.make(folder, name, status.st_mode, volume.top.uid, volume.top.gid)
    inode.mtime_ns = status.st_mtime_ns
    if stat.S_ISDIR(status.st_mode):
        for child in sorted(path.iterdir()):
            _import(volume, inode, child, known)
        path.rmdir()
    elif stat.S_ISREG(status.st_mode):
        known[status.st_ino] = inode
        inode.size = status.st_size
        volume.replace_bytes(inode, path)
    else:
        if stat.S_ISLNK(status.st_mode):
            inode.target = os.fsencode(path.readlink())
        path.unlink()


def export_folder(volume: Volume, folder: Path) -> None:
    """Move all files from ``STORE`` back to the paths at which the program last saw them. Sockets are left out."""
    volume.close()
    exported: dict[Inode, Path] = {}
    waiting = [(volume.top, folder)]
    while waiting:
        parent, directory = waiting.pop()
        for name, inode in parent.entries.items():
            path = directory / os.fsdecode(name)
            if inode in exported:
                path.hardlink_to(exported[inode])
                continue
            if inode.is_folder:
                path.mkdir()
                waiting.append((inode, path))
            elif stat.S_ISREG(inode.mode):
                volume.path(inode).touch()
                volume.path(inode).rename(path)
                path.chmod(stat.S_IMODE(inode.mode))
                os.utime(path, ns=(inode.atime_ns, inode.mtime_ns))
                exported[inode] = path
            elif stat.S_ISLNK(inode.mode):
                path.symlink_to(os.fsdecode(inode.target))
    for left in volume.store.iterdir():
        left.unlink()
    volume.store.rmdir()
