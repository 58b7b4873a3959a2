"""Shows progress on standard error: a frame that is redrawn in place on a terminal, and otherwise plain lines.

A thread does the drawing, so the clock keeps running while a command computes or waits. Commands print as usual: the
frame is erased before any text is written, and drawn again below it. A background job shows no progress,
unless a script waits for it, as for `timeout`. It then prints plain lines.

rich renders the frame, but ``rich.live`` does not place it. That class erases a frame by counting its lines, which goes
wrong after a resize or a child process's output. Here the cursor rests at the start of the frame, so erasing everything
below the cursor is always right. The cursor is never hidden, so even a killed command leaves the terminal usable.
"""

import contextlib
import os
import signal
import sys
import termios
import threading
import time
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Protocol, TextIO

lazy import psutil
lazy from rich.console import Console, RenderableType

from harness.commands.control_characters import one_line
from harness.commands.wrapping import folded

PLAIN_EVERY_S = 5.0
"""Without a terminal, a line of progress is printed after this much silence."""
FRAME_EVERY_S = 0.2
IDLE_AFTER_S = 2.0
"""A command that reports no progress gets a frame after this much silence."""
_ERASE_BELOW = "\r\x1b[J"
_ERASE_RIGHT = "\x1b[K"
_WRAP_OFF = "\x1b[?7l"
_WRAP_ON = "\x1b[?7h"


class View(Protocol):
    """A snapshot of some work. The drawing thread reads it, so it must not change."""

    def line(self) -> str:
        """The progress as a line of a log."""

    def frame(self, width: int) -> RenderableType:
        """The progress on a terminal."""


def can_redraw(stream: TextIO | None) -> bool:
    return stream is not None and stream.isatty() and os.environ.get("TERM", "").lower() not in ("dumb", "unknown")


def _is_in_background() -> bool:
    """Whether another job has the terminal, as after `torture simulate &`. `fg` and `bg` can change that at any time."""
    try:
        return os.tcgetpgrp(sys.stderr.fileno()) not in (0, os.getpgrp())
    except OSError, ValueError:  # it is not the controlling terminal, so there are no jobs
        return False


def _is_awaited() -> bool:
    """Whether the terminal belongs to an ancestor that shows no prompt. A shell's line editor leaves canonical mode."""
    terminal = sys.stderr.fileno()
    try:
        local_modes = termios.tcgetattr(terminal)[3]
        if not local_modes & termios.ICANON or local_modes & termios.TOSTOP:
            return False
        return os.tcgetpgrp(terminal) in {os.getpgid(parent.pid) for parent in psutil.Process().parents()}
    except OSError, termios.error, psutil.Error:
        return False


