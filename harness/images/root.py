"""What a backend needs to build the file system of a node from an unpacked image."""

import shutil
from pathlib import Path

import msgspec

from harness.images.layers import resolve_in


class Root(msgspec.Struct, frozen=True):
    """The file system of a node that runs in an image."""

    files: str
    volumes: dict[str, str]
    """Directory in the image -> directory relative to the node's folder."""
    mounts: dict[str, str]
    """Path in the image -> path on the host."""
    working_directory: str
    hostname: str

    def fill(self, folder: Path) -> None:
        """Give the volumes on an empty disk the content that the image has at their paths, as Docker does."""
        for volume, relative in self.volumes.items():
            (folder / relative).mkdir(parents=True, exist_ok=True)
            if (content := resolve_in(Path(self.files), volume)).is_dir():
                shutil.copytree(content, folder / relative, symlinks=True, dirs_exist_ok=True)
