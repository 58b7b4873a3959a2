"""What a backend needs to build the file system of a node from an unpacked image."""

import shutil
import signal
from pathlib import Path

import msgspec

from harness.systems.root_files.paths import copy_entry, resolve_in


class Root(msgspec.Struct, frozen=True):
    """The file system of a node that runs in an image."""

    files: str
    volumes: dict[str, str]
    """Maps each volume's path in the image to the directory that backs it, relative to the node's folder."""
    mounts: dict[str, str]
    """Maps each mount point in the image to the host path that is mounted there."""
    working_directory: str
    hostname: str
    stop_signal: int = signal.SIGTERM.value
    texts: dict[str, str] = {}
    """Maps a path in the image to the text of a read-only file that is mounted there."""
    writable_mounts: tuple[str, ...] = ()
    """The keys of ``mounts`` at which the node changes a copy of its own."""
    shared: dict[str, str] = {}
    """Maps a path in the image to the name of a directory that the machines of a run share."""

    def fill(self, folder: Path) -> None:
        """Initialize the volumes in the node's empty ``folder`` with the image's files at those paths.

        Docker does the same.
        """
        for volume, relative in self.volumes.items():
            target = resolve_in(folder, relative)
            target.mkdir(parents=True, exist_ok=True)
            content = resolve_in(Path(self.files), volume)
            if content.is_dir():
                shutil.copytree(content, target, symlinks=True, copy_function=copy_entry, dirs_exist_ok=True)
