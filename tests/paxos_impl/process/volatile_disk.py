"""A folder of real files that loses, in a power cut, whatever was not synced.

It replaces ``os.fsync`` and ``os.fdatasync``. What they make durable is kept in files, so forked processes share it.
"""

import json
import os
import shutil
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from unittest import mock


@contextmanager
def volatile_disk(scratch):
    disk = VolatileDisk(scratch.resolve())
    with disk.cleanup, mock.patch("os.fsync", disk.sync), mock.patch("os.fdatasync", disk.sync):
        yield disk


def tree_of(folder):
    """Name -> the bytes of a file, or the tree of a folder."""
    return {path.name: tree_of(path) if path.is_dir() else path.read_bytes() for path in folder.iterdir()}


class VolatileDisk:
    def __init__(self, scratch):
        self.root = scratch / "disk"
        self.cleanup = ExitStack()
        self.before_sync = lambda: None
        self._durable = scratch / "durable"
        self.root.mkdir()
        self.sync_all()

    def sync(self, fd):
        path = Path(f"/proc/self/fd/{fd}").readlink()
        if path.is_relative_to(self.root):
            self.before_sync()
            self._store(path)

    def sync_all(self):
        shutil.rmtree(self._durable, ignore_errors=True)
        self._durable.mkdir()
        for path in (self.root, *self.root.rglob("*")):
            self._store(path)

    def survivors(self):
        """The tree that a power cut would leave now."""
        return self._surviving_folder(self.root.stat().st_ino)

    def synced_content(self, file):
        """What a power cut would leave of this file, if its name has reached the disk."""
        return self._stored(file.stat().st_ino)

    def cut_power(self):
        survivors = self.survivors()
        shutil.rmtree(self.root)
        _write_tree(self.root, survivors)
        self.sync_all()

    def _store(self, path):
        content = json.dumps(self._entries(path)).encode() if path.is_dir() else path.read_bytes()
        partial = self._durable / f"partial-{os.getpid()}"  # the process may be killed meanwhile
        partial.write_bytes(content)
        partial.replace(self._durable / str(self._inode(path)))

    def _inode(self, path):
        """A further link keeps the number from being given to another file."""
        inode = path.stat().st_ino
        if path.is_file():
            with suppress(FileExistsError):
                os.link(path, self._durable / f"link-{inode}")
        return inode

    def _entries(self, folder):
        return [(path.name, self._inode(path), path.is_dir()) for path in folder.iterdir()]

    def _stored(self, inode):
        file = self._durable / str(inode)
        return file.read_bytes() if file.exists() else b""

    def _surviving_folder(self, inode):
        entries = json.loads(self._stored(inode) or "[]")
        return {
            name: self._surviving_folder(child) if is_folder else self._stored(child)
            for name, child, is_folder in entries
        }


def _write_tree(folder, tree):
    folder.mkdir()
    for name, content in tree.items():
        if isinstance(content, dict):
            _write_tree(folder / name, content)
        else:
            (folder / name).write_bytes(content)
