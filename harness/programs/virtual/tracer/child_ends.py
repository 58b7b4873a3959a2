"""Collects the exits of forked processes and threads that may be crashes. Nothing here changes the run."""

import signal
from collections import Counter, defaultdict, deque
from functools import partial

from harness.programs.virtual.kernel.tracee import Process, Thread
from harness.programs.virtual.messages import ChildEnded, ThreadEnded

MAX_PER_CODE = 200
"""For each node. Only a program with a process or thread for each request has more, and those exits are routine."""
MAX_PRINTS = 32
_KILLED = (-signal.SIGKILL, -signal.SIGTERM)
"""A fault or the program itself has ended it."""


class ChildEnds:
    def __init__(self, may_be_agents: bool) -> None:
        """Unless the processes may be agents, only those count that print something and then fail."""
        self._may_be_agents = may_be_agents
        self._ended: list[ChildEnded | ThreadEnded] = []
        self._counts: Counter[tuple[int, int | None]] = Counter()
        """By node and exit code, which a thread lacks."""
        self._printed_ns: defaultdict[Thread, deque[int]] = defaultdict(partial(deque, maxlen=MAX_PRINTS))

    def printed(self, thread: Thread) -> None:
        thread.process.has_printed = True
        if self._may_be_agents and thread.machine.is_node and thread.tid != thread.process.pid:
            self._printed_ns[thread].append(thread.machine.scheduler.now)

    def add_thread(self, thread: Thread) -> None:
        machine = thread.machine
        printed_ns = self._printed_ns.pop(thread, None)
        if printed_ns and self._has_room(machine.number, None):
            ended = ThreadEnded(machine.number, thread.process.program, machine.scheduler.now, tuple(printed_ns))
            self._ended.append(ended)

    def _has_room(self, node: int, code: int | None) -> bool:
        self._counts[node, code] += 1
        return self._counts[node, code] <= MAX_PER_CODE

    def add(self, process: Process, code: int) -> None:
        may_be_agent = self._may_be_agents and (process.has_printed or process.has_received)
        if code in _KILLED or not (may_be_agent or (code and process.has_printed)):
            return
        machine = process.machine
        if self._has_room(machine.number, code):
            life_ns = (process.began_ns, machine.scheduler.now)
            ended = ChildEnded(machine.number, process.program, process.pid, code, *life_ns, process.has_received)
            self._ended.append(ended)

    @property
    def has_news(self) -> bool:
        return bool(self._ended)

    def take(self) -> tuple[ChildEnded | ThreadEnded, ...]:
        ended, self._ended = self._ended, []
        return tuple(ended)
