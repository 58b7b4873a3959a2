"""While a run lasts, its checks read the logs as they were printed, although secrets are masked in the stored ones.

When masking first changes a line of a log, the log gets an unmasked copy in a private temporary directory. The run
directory has only a link to that, which goes when the run ends.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.host.temporary import TemporaryDirectory
from harness.record.line_authors import copy_authors

LINK = ".unmasked"
_PARENT = Path("/tmp")
"""It is outside the store, where a campaign has its other temporary directories. The tracer hides /dev/shm and /run."""
_own_directories: set[Path] = set()
"""Only the process that records a run reads its copies. A report on a run that was killed must not quote them."""


@contextmanager
def keeping_unmasked_logs(directory: Path) -> Iterator[None]:
    with TemporaryDirectory(_PARENT) as private:
        forget_unmasked_logs(directory)
        (directory / LINK).symlink_to(private)
        _own_directories.add(private)
        try:
            yield
        finally:
            _own_directories.remove(private)
            forget_unmasked_logs(directory)


def forget_unmasked_logs(directory: Path) -> None:
    """From now on, the stored logs are read."""
    (directory / LINK).unlink(missing_ok=True)


def private_directories(directory: Path) -> list[Path]:
    """Where the process that captures a run's output must be allowed to write, apart from the run directory."""
    link = directory / LINK
    return [link.readlink()] if link.is_symlink() else []


def has_unmasked_logs(directory: Path) -> bool:
    return os.path.isdir(f"{directory}/{LINK}/logs")  # noqa: PTH112 (each look at a running record asks)


def _copy_of(log: Path) -> Path:
    return log.parent.parent / LINK / "logs" / log.name


def unmasked(log: Path) -> Path:
    """The file that has this log's lines as they were printed, as far as they are still known."""
    is_own = _own_directories and _own_directories.intersection(private_directories(log.parent.parent))
    return _copy_of(log) if is_own and _copy_of(log).exists() else log


def start_copy(log: Path) -> Path | None:
    """Copy a log in which nothing is masked yet. Returns None if its run keeps no unmasked logs. Raises OSError."""
    if not private_directories(log.parent.parent):
        return None
    copy = _copy_of(log)
    copy.parent.mkdir(exist_ok=True)
    copy_authors(log, copy)
    unfinished = copy.with_suffix(".new")  # another process may be reading
    # shutil uses the built-in `open`, which is the simulated one while a program of this process prints.
    unfinished.write_bytes(log.read_bytes())
    unfinished.rename(copy)
    return copy