class Display:
    def __init__(self) -> None:
        self._view: View | None = None
        self._idle: View | None = None
        self._lock = threading.RLock()
        self._console: Console | None = None
        self._has_thread = False
        self._is_live = False
        self._is_muted = False
        self._is_drawn = False
        self._is_mid_line = False
        self._write_error: OSError | None = None
        self._written_s = time.monotonic()
        os.register_at_fork(
            before=self._lock.acquire, after_in_parent=self._lock.release, after_in_child=self._leave_to_parent
        )

    def show(self, view: View | None) -> None:
        """Replace the view. With None, the command's name and its time are shown.

        Raises OSError if the drawing thread has lost the output.
        """
        self._view = view
        if view is not None and self._write_error is not None:
            raise self._write_error

    def log(self, view: View, *, at_once: bool = False) -> None:
        """Print the view as a line, if no frame shows it and a line is due."""
        is_due = at_once or time.monotonic() - self._written_s >= PLAIN_EVERY_S
        if is_due and not self._is_live and not self._is_muted and sys.stderr is not None:
            self._print_line(view)

    def _print_line(self, view: View) -> None:
        self._written_s = time.monotonic()
        sys.stderr.write(folded(one_line(view.line()), err=True) + "\n")
        sys.stderr.flush()

    @contextlib.contextmanager
    def running(self, idle: View) -> Iterator[None]:
        """Show progress during the block; ``idle`` while there is no other view. Call it in the main thread."""
        self._is_live = can_redraw(sys.stderr)
        self._idle = idle
        self._written_s = time.monotonic()
        stop = threading.Event()
        thread = threading.Thread(target=self._refresh_until, args=(stop,), name="display", daemon=True)
        _start_without_signals(thread)
        self._has_thread = True
        if self._is_live and signal.getsignal(signal.SIGTSTP) == signal.SIG_DFL:
            signal.signal(signal.SIGTSTP, self._suspend)
        try:
            yield
        finally:
            stop.set()
            with self._lock, contextlib.suppress(OSError):
                self._view = None
                self._idle = None
                self._erase()
            self._has_thread = False
            self._is_live = False
            self._write_error = None
            self._restore_suspend()

    @contextlib.contextmanager
    def muted(self) -> Iterator[None]:
        """Show nothing during the block, because the user or another process needs the terminal."""
        with self._lock:
            self._erase()
            was_muted = self._is_muted
            self._is_muted = True
        try:
            yield
        finally:
            self._is_muted = was_muted

    def write_above(self, stream: TextIO, write: Callable[[str], int], text: str) -> int:
        """Write a command's own text to standard output or standard error, in place of the frame."""
        if not self._has_thread or not text:
            return write(text)
        with self._lock:
            self._erase()
            written = write(text)
            if stream is sys.stderr or stream.isatty():
                self._written_s = time.monotonic()
                self._is_mid_line = not text.endswith("\n")
            elif self._view is None:
                self._written_s = time.monotonic()  # a pager, `tee` or a log may be about to show this text
            return written

    def _refresh_until(self, stop: threading.Event) -> None:
        try:
            while not stop.wait(FRAME_EVERY_S):
                with self._lock:
                    self._refresh()
        except OSError as error:
            self._write_error = error
        except ValueError:  # the command's own next write reports a closed stream
            pass

    def _refresh(self) -> None:
        view = self._view or self._idle
        if view is None or self._is_muted or self._is_mid_line:
            return
        if not self._is_live:
            self.log(view)
        elif _is_in_background():
            self._is_drawn = False
            if time.monotonic() - self._written_s >= PLAIN_EVERY_S and _is_awaited():
                self._print_line(view)
        elif view is not self._idle or self._is_drawn or time.monotonic() - self._written_s >= IDLE_AFTER_S:
            self._draw(view)

    def _draw(self, view: View) -> None:
        columns, rows = os.get_terminal_size(sys.stderr.fileno())
        width = max(1, (columns or 80) - 1)  # a terminal may wrap a line that fills the last column
        height = max(1, (rows or 24) - 1)
        lines = self._rendered(view, width)[:height]
        back_to_start = "\r" + "\x1b[A" * (len(lines) - 1)
        self._is_drawn = True
        frame = "\r" + f"{_ERASE_RIGHT}\n".join(lines) + "\x1b[J" + back_to_start
        _control(_WRAP_OFF + frame + _WRAP_ON)  # the terminal may have become narrower meanwhile

    def _rendered(self, view: View, width: int) -> list[str]:
        if self._console is None:
            plain = bool(os.environ.get("NO_COLOR"))
            self._console = Console(file=sys.stderr, force_terminal=True, color_system=None if plain else "standard")
        self._console.size = (width, 1000)
        with self._console.capture() as capture:
            self._console.print(view.frame(width), no_wrap=True, overflow="ellipsis")
        return capture.get().rstrip("\n").split("\n")

    def _erase(self) -> None:
        was_drawn = self._is_drawn
        self._is_drawn = False
        if was_drawn and not _is_in_background():  # the shell may have put its prompt there
            _control(_ERASE_BELOW)

    def _suspend(self, number: int, frame: FrameType | None) -> None:
        """Ctrl-Z: clear the way for the shell's prompt, and then stop."""
        with self._lock:
            with contextlib.suppress(OSError):
                self._erase()
            signal.signal(number, signal.SIG_DFL)
            os.kill(os.getpid(), number)
            signal.signal(number, self._suspend)

    def _restore_suspend(self) -> None:
        if signal.getsignal(signal.SIGTSTP) == self._suspend:
            signal.signal(signal.SIGTSTP, signal.SIG_DFL)

    def _leave_to_parent(self) -> None:
        self._lock._at_fork_reinit()  # type: ignore[attr-defined]
        self._is_muted = self._has_thread
        self._has_thread = False
        self._is_drawn = False
        self._restore_suspend()


def _start_without_signals(thread: threading.Thread) -> None:
    """Signals must go to the main thread, which blocks them to defer an interrupt."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals() - {signal.SIGTTOU})
    try:
        thread.start()
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _control(text: str) -> None:
    """Write past the stream's buffer, which a signal handler may have interrupted."""
    data = text.encode(sys.stderr.encoding, sys.stderr.errors or "replace")
    while data:
        data = data[os.write(sys.stderr.fileno(), data) :]


DISPLAY = Display()
"""A process has one terminal."""
