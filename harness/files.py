"""Atomic writes, and the directory of the user's caches."""

import os
from pathlib import Path


def write_atomically(path: Path, data: bytes) -> None:
    """Replace a file so that readers see the old or the new content.

    This holds even if several processes write it or one is killed.
    """
    scratch = path.with_name(f"{path.name}.{os.getpid()}.tmp")
    try:
        scratch.write_bytes(data)
        scratch.replace(path)
    finally:
        scratch.unlink(missing_ok=True)


def cache_directory(name: str) -> Path:
    # Unlike Path.expanduser, this does not raise for a user without a home directory.
    return Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "paxos-torture", name)  # noqa: PTH111
