"""Clients in any language: processes that answer one JSON object per line. ``docs/clients.md`` defines the protocol.

A process talks to one node and has one operation in flight. It is replaced after an ``info``, an exit, a timeout or
output that is not an answer. After a ``fail`` it is kept for the next client of its node, unless it may hold state such
as a lock: starting a runtime for each refused request would slow the load down.
"""

from __future__ import annotations

import fcntl
import os
import re
import select
import signal
import subprocess
import sys
import termios
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Literal

import msgspec

from harness.systems.find import SystemMistake
from harness.systems.incarnation import client_command
from harness.systems.system import Cluster, Node, Refused, System
from harness.workloads.answers import UnreadableAnswer
from harness.workloads.workload import Workload

LINE_BYTES_MAX = 16 << 20
QUOTED_BYTES = 600
LOGGED_BYTES = 8 << 20
NEW_PER_NODE = 6
"""The limit on a node's processes that have not answered yet.

Without it, a node that hangs would cause a storm of starts.
"""
REFUSALS_MAX = 32
CONNECTION_FAILURES_MAX = 4
"""A process is not reused after this many failures in a row, in case the process itself is broken."""
START_TIMEOUTS = 3
"""A process gets this many operation timeouts to read its first request."""
EXIT_S = 0.2
REPEATED = 3
"""A protocol error is reported once it has happened this often."""
FATAL_COUNT = 10
"""If the program has never answered, this many errors over at least ``FATAL_AFTER_S`` abort the run's startup."""
FATAL_AFTER_S = 3.0
NOT_CONNECTED = re.compile(r"connect|\bECONN|\bdial\b|unreach|no route|timed? ?out", re.IGNORECASE)
PROBES: dict[str, tuple[Any, ...]] = {
    **dict.fromkeys(("read", "vread", "members", "count", "echo", "dequeue"), ("ready",)),
    **dict.fromkeys(("balances", "generate"), ()),
    "poll": ("ready", 0),
    "txn": ([["r", 0, None]],),
}
"""Operations that show whether a node is ready, and change nothing before the load begins."""
EXITED = "exited"
HUNG = "did not answer in time"
BAD_OUTPUT = "printed something other than an answer"

NO_OUTPUT = ", and printed nothing"
WITHOUT_VALUE = frozenset({"write", "add", "enqueue", "increment", "transfer", "release"})
"""Functions that need not return a value."""
HARMLESS_FIELDS = frozenset({"type", "error", "f", "args", "key", "node", "time", "process", "index"})
"""Any other field in an answer without ``value`` probably holds the result."""


class Answer(msgspec.Struct):
    type: Literal["ok", "fail", "info"]
    value: Any = None
    error: Any = None


class ClientError(Exception):
    """The outcome is unknown."""


class NotConnected(Refused, ConnectionError):
    """A ``fail`` that does not come from the node, and so does not show that the node is up."""


