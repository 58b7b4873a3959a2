"""Notes which files of the host the traced programs execute, or open for reading."""

import os
from contextlib import suppress

from harness.programs.virtual.calls.paths import tracer_path
from harness.programs.virtual.kernel.tracee import Thread

MAX_FILES = 20_000
_NOT_FOR_READING = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_DIRECTORY | os.O_PATH
_NOT_ON_HOST = (b"/run/", b"/proc/", b"/dev/", b"/sys/")
"""The nodes' disks are below /run."""


def note_open(thread: Thread, directory: int, path: bytes, flags: int = os.O_RDONLY) -> None:
    """Call this whether or not the file exists, because it may be missing only during a rebuild."""
    note_consulted(thread, directory, path, is_opened=True)
    opened = thread.machine.supervisor.opened
    if flags & _NOT_FOR_READING or thread.machine.image or len(opened) >= MAX_FILES:
        return
    is_client = not thread.machine.is_node and thread.process.parent is None
    if is_client and not path.endswith((b".py", b".pyc", b".so")):  # hooks may read what they have written
        return
    path = _absolute(thread, directory, path)
    if not path.startswith(_NOT_ON_HOST):
        opened.add(path)


def note_consulted(thread: Thread, directory: int, path: bytes, *, is_opened: bool = False) -> None:
    """A prepared disk also depends on the directories that were listed, and on the files that were looked for."""
    consulted = thread.machine.consulted
    if consulted is None or thread.machine.image or not path:
        return
    path = _absolute(thread, directory, path)
    if not (path + b"/").startswith(_NOT_ON_HOST):
        consulted[path] = is_opened or consulted.get(path, False)


def _absolute(thread: Thread, directory: int, path: bytes) -> bytes:
    if not path.startswith(b"/"):
        with suppress(OSError):
            path = os.readlink(tracer_path(thread, directory, b"").rstrip(b"/")) + b"/" + path  # noqa: PTH115
    return path
