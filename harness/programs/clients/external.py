"""Clients in any language: processes that answer one JSON object per line. ``docs/reference/clients.md`` defines the protocol.

A process talks to one node and has one operation in flight. It is replaced after an ``info``, an exit, a timeout or
output that is not an answer. After a ``fail`` it is kept for the next client of its node, unless it may hold state such
as a lock: starting a runtime for each refused request would slow the load down. This module has the pool of
processes, and ``external_process.py`` talks to one.
"""

import os
import re
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from harness.programs.clients.external_process import (
    HUNG,
    NO_OUTPUT,
    Answer,
    ClientError,
    ClientProcess,
    MisnamedValue,
    ProtocolError,
)
from harness.programs.clients.follower_errors import declines
from harness.systems.launching.node_command import client_command
from harness.systems.loading.find import SystemMistake
from harness.systems.system import Cluster, Node, Refused, System
from harness.workloads.answers import UnreadableAnswer
from harness.workloads.version_replies import WATCH
from harness.workloads.watch import STREAM_KEY
from harness.workloads.workload import Workload, is_specified_class

LOGGED_BYTES = 8 << 20
NEW_PER_NODE = 6
"""The limit on a node's processes that have not answered yet.

Without it, a node that hangs would cause a storm of starts.
"""
REFUSALS_MAX = 32
CONNECTION_FAILURES_MAX = 4
"""A process is not reused after this many failures in a row, in case the process itself is broken."""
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
"""Function -> arguments. These show whether a node is ready, and change nothing. "ready" is an unused key."""


class NotConnected(Refused, ConnectionError):
    """A ``fail`` that does not come from the node, and so does not show that the node is up."""


class RefusedOrUnreached(Refused):
    """A ``fail`` that does not say whether it comes from the node. ``doubtful_refusals.py`` looks for evidence."""


def _refusal(answer: Answer, text: str) -> Refused:
    """Without ``reached``, the text can make the harness wait for the node, but is no proof that the node is up."""
    if answer.reached is not None:
        return Refused(text) if answer.reached else NotConnected(text)
    if NOT_CONNECTED.search(text) and not declines(Exception(text)):
        return NotConnected(text)
    return RefusedOrUnreached(text)


class ClientPrograms:
    """All client processes of one harness process. ``folder``: their working directory."""

    def __init__(
        self, system: System, workload: type[Workload], timeout_s: float, folder: str, environment: dict[str, str]
    ) -> None:
        self.workload = workload
        self._is_specified = is_specified_class(workload)
        self.timeout_s = timeout_s
        self._system = system
        self._folder = folder
        self._environment = environment
        self._changed = threading.Condition()
        self._idle: dict[str, list[ClientProcess]] = {}
        self._unanswered: set[ClientProcess] = set()
        """The processes that have yet to finish their first request."""
        self._error_counts: Counter[str] = Counter()
        self._error_examples: dict[str, str] = {}
        self._first_error_s = 0.0
        self._any_has_answered = False
        self._log_bytes_left = LOGGED_BYTES
        self.broken = ""
        """The reason why the client program cannot work at all, or "" if none is known."""

    def connect(self, node: Node, cluster: Cluster) -> object:
        """Replaces ``System.connect``: take an idle process of the node, or start one."""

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
            if function is not None and not self._is_specified:
                getattr(client, function)(*PROBES[function])
        finally:
            client.close()
        return True

    def _start(self, node: Node, cluster: Cluster) -> ClientProcess:
        try:
            command = client_command(self._system, node, cluster)
            process = ClientProcess(node.name, command, self._folder, self._environment, self._log)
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

    def ask(self, process: ClientProcess, function: str, /, *arguments: Any, **named: Any) -> Any:
        """Perform one operation, and return its value. Raises Refused for ``fail``, and other errors for ``info``.

        For ``raised``, it raises a class of the given name, which is how a specification recognizes its errors.
        """
        arguments += tuple(named.values())
        try:
            answer = process.exchange(function, arguments, self.timeout_s, is_specified=self._is_specified)
            self._any_has_answered = True
        except ProtocolError as error:
            self._record_error(error, process)
            if isinstance(error, MisnamedValue):
                raise UnreadableAnswer(f"the client program {error}") from None
            advice = "; does it flush each answer?" if error.kind == HUNG and not self._any_has_answered else ""
            raise ClientError(f"the client program {error}{advice}") from None
        finally:
            with self._changed:
                if process in self._unanswered:
                    self._unanswered.remove(process)
                    self._changed.notify_all()
        process.failures = process.failures + 1 if answer.type == "fail" else 0
        is_standing_watch = function == WATCH and STREAM_KEY in arguments  # it must end when its client closes
        if answer.type == "ok" and (is_standing_watch or not self.workload.stateless_clients):
            process.has_state = True
        text = str(answer.error or "the client gave no error")
        refusal = _refusal(answer, text) if answer.type == "fail" else None
        limit = CONNECTION_FAILURES_MAX if isinstance(refusal, NotConnected) else REFUSALS_MAX
        process.reusable = answer.type != "info" and process.failures < limit
        if answer.type == "info":
            raise ClientError(text)
        if answer.type == "raised":
            raise type(text, (Exception,), {})()
        if refusal:
            raise refusal
        return answer.value

    def _record_error(self, error: ProtocolError, process: ClientProcess) -> None:
        """Keep the error for ``remarks``, and set ``broken`` if the program itself must be at fault."""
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

    def release(self, process: ClientProcess) -> None:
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

    def __init__(self, processes: ClientPrograms, process: ClientProcess) -> None:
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
