"""Where the nodes' data folders are during a run, and where their files are afterwards."""

import re
from pathlib import Path

from harness.backends.isolation.leftovers import sanitize
from harness.host.temporary import TemporaryDirectory

PLAIN_PATH = re.compile(r"[A-Za-z0-9_./+-]*")


class Folders:
    """After the run each node's files are in ``data/NAME``.

    System files put ``node.folder`` into configuration files and shell commands without quoting it. So if the path of
    ``data`` has spaces or other special characters, the nodes see their folders in a temporary directory instead."""

    def __init__(self, data: Path, own_disks: bool, images: bool = False) -> None:
        """``own_disks``: each folder is the mount point of a simulated disk.

        ``images``: nodes run in images, where the path of ``data`` could collide with a volume.
        """
        self.data = data
        self._own_disks = own_disks
        self._names: list[str] = []
        in_place = PLAIN_PATH.fullmatch(str(data)) and not images
        self._temporary = None if in_place else TemporaryDirectory(Path("/tmp"))
        self.visible = self._temporary.path.resolve() if self._temporary else data
        self.scratch = data / ".scratch"
        """A mount point for what the nodes write to private directories."""

    def backing(self, name: str) -> Path:
        """Return the directory that stores a node's files during the run."""
        return self.data / (f".{name}" if self._own_disks else name)

    def make(self, names: list[str]) -> None:
        self._names = names
        for folder in (self.scratch, *(self.visible / name for name in names), *map(self.backing, names)):
            folder.mkdir(parents=True, exist_ok=True)

    def finish(self) -> None:
        """Move the files to ``data/NAME``, once all processes have exited. Idempotent."""
        names = self._names
        self._names = []
        if names:
            self.scratch.rmdir()
        for name in names:
            sanitize(self.backing(name))
            if self._own_disks:
                self.backing(name).rename(self.data / name)  # replaces the empty mount point
        if self._temporary:
            self._temporary.remove()
