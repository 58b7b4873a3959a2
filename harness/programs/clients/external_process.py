"""One process of a client program, and the exchange of JSON lines with it. ``external.py`` has the pool of them.

    request   {"f": "read", "args": ["x"]}
    answer    {"type": "ok", "value": 5}

The program may hang, exit or print anything, so no read or write blocks, and every buffer is bounded.
"""

import fcntl
import os
import select
import signal
import subprocess
import sys
import termios
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Literal

import msgspec

LINE_BYTES_MAX = 16 << 20
QUOTED_BYTES = 600
START_TIMEOUTS = 3
"""A process gets this many operation timeouts to read its first request."""
EXIT_S = 0.2

# The kinds of ProtocolError.
EXITED = "exited"
HUNG = "did not answer in time"
BAD_OUTPUT = "printed something other than an answer"

NO_OUTPUT = ", and printed nothing"
WITHOUT_VALUE = frozenset({"write", "add", "enqueue", "increment", "transfer", "release"})
"""Functions that need not return a value."""
HARMLESS_FIELDS = frozenset({"type", "error", "reached", "f", "args", "key", "node", "time", "process", "index"})
"""Any other field in an answer without ``value`` probably holds the result."""


class Answer(msgspec.Struct):
    type: Literal["ok", "fail", "info", "raised"]
    value: Any = None
    error: Any = None
    reached: bool | None = None
    """For a ``fail``: whether the node has answered. None if the program does not say."""


class ClientError(Exception):
    """The outcome is unknown."""


class ProtocolError(Exception):
    def __init__(self, kind: str, detail: str, output: bytes) -> None:
        self.kind = kind
        self.output = output.decode(errors="replace").strip()
        super().__init__(f"{kind}{detail}" + (f": {self.output!r}" if self.output else NO_OUTPUT))


class MisnamedValue(ProtocolError):
    """An answer has its result in another field than ``value``."""