class ClientPrograms:
    """All client processes of one harness process. ``folder``: their working directory."""

    def __init__(
        self, system: System, workload: type[Workload], timeout_s: float, folder: str, environment: dict[str, str]
    ) -> None:
        self.workload = workload
        self.timeout_s = timeout_s
        self._system = system
        self._folder = folder
        self._environment = environment
        self._changed = threading.Condition()
        self._idle: dict[str, list[_Process]] = {}
        self._unanswered: set[_Process] = set()
        """The processes that have yet to finish their first request."""
        self._error_counts: Counter[str] = Counter()
        self._error_examples: dict[str, str] = {}
        self._first_error_s = 0.0
        self._any_has_answered = False
        self._log_bytes_left = LOGGED_BYTES
        self.broken = ""
        """The reason why the client program cannot work at all, or "" if none is known."""

    def connect(self, node: Node, cluster: Cluster) -> object:
        def available() -> bool:
            return bool(idle) or sum(process.node == node.name for process in self._unanswered) < NEW_PER_NODE

        with self._changed:
            idle = self._idle.setdefault(node.name, [])
            if not self._changed.wait_for(available, self.timeout_s / 2):
                raise ConnectionError(f"{NEW_PER_NODE} client processes are already waiting for {node.name}")
            return _Client(self, idle.pop() if idle else self._start(node, cluster))

    def ready(self, node: Node, cluster: Cluster) -> bool:
        client: Any = self.connect(node, cluster)
        try:
            function = next((method for method in self.workload.needs if method in PROBES), None)
            if function is not None:
                getattr(client, function)(*PROBES[function])
        finally:
            client.close()
        return True

    def _start(self, node: Node, cluster: Cluster) -> _Process:
        try:
            command = client_command(self._system, node, cluster)
            process = _Process(node.name, command, self._folder, self._environment, self._log)
        except SystemMistake as error:
            self.broken = str(error)
            raise
        except (FileNotFoundError, PermissionError) as error:
            self.broken = f"{command[0]!r} cannot be run in {self._folder}: {error.strerror}"
            raise
        self._unanswered.add(process)
        return process

    def _log(self, output: bytes) -> None:
        if self._log_bytes_left > 0:
            self._log_bytes_left -= os.write(sys.stderr.fileno(), output)

    def ask(self, process: _Process, function: str, *arguments: Any) -> Any:
        """Perform one operation, and return its value. Raises Refused for ``fail``, and other errors for ``info``."""
        try:
            answer = process.exchange(function, arguments, self.timeout_s)
            self._any_has_answered = True
        except _ProtocolError as error:
            self._record_error(error, process)
            if isinstance(error, _MisnamedValue):
                raise UnreadableAnswer(f"the client program {error}") from None
            advice = "; does it flush each answer?" if error.kind == HUNG and not self._any_has_answered else ""
            raise ClientError(f"the client program {error}{advice}") from None
        finally:
            with self._changed:
                if process in self._unanswered:
                    self._unanswered.remove(process)
                    self._changed.notify_all()
        process.failures = process.failures + 1 if answer.type == "fail" else 0
        process.has_state |= answer.type == "ok" and not self.workload.stateless_clients
        text = str(answer.error or "the client gave no error")
        limit = CONNECTION_FAILURES_MAX if NOT_CONNECTED.search(text) else REFUSALS_MAX
        process.reusable = answer.type != "info" and process.failures < limit
        if answer.type == "info":
            raise ClientError(text)
        if answer.type == "fail":
            raise NotConnected(text) if NOT_CONNECTED.search(text) else Refused(text)
        return answer.value

    def _record_error(self, error: _ProtocolError, process: _Process) -> None:
        self._error_counts[error.kind] += 1
        example = self._error_examples.get(error.kind)
        if example is None or NO_OUTPUT in example:  # prefer an example that quotes some output
            self._error_examples[error.kind] = f"{process.command[0]} {error}"
        self._first_error_s = self._first_error_s or time.monotonic()
        is_frequent = self._error_counts[error.kind] >= FATAL_COUNT
        persistent = is_frequent and time.monotonic() > self._first_error_s + FATAL_AFTER_S
        node_may_be_down = error.kind == HUNG or NOT_CONNECTED.search(error.output)
        if persistent and not self._any_has_answered and not node_may_be_down:
            self.broken = f"it has not answered once; {process.command[0]} {error}"

    def release(self, process: _Process) -> None:
        keep = process.reusable and not process.has_state
        with self._changed:
            self._unanswered.discard(process)
            if keep:
                self._idle[process.node].append(process)
            self._changed.notify_all()
        if not keep:
            process.end()

    def remarks(self) -> Iterator[str]:
        """Describe repeated protocol errors.

        Faults cause timeouts too, so timeouts count only if the program had output.
        """
        for kind, example in self._error_examples.copy().items():
            if self._error_counts[kind] >= REPEATED and (kind != HUNG or NO_OUTPUT not in example):
                yield f"the client program was restarted {self._error_counts[kind]} times; for example, {example}"


class _Client:
    """The result of ``connect``. Any method is sent to the process, so that hooks can use operations of their own."""

    def __init__(self, processes: ClientPrograms, process: _Process) -> None:
        self._processes = processes
        self._process = process
        self._closed = False

    def __dir__(self) -> tuple[str, ...]:
        return self._processes.workload.needs

    def __getattr__(self, name: str) -> Callable[..., Any]:
        if name.startswith("_"):
            raise AttributeError(name)
        function = next((attribute for attribute in dir(self) if attribute.replace("-", "_") == name), name)
        return partial(self._processes.ask, self._process, function)

    def close(self) -> None:
        if not self._closed:
            self._closed = True
            self._processes.release(self._process)


