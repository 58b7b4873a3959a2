"""Where a path leads: to the node's disk, to a device, to the run's record, or to a file of the host.

The host can only be read. A program that writes elsewhere, as in /tmp, needs the tracer's private mounts.
"""

import errno
import os
import stat
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path
from typing import Any

from harness.backends.restored_files import as_restored
from harness.programs.in_process.core.files import File, status_of
from harness.programs.in_process.core.threads import Thread, for_program, leave, os_error
from harness.programs.in_process.devices.disk import ModelDisk, Names
from harness.programs.in_process.devices.streams import Entropy, Null, RealFile
from harness.programs.virtual.messages import FOLDERS, RUN_DIRECTORY
from harness.record import assertions

_CHANGES = os.O_ACCMODE | os.O_CREAT | os.O_TRUNC
_UNSIMULATED_FLAGS = os.O_DIRECT | os.O_PATH | (os.O_TMPFILE & ~os.O_DIRECTORY)
_DEVICES: dict[str, Callable[[], File]] = {"/dev/null": Null, "/dev/urandom": Entropy, "/dev/random": Entropy}
_STREAMS = {"/dev/stdin": 0, "/dev/stdout": 1, "/dev/stderr": 2}
_ABOVE_DISKS = tuple(str(folder) for folder in (FOLDERS, FOLDERS.parent))
_DIFFERENT_IN_A_NODE = ("/proc/", "/sys/", "/dev/", "/run/", "/etc/hosts/", "/etc/hostname/", "/etc/resolv.conf/")
_FOLDERS = f"{FOLDERS}/"
_ASSERTIONS = str(FOLDERS / assertions.FOLDER)


@dataclass
class _Host:
    record: Path = Path()
    """The run's directory."""
    opened: set[bytes] = field(default_factory=set)


HOST_FILES = _Host()


def absolute(thread: Thread, path: Any) -> str:
    text = path if type(path) is str else os.fsdecode(path)
    full_path = _joined(thread.process.directory, text)
    if text[-1] == "/" and (names := on_disk(thread, full_path)):
        with suppress(FileNotFoundError):
            if not disk_of(thread).find(names).is_folder:
                raise os_error(errno.ENOTDIR)
    return full_path


@lru_cache(4096)
def _joined(directory: str, text: str) -> str:
    if not text:
        raise os_error(errno.ENOENT)
    if "\0" in text:
        raise for_program(ValueError("embedded null byte"))
    return os.path.normpath(text if text[0] == "/" else f"{directory.removesuffix('/')}/{text}")


def on_disk(thread: Thread, path: str) -> Names | None:
    """The names below the node's folder, if the absolute path is there."""
    node, names = _place_of(path)
    return names if node == thread.machine.name and thread.machine.disk is not None else None


@lru_cache(4096)
def _place_of(path: str) -> tuple[str, Names]:
    """The node in whose folder the path lies, or "", and the names below that."""
    if not path.startswith(_FOLDERS):
        return "", ()
    node, _, below = path.removeprefix(_FOLDERS).partition("/")
    return node, tuple(os.fsencode(below).split(b"/")) if below else ()


def disk_of(thread: Thread) -> ModelDisk:
    return thread.machine.disk  # type: ignore[return-value]


def to_change(thread: Thread, path: Any) -> Names:
    full_path = absolute(thread, path)
    names = on_disk(thread, full_path)
    if names is None:
        leave(f"it changes {full_path}, which is outside the node's folder")
    return names


def in_record(thread: Thread, path: str) -> str | None:
    """The clients write their history there, and all programs their assertions."""
    if f"{path}/".startswith(f"{_ASSERTIONS}/"):
        return f"{HOST_FILES.record}/{assertions.FOLDER}{path.removeprefix(_ASSERTIONS)}"
    if not thread.machine.is_node and f"{path}/".startswith(f"{RUN_DIRECTORY}/"):
        return f"{HOST_FILES.record}{path.removeprefix(RUN_DIRECTORY)}"
    return None


def on_host(path: str) -> str:
    """The file with the content that the run sees there; see ``restored_files.py``."""
    if f"{path}/".startswith(_DIFFERENT_IN_A_NODE):
        leave(f"it uses {path}")
    return as_restored(path)


def status(thread: Thread, path: str, *, follows: bool) -> os.stat_result:
    if (names := on_disk(thread, path)) is not None:
        disk = disk_of(thread)
        return disk.status(disk.find(names))
    if path in _ABOVE_DISKS:
        return status_of(stat.S_IFDIR | 0o755)
    if path in _DEVICES:
        return status_of(stat.S_IFCHR | 0o666)
    real = in_record(thread, path) or on_host(path)
    if not follows and Path(path).is_symlink():
        return os.lstat(path)
    return os.stat(real)  # noqa: PTH116


def entries(thread: Thread, path: str) -> list[str]:
    if (names := on_disk(thread, path)) is None:
        return sorted(os.listdir(in_record(thread, path) or on_host(path)))  # noqa: PTH208
    folder = disk_of(thread).find(names)
    if not folder.is_folder:
        raise os_error(errno.ENOTDIR)
    return [os.fsdecode(name) for name in reversed(folder.entries)]  # as on tmpfs


def open_path(thread: Thread, path: str, flags: int, mode: int) -> File:
    if flags & _UNSIMULATED_FLAGS:
        leave(f"it opens {path} with O_DIRECT, O_PATH or O_TMPFILE")
    if (names := on_disk(thread, path)) is not None:
        file = disk_of(thread).open(thread, names, flags, mode)
        if thread.machine.tap_for is not None and flags & os.O_ACCMODE:
            file.log_tap = thread.machine.tap_for(path)
        return file
    if path in _DEVICES:
        return _DEVICES[path]()
    if path in _STREAMS:
        return thread.process.file(_STREAMS[path])
    if recorded := in_record(thread, path):
        if path.startswith(_ASSERTIONS) and flags & os.O_CREAT and not flags & os.O_APPEND:
            assertions.move_aside(Path(recorded))  # or this process would overwrite those of an earlier one
        return RealFile(recorded, flags, mode)
    if flags & _CHANGES:
        leave(f"it writes to {path}, which is outside the node's folder")
    real = on_host(path)
    if not flags & os.O_DIRECTORY and (thread.machine.is_node or path.endswith(".py")):
        HOST_FILES.opened.add(os.fsencode(path))
    if stat.S_IFMT(os.stat(real).st_mode) not in (stat.S_IFREG, stat.S_IFDIR):  # noqa: PTH116
        leave(f"it opens {path}, which is no regular file")
    return RealFile(real, flags, mode)
