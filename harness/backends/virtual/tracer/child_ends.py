"""Collects the exits of forked processes that may be crashes. Nothing here changes the run."""

import signal
from collections import Counter

from harness.backends.virtual.kernel.tracee import Process
from harness.backends.virtual.messages import ChildEnded

MAX_PER_CODE = 200
"""For each node. Only a program that forks for each request has more, and those exits are routine."""
_KILLED = (-signal.SIGKILL, -signal.SIGTERM)
"""A fault or the program itself has ended it."""


class ChildEnds:
    def __init__(self, may_be_agents: bool) -> None:
        """Unless the processes may be agents, only those count that print something and then fail."""
        self._may_be_agents = may_be_agents
        self._ended: list[ChildEnded] = []
        self._counts: Counter[tuple[int, int]] = Counter()

    def add(self, process: Process, code: int) -> None:
        may_be_agent = self._may_be_agents and (process.has_printed or process.has_received)
        if code in _KILLED or not (may_be_agent or (code and process.has_printed)):
            return
        machine = process.machine
        self._counts[machine.number, code] += 1
        if self._counts[machine.number, code] <= MAX_PER_CODE:
            life_ns = (process.began_ns, machine.scheduler.now)
            ended = ChildEnded(machine.number, process.program, process.pid, code, *life_ns, process.has_received)
            self._ended.append(ended)

    def take(self) -> tuple[ChildEnded, ...]:
        ended, self._ended = self._ended, []
        return tuple(ended)
