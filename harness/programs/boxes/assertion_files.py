"""Gives each process that opens its node's assertion file a separate file.

That way, it cannot truncate another process's output.

The supervisor holds a read lease (``F_SETLEASE``) on an empty file. The kernel then suspends a process that opens the
file for writing and sends SIGIO. The supervisor moves the file aside, puts a new one in its place and lets the process
continue. A named pipe would be simpler, but the Go SDK gives up if it cannot truncate its file.
"""

import fcntl
import os
import signal
from contextlib import suppress
from pathlib import Path

from harness.record import assertions


class AssertionFiles:
    """The calling process must use ``signal.set_wakeup_fd``.

    It must call ``serve`` whenever that descriptor becomes readable.
    """

    def __init__(self) -> None:
        self._leases: dict[Path, tuple[int, int]] = {}
        """Path -> the descriptor that holds the lease, and how often the file has been opened."""
        signal.signal(signal.SIGIO, lambda *_: None)

    def guard(self, path: Path, opened: int = 0) -> None:
        """Put a new, leased file at ``path``, which has been opened ``opened`` times so far.

        Past the limit there is no lease: all further processes share one file, which begins with a marker that says so.
        """
        fresh = path.with_suffix(".new")
        fresh.unlink(missing_ok=True)  # nodes can write to this folder, so no existing name is opened
        if opened < assertions.PARTS_MAX:
            fd = os.open(fresh, os.O_RDONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o666)
            try:
                fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_RDLCK)
                self._leases[path] = (fd, opened)
            except OSError:  # a file system without leases, such as NFS
                os.close(fd)
        else:
            with fresh.open("xb") as file:
                file.write(assertions.SHARED)
        fresh.replace(path)

    def serve(self) -> None:
        """For each file that a process is waiting to open: keep it under a numbered name, and let the process go on."""
        for path, (fd, opened) in list(self._leases.items()):
            if fcntl.fcntl(fd, fcntl.F_GETLEASE) != fcntl.F_RDLCK:  # the kernel is breaking the lease
                del self._leases[path]
                with suppress(OSError):
                    os.link(path, assertions.part(path, opened + 1), follow_symlinks=False)
                    self.guard(path, opened + 1)
                    fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_UNLCK)
                os.close(fd)
