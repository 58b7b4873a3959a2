"""What a backend needs to build the file system of a node from an unpacked image."""

import shutil
from pathlib import Path

import msgspec

from harness.images.layers import resolve_in


class Root(msgspec.Struct, frozen=True):
    """The file system of a node that runs in an image."""

    files: str
    volumes: dict[str, str]
    """Maps each volume's path in the image to the directory that backs it, relative to the node's folder."""
    mounts: dict[str, str]
    """Maps each mount point in the image to the host path that is mounted there."""
    working_directory: str
    hostname: str

    def fill(self, folder: Path) -> None:
        """Initialize the volumes in the node's empty ``folder`` with the image's files at those paths, as Docker does."""
        for volume, relative in self.volumes.items():
            (folder / relative).mkdir(parents=True, exist_ok=True)
            if (content := resolve_in(Path(self.files), volume)).is_dir():
                shutil.copytree(content, folder / relative, symlinks=True, dirs_exist_ok=True)
