"""The file metadata that a machine's programs see: modification times, owners, and device and inode numbers.

The real values are replaced, because they are simulated or would differ between runs.
"""

from dataclasses import dataclass, field

from harness.programs.virtual.kernel.identity import Owner

FileId = tuple[int, int]
"""The real device and inode numbers."""


@dataclass(slots=True)
class FileMetadata:
    modified_ns: dict[FileId, int] = field(default_factory=dict)
    """When each file outside the disk was written, by the node's wall clock."""
    owners: dict[FileId, Owner] = field(default_factory=dict)
    """The simulated owners; see ``user_calls.py``."""
    devices: dict[int, int] = field(default_factory=dict)
    """Real device number -> the number that the programs see instead; see ``devices.py``."""
    _inodes: dict[FileId, int] = field(default_factory=dict)

    def stable_number(self, device: int, inode: int) -> int:
        """A substitute for the inode number of, say, a socket or a pipe. It is the same in every run."""
        return self._inodes.setdefault((device, inode), len(self._inodes) + 1)
