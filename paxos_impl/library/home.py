"""The library's files for one user of a machine: the secret, and the records of ``founding.py``."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from paxos_impl.library.identity import make_directory, sync_directory

HOME_VARIABLE = "PAXOS_HOME"


def library_home() -> Path:
    """Raises OSError."""
    try:
        return Path(os.environ.get(HOME_VARIABLE) or Path.home() / ".paxos_impl").absolute()
    except RuntimeError:
        raise OSError(f"this user has no home directory; set {HOME_VARIABLE}") from None


@contextmanager
def draft_of(path: Path, content: bytes) -> Iterator[Path]:
    """Yield a private, synced file beside ``path``, for the caller to link or rename. Raises OSError."""
    make_directory(path.parent, 0o700)
    fd, name = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(fd, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(fd)
        yield Path(name)
    finally:
        Path(name).unlink(missing_ok=True)
    sync_directory(path.parent)
