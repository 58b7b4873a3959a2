"""In-memory directories for temporary logs."""

import os
from pathlib import Path

from harness.host.temporary import TemporaryDirectory

MEMORY = Path("/dev/shm")
PREFIX = "paxos-torture-"
LOCKED = f"{PREFIX}locked-"
"""The prefix of directories that are locked while in use. Only these are swept."""


def memory_directory() -> TemporaryDirectory:
    """A temporary directory in memory, or on disk if that is not possible."""
    return TemporaryDirectory(MEMORY if os.access(MEMORY, os.W_OK) else None, LOCKED)
