"""Replaces a run that has a fixed name, such as ``shrunk/`` or ``replay/``, and keeps what the user has put there."""

import os
import tempfile
from collections.abc import Container, Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from harness.host.files import write_atomically

RECORDED_FILES = ".recorded-files"
"""The paths that the run had when it was stored, separated by NUL. Anything else in its folders is the user's."""
DERIVED_FILES = frozenset(
    {"results.json", "history.edn", "explanation.json"}
    | {"report.html", "report.css", "messages.html", "summary.md", "junit.xml", "annotations.txt", "coverage.lcov"}
    | {"timeline.png", "latency.png", "availability.png", "spacetime.png"}
)
"""What later commands write into a stored run."""
RUN_ENTRIES = DERIVED_FILES | (
    {"history", "faults", "decided", "trace", "logs", "assertions", "data", ".unmasked", RECORDED_FILES}
    | {"plan.json", "env.json", "unmasked-checks.json", "sites.json", "search.json", "episodes.jsonl"}
    | {"reruns.json", "shrink.json"}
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
    except OSError, msgspec.DecodeError:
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
        _list_files(directory)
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
    _list_files(directory)
    # Without a list, the earlier folders may hold old logs, which must not become a part of the new record.
    left_behind = frozenset() if (earlier / RECORDED_FILES).is_file() else RUN_ENTRIES
    _remove_record(earlier)
    _move_into(directory, earlier, left_behind)


def add_to_record(run: Path, folder: Path) -> None:
    """Note a folder that the harness has added to a stored run, so that it is replaced with the run."""
    if (run / RECORDED_FILES).is_file():
        paths = [*_deepest_first(folder), folder, folder.parent]
        names = [(run / RECORDED_FILES).read_bytes(), *(_name_in(run, path) for path in paths)]
        write_atomically(run / RECORDED_FILES, b"\0".join(names))


def _list_files(run: Path) -> None:
    write_atomically(run / RECORDED_FILES, b"\0".join(_name_in(run, path) for path in _deepest_first(run)))


def _remove_record(run: Path) -> None:
    """Without a list, nothing shows who wrote the files in the run's folders, so they stay."""
    has_list = (run / RECORDED_FILES).is_file()
    recorded = set((run / RECORDED_FILES).read_bytes().split(b"\0")) if has_list else set()
    for entry in list(run.iterdir()):
        if entry.name in RUN_ENTRIES and _is_folder(entry):
            for path in (*_deepest_first(entry), entry):
                if _name_in(run, path) in recorded:
                    _remove(path)
        elif entry.name in RUN_ENTRIES:
            _remove(entry)
        elif entry.name in _DERIVED_RUNS and _is_folder(entry) and is_recorded_run(entry):
            _remove_record(entry)
            _remove(entry)


def _move_into(target: Path, source: Path, left_behind: Container[str] = ()) -> None:
    """Move what ``target`` has no entry for."""
    for entry in [entry for entry in source.iterdir() if entry.name not in left_behind]:
        place = target / entry.name
        if not os.path.lexists(place):
            entry.rename(place)
        elif _is_folder(entry) and _is_folder(place):
            _move_into(place, entry)
    _remove(source)


def _deepest_first(folder: Path) -> list[Path]:
    """Links are not followed."""
    levels = os.walk(folder, topdown=False)
    return [Path(parent, name) for parent, folders, files in levels for name in (*files, *folders)]


def _name_in(run: Path, path: Path) -> bytes:
    return os.fsencode(path.relative_to(run))


def _is_folder(path: Path) -> bool:
    return path.is_dir() and not path.is_symlink()


def _remove(path: Path) -> None:
    """A folder stays unless it is empty."""
    if not _is_folder(path):
        path.unlink()
    elif not any(path.iterdir()):
        path.rmdir()
