"""Diagnose a program that does not answer ``init``.

If the program has read ``init``, is idle and has written nothing, its reply is probably in an unflushed buffer. To
confirm that, we start a second copy, send it ``init`` and close its input, because programs flush their buffers when
they exit.
"""

import os
import signal
import subprocess
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from multiprocessing.connection import wait as wait_readable

import psutil

from harness.foreign.maelstrom.backend.program import environment
from harness.host import procfs

IDLE_S = 1.0
"""How long a program must be idle before a second copy is started for diagnosis."""
COPY_S = 3.0
BUSY_SHARE = 0.05
"""A program that uses more than this fraction of a CPU is not idle."""


class IdleDetector:
    """Detects an idle program. Waiting for a processor or a disk does not count as idle."""

    def __init__(self) -> None:
        self._who = ""
        self._idle_since_s = 0.0
        self._used_before_idle_s = 0.0
        self.idle_s = 0.0
        """How long the last polled program has been idle."""
        self.used_s = 0.0
        """Its total processor time."""

    def poll(self, who: str, processes: Iterable[psutil.Process]) -> bool:
        """Poll a program. Returns True once it has been idle for ``IDLE_S``."""
        used_s = 0.0
        busy = who != self._who  # start anew for another program
        for process in processes:
            with suppress(psutil.Error):
                times = process.cpu_times()
                used_s += times.user + times.system
                busy |= procfs.is_busy(process.pid)
        now_s = time.monotonic()
        allowance_s = BUSY_SHARE * max(now_s - self._idle_since_s, IDLE_S)
        if busy or used_s - self._used_before_idle_s > allowance_s:
            self._who = who
            self._idle_since_s = now_s
            self._used_before_idle_s = used_s
        self.used_s = used_s
        self.idle_s = now_s - self._idle_since_s
        return self.idle_s > IDLE_S


def _before_end_of_input(copy: subprocess.Popen[bytes], init: bytes, limit_s: float) -> bytes:
    """Return what the copy writes in reply to ``init`` before it goes idle."""
    assert copy.stdin is not None and copy.stdout is not None
    copy.stdin.write(init)
    detector = IdleDetector()
    until_s = time.monotonic() + limit_s
    while not wait_readable([copy.stdout.fileno()], 0.1):
        process = psutil.Process(copy.pid)
        if detector.poll("copy", [process, *process.children(recursive=True)]):
            break  # it may have replied and gone idle since the last poll
        if time.monotonic() > until_s:
            raise subprocess.TimeoutExpired(copy.args, limit_s)
    if wait_readable([copy.stdout.fileno()], 0):
        return os.read(copy.stdout.fileno(), 1 << 16)
    return b""


def why_silent(command: Sequence[str], init: bytes, starts_s: float = 0.0) -> str:
    """Run a copy of the program, and return the diagnosis or "".

    ``starts_s`` is how long the original took to start.
    """
    with subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        bufsize=0,
        process_group=0,
        env=environment(),
    ) as copy:
        try:
            early = _before_end_of_input(copy, init, COPY_S + 2 * starts_s)
            if b"\n" in early:
                return ""  # it flushes, so the original is merely slow
            output = early + copy.communicate(None, COPY_S)[0]
        except subprocess.TimeoutExpired, BrokenPipeError:
            return ""
        finally:
            with suppress(ProcessLookupError):
                os.killpg(copy.pid, signal.SIGKILL)
    if b"init_ok" not in output:
        return ""
    if not output.endswith(b"\n"):
        return "its reply to init does not end with a newline; end every message with one"
    return (
        "it answers init only when its input ends: flush standard output after each message "
        "(Python: print(…, flush=True), Ruby: STDOUT.flush)"
    )
