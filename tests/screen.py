"""Runs a command on a pseudo-terminal, and emulates the screen that its user would see."""

import contextlib
import fcntl
import os
import re
import select
import signal
import struct
import subprocess
import termios
import time

import pyte

PATIENCE_S = 180
"""Only keeps a broken test from hanging."""


class Screen:
    """A command in a terminal. Other keywords go to ``Popen``. Leaving the context kills the command."""

    def __init__(self, command, *, columns=80, rows=24, env=None, term="xterm-256color", **popen):
        self.emulator = pyte.HistoryScreen(columns, rows, history=10_000)
        self.output = b""
        self._stream = pyte.ByteStream(self.emulator)
        self._near, far = os.openpty()
        self._set_size(columns, rows)
        inherited = {name: value for name, value in os.environ.items() if name not in ("COLUMNS", "LINES", "NO_COLOR")}
        self.process = subprocess.Popen(
            [str(word) for word in command],
            stdin=far,
            stdout=far,
            stderr=far,
            env=(inherited if env is None else env) | {"TERM": term},
            start_new_session=True,
            preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0),
            **popen,
        )
        os.close(far)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.hang_up()

    @property
    def visible(self):
        """The text on the screen."""
        return "\n".join(line.rstrip() for line in self.emulator.display).rstrip()

    @property
    def text(self):
        """The text on the screen, after what has scrolled off it."""
        return _all_text(self.emulator)

    @property
    def unwrapped(self):
        """``text`` as a user would copy it: a line that only the terminal has wrapped is one line."""
        wide = pyte.HistoryScreen(2000, self.emulator.lines, history=10_000)
        pyte.ByteStream(wide).feed(self.output)
        return _all_text(wide)

    def wait_for(self, *texts):
        """Wait until the screen shows all of ``texts`` at once, and return it."""
        deadline = time.monotonic() + PATIENCE_S
        while not all(text in self.visible for text in texts):
            assert self._read(deadline), f"the command ended without showing {texts}:\n{self.text}"
        return self.visible

    def wait_for_line(self, text):
        """Wait for the end of the line too, which an unbuffered ``print`` writes separately."""
        deadline = time.monotonic() + PATIENCE_S
        while f"{text}\r\n".encode() not in self.output:
            assert self._read(deadline), f"the command ended without printing {text!r}:\n{self.text}"

    def finish(self, patience_s=PATIENCE_S):
        """Wait for the command to end, and return its exit code."""
        deadline = time.monotonic() + patience_s
        while self._read(deadline):
            pass
        return self.process.wait(PATIENCE_S)

    def type(self, keys):
        """Ctrl-C makes the terminal discard its pending output, so first read the rest of a half-drawn frame."""
        deadline = time.monotonic() + PATIENCE_S
        while self.output.rfind(b"\x1b[?7l") > self.output.rfind(b"\x1b[?7h") and self._read(deadline):
            pass
        os.write(self._near, keys.encode())

    def resize(self, columns, rows=24):
        self.emulator.resize(rows, columns)
        self._set_size(columns, rows)

    def hang_up(self):
        """Close the terminal's window."""
        if self._near is not None:
            os.close(self._near)
            self._near = None

    def _set_size(self, columns, rows):
        fcntl.ioctl(self._near, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def _read(self, deadline):
        """Emulate more output. Returns False once the command has ended and all of its output is on the screen."""
        has_ended = False
        while not select.select([self._near], [], [], 0.2)[0]:
            assert time.monotonic() < deadline, f"the command hangs:\n{self.text}"
            if has_ended:
                return False
            has_ended = self.process.poll() is not None  # look once more: it may have written just before it ended
        assert time.monotonic() < deadline, f"the command does not end:\n{self.text}"
        data = b""
        with contextlib.suppress(OSError):  # EIO: every process has closed the terminal
            data = os.read(self._near, 65_536)
        self.output += data
        self._stream.feed(data)
        return bool(data)


def _all_text(emulator):
    columns = range(emulator.columns)
    scrolled = ["".join(row[column].data for column in columns) for row in emulator.history.top]
    return "\n".join(line.rstrip() for line in [*scrolled, *emulator.display]).rstrip()


def without_progress(stderr):
    """A slow machine adds lines such as "torture check (0:05)" to a command's standard error."""
    return re.sub(r"(?m)^.* \(\d+:\d\d\)\n", "", stderr)