class ClientProcess:
    def __init__(
        self, node: str, command: tuple[str, ...], folder: str, env: dict[str, str], log: Callable[[bytes], None]
    ) -> None:
        self.node = node
        self.command = command
        self._log = log
        self.reusable = True
        """Whether another request may follow. ``exchange`` clears it, and the pool sets it again after an answer."""
        self.has_state = False
        """Set by the pool: it may hold something, such as a lock, and must not pass to another client."""
        self.failures = 0
        """Set by the pool: the number of ``fail`` answers in a row."""
        pipe = subprocess.PIPE
        self._popen = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=pipe, cwd=folder, env=env, bufsize=0, process_group=0
        )
        self._pipes = [one for one in (self._popen.stdin, self._popen.stdout, self._popen.stderr) if one is not None]
        self._stdin, self._stdout, self._stderr = (one.fileno() for one in self._pipes)
        os.set_blocking(self._stdin, False)
        self._poll = select.poll()
        self._open_outputs = {self._stdout, self._stderr}
        for fd in self._open_outputs:
            self._poll.register(fd, select.POLLIN)
        self._unsent = self._stderr_excerpt = b""
        self._output = bytearray()
        self._has_answered = False

    def exchange(
        self, function: str, arguments: tuple[Any, ...], timeout_s: float, *, is_specified: bool = False
    ) -> Answer:
        """Send one request and return its answer. On a protocol error, kills the process and raises ProtocolError.

        ``is_specified``: the function is the user's own, even if a bundled workload has one of that name.
        """
        if self._popen.returncode is not None:
            raise ClientError("the client program has been stopped")
        self.reusable = False
        try:
            self._transfer(timeout_s=0)
            if self._output.strip():  # a surplus line must never count as the answer to this request
                raise self._bad_output(" before a request")
            self._send(msgspec.json.encode({"f": function, "args": arguments}) + b"\n")
            self._await_line(function, timeout_s)
            return self._answer(function, is_specified)
        except ProtocolError:
            self.end(grace_s=0)
            raise

    def _await_line(self, function: str, timeout_s: float) -> None:
        until_s = time.monotonic() + timeout_s
        extensions = 0 if self._has_answered else START_TIMEOUTS - 1
        while b"\n" not in self._output:
            if len(self._output) > LINE_BYTES_MAX:
                raise self._bad_output(f" (a line of more than {LINE_BYTES_MAX >> 20} MB)")
            if self._stdout not in self._open_outputs:
                code = self.end()
                raise ProtocolError(EXITED, f" with code {code} at {function}", self._quote())
            if time.monotonic() < until_s:
                self._transfer(until_s - time.monotonic())
            elif extensions and self._has_unread_input():  # it is still starting
                until_s += timeout_s
                extensions -= 1
            else:
                raise ProtocolError(HUNG, f" at {function}", self._quote())

    def _has_unread_input(self) -> bool:
        unread = fcntl.ioctl(self._stdin, termios.FIONREAD, bytes(4))
        return int.from_bytes(unread, sys.byteorder) > 0

    def _answer(self, function: str, is_specified: bool) -> Answer:
        try:
            answer = msgspec.json.decode(self._output, type=Answer)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise self._bad_output(f" to {function} ({error!s:.100})") from None
        if answer.type == "raised" and not (is_specified and str(answer.error).isidentifier() and answer.error):
            raise self._bad_output(f' to {function} ("raised" needs a specification, and a class name in "error")')
        applied = answer.value[0] if isinstance(answer.value, list) and answer.value else answer.value
        if function == "cas" and not is_specified and answer.type == "ok" and not isinstance(applied, bool):
            raise self._bad_output(" to cas (its value must be true, false or [false, found])")
        if answer.type == "ok" and answer.value is None and (is_specified or function not in WITHOUT_VALUE):
            self._expect_no_misnamed_value(function)
        self._output.clear()
        self._stderr_excerpt = b""
        self._has_answered = True
        return answer

    def _expect_no_misnamed_value(self, function: str) -> None:
        fields = msgspec.json.decode(self._output)
        unknown = sorted(fields.keys() - HARMLESS_FIELDS)
        if unknown and "value" not in fields:
            detail = f' to {function} (the result must be in the field "value", not "{unknown[0]:.40}")'
            raise MisnamedValue(BAD_OUTPUT, detail, bytes(self._output[:QUOTED_BYTES]))

    def _bad_output(self, detail: str) -> ProtocolError:
        return ProtocolError(BAD_OUTPUT, detail, bytes(self._output[:QUOTED_BYTES]))

    def _quote(self) -> bytes:
        return bytes(self._output[:QUOTED_BYTES]) + self._stderr_excerpt

    def _send(self, data: bytes) -> None:
        try:
            self._unsent = data[os.write(self._stdin, data) :]
        except BlockingIOError:
            self._unsent = data
        except BrokenPipeError:
            self._unsent = b""

    def _transfer(self, timeout_s: float) -> None:
        """Send any unsent input, wait up to ``timeout_s`` for output, and read what is available."""
        if self._unsent:
            self._send(self._unsent)
        timeout_ms = 1 if self._unsent else max(0.0, timeout_s) * 1000
        for fd, _ in self._poll.poll(timeout_ms):
            data = os.read(fd, 1 << 16)
            if not data:
                self._open_outputs.remove(fd)
                self._poll.unregister(fd)
            elif fd == self._stdout:
                self._output += data if self._output else data.lstrip()
            else:
                self._log(data)
                both = self._stderr_excerpt + data
                half = QUOTED_BYTES // 2
                self._stderr_excerpt = both if len(both) <= QUOTED_BYTES else both[:half] + b" ... " + both[-half:]

    def end(self, grace_s: float = EXIT_S) -> int:
        """Close the process's stdin, and kill it and its children after ``grace_s``. Returns the exit code."""
        if self._popen.returncode is None:
            self._unsent = b""
            until_s = time.monotonic() + grace_s
            stdin, _, _ = self._pipes
            stdin.close()
            while self._open_outputs and time.monotonic() < until_s and len(self._output) < LINE_BYTES_MAX:
                self._transfer(until_s - time.monotonic())
            with suppress(ProcessLookupError):
                os.killpg(self._popen.pid, signal.SIGKILL)
            self._popen.kill()
            for pipe in self._pipes:
                pipe.close()
        return self._popen.wait()
