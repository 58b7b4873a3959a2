"""Replaces a run that has a fixed name, such as ``shrunk/`` or ``replay/``, and keeps what the user has put there."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

RUN_ENTRIES = frozenset(
    {"history", "faults", "decided", "trace", "logs", "assertions", "data", ".unmasked"}
    | {"plan.json", "env.json", "results.json", "unmasked-checks.json", "history.edn"}
    | {"sites.json", "search.json", "episodes.jsonl", "reruns.json", "shrink.json", "explanation.json"}
    | {"report.html", "report.css", "messages.html", "summary.md", "junit.xml", "annotations.txt", "coverage.lcov"}
    | {"timeline.png", "latency.png", "availability.png", "spacetime.png"}
)
"""What recording, checking, explaining and reporting write into a run's directory."""
_DERIVED_RUNS = ("shrunk", "replay")


class _Environment(msgspec.Struct):
    """The fields that the env.json of every release has."""

    python: str
    machine: str
    packages: dict[str, str]


def is_recorded_run(directory: Path) -> bool:
    try:
        msgspec.json.decode((directory / "env.json").read_bytes(), type=_Environment)
    except (OSError, msgspec.DecodeError):
        return False
    return (directory / "plan.json").is_file()


def can_hold_run(path: Path) -> bool:
    """Whether the name is free, or belongs to an empty directory or a recorded run."""
    if not os.path.lexists(path):
        return True
    return path.is_dir() and not path.is_symlink() and (is_recorded_run(path) or not any(path.iterdir()))


@contextmanager
def replacing_run(directory: Path) -> Iterator[None]:
    """Remove the run, so that the block can create ``directory`` anew. Raises FileExistsError if it is no run."""
    if not can_hold_run(directory):
        raise FileExistsError(f"{directory} exists and is not a run, so it was not replaced")
    if not directory.exists():
        yield
        return
    # Not a temporary directory: if this process is killed, nothing may remove the user's files as leftovers.
    earlier = Path(tempfile.mkdtemp(prefix=f"{directory.name}.earlier-", dir=directory.parent))
    directory.replace(earlier)
    try:
        yield
    except BaseException:
        if not directory.exists():
            earlier.rename(directory)
        raise
    _remove_record(earlier)
    for entry in list(earlier.iterdir()):
        if not os.path.lexists(directory / entry.name):
            entry.rename(directory / entry.name)
    _remove_if_empty(earlier)


def _remove_record(run: Path) -> None:
    for entry in list(run.iterdir()):
        is_directory = entry.is_dir() and not entry.is_symlink()
        if entry.name in RUN_ENTRIES and is_directory:
            shutil.rmtree(entry)
        elif entry.name in RUN_ENTRIES:
            entry.unlink()
        elif entry.name in _DERIVED_RUNS and is_directory and is_recorded_run(entry):
            _remove_record(entry)
            _remove_if_empty(entry)


def _remove_if_empty(directory: Path) -> None:
    if not any(directory.iterdir()):
        directory.rmdir()
