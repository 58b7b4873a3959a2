"""Decides what a Python program gets when it opens a module's cached bytecode.

Compiling changes Python's clock reads, so a run must not depend on a project's ``__pycache__``, which comes and goes.
The program gets the bytecode of the source as it is now, from ``python_compiler.py``. Installed packages keep their own
bytecode, if they have any that is up to date.
"""

import os
import re
import stat
import struct

from harness.backends.python_command import ROOT
from harness.programs.virtual.calls.paths import resolved_path, tracer_path
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.questions import PythonModule

HIDDEN = b""
MAX_SOURCE_BYTES = 16 << 20
_CACHE_NAME = re.compile(rb"(?P<module>[^/]+)\.cpython-3(?P<minor>\d\d)(\.opt-(?P<level>[12]))?\.pyc")
_HEADER = struct.Struct("<4xIII")
"""After the magic number: flags, and the source's time and size. With any flag, a hash replaces those two."""
_CLIENT_CODE = tuple(bytes(ROOT / package) + b"/" for package in ("harness", "nemesis", "paxos_impl"))


def replacement(thread: Thread, directory: int, path: bytes, flags: int) -> bytes | None:
    """The content of the file that the thread opens. ``HIDDEN`` if it must not exist, and None for the real file."""
    if not path.endswith(b".pyc") or b"/__pycache__/" not in path:
        return None
    is_node = thread.machine.disk is not None
    is_installed = b"/lib/python" in path or b"/lib64/" in path or (not is_node and path.startswith(_CLIENT_CODE))
    uncompiled = HIDDEN if is_node and not is_installed else None
    package, _, name = path.rpartition(b"/__pycache__/")
    match = _CACHE_NAME.fullmatch(name)
    if not match or flags & os.O_ACCMODE != os.O_RDONLY:
        return uncompiled

    source = b"%s/%s.py" % (package, match["module"])
    locate = resolved_path if thread.machine.image else tracer_path
    if is_installed and _is_up_to_date(locate(thread, directory, path), locate(thread, directory, source)):
        return None
    try:
        text = _read_source(resolved_path(thread, directory, source))
        program = "" if thread.machine.image else os.readlink(f"/proc/{thread.tid}/exe")  # noqa: PTH115
    except OSError:
        return uncompiled
    module = PythonModule(text, int(match["minor"]), int(match["level"] or 0), program)
    return thread.machine.supervisor.compile_python(module) or uncompiled


def _is_up_to_date(cache: bytes, source: bytes) -> bool:
    try:
        with open(cache, "rb", buffering=0, opener=_without_waiting) as file:
            flags, modified_s, size = _HEADER.unpack(file.read(_HEADER.size) or b"")
        status = os.stat(source)  # noqa: PTH116
    except OSError, struct.error:
        return False
    return bool(flags) or (modified_s, size) == (int(status.st_mtime), status.st_size)


def _read_source(path: bytes) -> bytes:
    """Raises OSError."""
    with open(path, "rb", opener=_without_waiting) as file:
        status = os.fstat(file.fileno())
        if not stat.S_ISREG(status.st_mode) or status.st_size > MAX_SOURCE_BYTES:
            raise OSError("not an ordinary source file")
        return file.read()


def _without_waiting(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NONBLOCK)