class _ProtocolError(Exception):
    def __init__(self, kind: str, detail: str, output: bytes) -> None:
        self.kind = kind
        self.output = output.decode(errors="replace").strip()
        super().__init__(f"{kind}{detail}" + (f": {self.output!r}" if self.output else NO_OUTPUT))


class _MisnamedValue(_ProtocolError):
    """An answer has its result in another field than ``value``."""


class _Process:
    def __init__(
        self, node: str, command: tuple[str, ...], folder: str, env: dict[str, str], log: Callable[[bytes], None]
    ) -> None:
        self.node = node
        self.command = command
        self._log = log
        self.reusable = True
        self.has_state = False
        self.failures = 0
        pipe = subprocess.PIPE
        self._popen = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=pipe, cwd=folder, env=env, bufsize=0, process_group=0
        )
        self._pipes = [one for one in (self._popen.stdin, self._popen.stdout, self._popen.stderr) if one is not None]
        self._stdin, self._stdout, self._stderr = (one.fileno() for one in self._pipes)
        os.set_blocking(self._stdin, False)
        self._poll = select.poll()
        self._open = {self._stdout, self._stderr}
        for fd in self._open:
            self._poll.register(fd, select.POLLIN)
        self._unsent = self._stderr_excerpt = b""
        self._output = bytearray()
        self._has_answered = False

    def exchange(self, function: str, arguments: tuple[Any, ...], timeout_s: float) -> Answer:
        """Send one request and return its answer. On a protocol error, kills the process and raises _ProtocolError."""
        if self._popen.returncode is not None:
            raise ClientError("the client program has been stopped")
        self.reusable = False
        try:
            self._transfer(timeout_s=0)
            if self._output.strip():  # a surplus line must never count as the answer to this request
                raise self._bad_output(" before a request")
            self._send(msgspec.json.encode({"f": function, "args": arguments}) + b"\n")
            self._await_line(function, timeout_s)
            return self._answer(function)
        except _ProtocolError:
            self.end(grace_s=0)
            raise

    def _await_line(self, function: str, timeout_s: float) -> None:
        until_s = time.monotonic() + timeout_s
        extensions = 0 if self._has_answered else START_TIMEOUTS - 1
        while b"\n" not in self._output:
            if len(self._output) > LINE_BYTES_MAX:
                raise self._bad_output(f" (a line of more than {LINE_BYTES_MAX >> 20} MB)")
            if self._stdout not in self._open:
                code = self.end()
                raise _ProtocolError(EXITED, f" with code {code} at {function}", self._quote())
            if time.monotonic() < until_s:
                self._transfer(until_s - time.monotonic())
            elif extensions and self._has_unread_input():  # it is still starting
                until_s += timeout_s
                extensions -= 1
            else:
                raise _ProtocolError(HUNG, f" at {function}", self._quote())

    def _has_unread_input(self) -> bool:
        unread = fcntl.ioctl(self._stdin, termios.FIONREAD, bytes(4))
        return int.from_bytes(unread, sys.byteorder) > 0

    def _answer(self, function: str) -> Answer:
        try:
            answer = msgspec.json.decode(self._output, type=Answer)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise self._bad_output(f" to {function} ({error!s:.100})") from None
        applied = answer.value[0] if isinstance(answer.value, list) and answer.value else answer.value
        if function == "cas" and answer.type == "ok" and not isinstance(applied, bool):
            raise self._bad_output(" to cas (its value must be true, false or [false, found])")
        if answer.type == "ok" and answer.value is None and function not in WITHOUT_VALUE:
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
            raise _MisnamedValue(BAD_OUTPUT, detail, bytes(self._output[:QUOTED_BYTES]))

    def _bad_output(self, detail: str) -> _ProtocolError:
        return _ProtocolError(BAD_OUTPUT, detail, bytes(self._output[:QUOTED_BYTES]))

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
                self._open.remove(fd)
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
            while self._open and time.monotonic() < until_s and len(self._output) < LINE_BYTES_MAX:
                self._transfer(until_s - time.monotonic())
            with suppress(ProcessLookupError):
                os.killpg(self._popen.pid, signal.SIGKILL)
            self._popen.kill()
            for pipe in self._pipes:
                pipe.close()
        return self._popen.wait()
