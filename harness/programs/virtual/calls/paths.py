"""Translates a program's paths into paths that the tracer can open.

Each node has its own mounts, so the tracer goes through /proc/TID: the node's /data is /proc/TID/root/data.
``directory`` is the descriptor at which a relative path starts, as in openat(2).
"""

import os
import re

from harness.programs.virtual.kernel.tracee import Thread, signed

AT_CWD = -100
AT_NO_FOLLOW = 0x100
AT_EMPTY_PATH = 0x1000

_MAX_LINKS = 40
_NAMELESS = re.compile(rb"\w+:\[\w+\]|/dev/pts/\d+")
"""Targets of links in /proc/PID/fd that have no name in the node's root: pipes, sockets and the tracer's terminals."""


def tracer_path(thread: Thread, directory: int, path: bytes) -> bytes:
    """Translate a path that the thread uses into one that the tracer can open."""
    if path.startswith(b"/"):
        return b"/proc/%d/root%s" % (thread.tid, path.replace(b"/proc/self/", b"/proc/%d/" % thread.process.pid))
    if signed(directory) == AT_CWD:
        return b"/proc/%d/cwd/%s" % (thread.tid, path)
    descriptor = b"/proc/%d/fd/%d" % (thread.tid, signed(directory))
    return descriptor + b"/" + path if path else descriptor


def split_resolved(thread: Thread, directory: int, path: bytes, follow: bool) -> tuple[bytes, bytes]:
    """Split a path into its directory, as the tracer sees it, and its last name. ``follow``: resolve a final link too.

    The kernel cannot do this for the tracer: it would look for the target of an absolute link below the tracer's
    root.
    """
    root = b"/proc/%d/root" % thread.tid
    here = root if path.startswith(b"/") else tracer_path(thread, directory, b"")
    remaining = path.split(b"/")[::-1]  # a stack, with the next name on top
    links = 0
    while True:
        name = remaining.pop()  # empty for a leading, trailing or doubled slash
        is_last = not remaining
        if name in (b"self", b"thread-self") and here == root + b"/proc":
            name = b"%d" % thread.tid  # these links would lead to the tracer
        if is_last and not follow:
            return here, name
        target = _link_target(here + b"/" + name) if name else b""
        if is_last and here.endswith(b"/fd") and _NAMELESS.fullmatch(target):
            return here, name
        if target and links < _MAX_LINKS:
            links += 1
            if target.startswith(b"/"):
                here = root
            remaining += reversed(target.split(b"/"))
        elif is_last:
            return here, name
        elif name:
            here += b"/" + name


def _link_target(path: bytes) -> bytes:
    """Empty unless the path is a symbolic link."""
    try:
        return os.readlink(path)  # noqa: PTH115
    except OSError:
        return b""


def resolved_path(thread: Thread, directory: int, path: bytes, follow: bool = True) -> bytes:
    """Like ``tracer_path``, but links are resolved within the node's root.

    An empty path means the descriptor itself.
    """
    if not path:
        return tracer_path(thread, directory, path)
    return b"/".join(split_resolved(thread, directory, path, follow))


def path_at(thread: Thread, directory: int, address: int, follow: bool = True) -> bytes:
    """The tracer's path for a directory descriptor and the address of a path. Address 0 means the descriptor itself."""
    return resolved_path(thread, directory, thread.read_path(address) if address else b"", follow)
