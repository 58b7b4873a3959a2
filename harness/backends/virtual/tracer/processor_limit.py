"""Ends a run that costs too much processor time. Virtual time alone sets no bound, since computing takes none of it.

The default limits grow with virtual time, so that a long run needs no setting. The one for busy loops counts system
calls, so it ends each replay at the same moment. ``virtual.processor_s`` replaces both.
"""

import os
import resource
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from harness.backends.virtual.kernel.machine import Machine
from harness.backends.virtual.kernel.tracee import Process, Thread
from harness.backends.virtual.kernel.x86_64 import NAMES
from harness.backends.virtual.messages import BOOT_NS, LimitExceeded, Setup
from harness.backends.virtual.tracer.supervisor import processor_s
from harness.backends.virtual.tracer.thread_runner import CALLS_BEFORE_YIELD

PER_NODE_S = 100
PER_VIRTUAL_SECOND_S = 10
BUSY_CALLS = 1_000_000
BUSY_CALLS_PER_VIRTUAL_SECOND = 20_000
INSPECTED_FACTOR = 10
"""A run that is observed or traced may cost this many times as much."""
_ADVICE = "If the system needs more, set `processor_s` in its class, or `virtual.processor_s` in a stored plan."
_TICKS = slice(11, 15)
"""In /proc/PID/stat, after the program's name: the user and system time of the process and of its ended children."""


class ProcessorLimit:
    def __init__(self, setup: Setup, machines: Sequence[Machine]) -> None:
        self._setup = setup
        self._machines = machines
        self._scheduler = machines[0].scheduler
        self._busy_calls: Counter[tuple[str, int]] = Counter()
        """The number of calls for each machine and system call."""

    def check(self) -> None:
        """Raises LimitExceeded."""
        living_s = {machine: sum(map(_used_s, machine.processes)) for machine in self._machines}
        used_s = processor_s(resource.RUSAGE_SELF) + processor_s(resource.RUSAGE_CHILDREN) + sum(living_s.values())
        if used_s <= self._limit_s():
            return
        busiest = max(self._machines, key=lambda machine: living_s[machine] + machine.usage.processor_s)
        raise LimitExceeded(
            f"the run has used up its {self._limit_s():,.0f} s of processor time in {self._virtual_s():.1f} s of "
            f"virtual time; {self._name(busiest)} used the most. {_ADVICE}"
        )

    def count_busy_calls(self, thread: Thread) -> None:
        """The thread has made ``CALLS_BEFORE_YIELD`` calls without waiting. Raises LimitExceeded."""
        self._busy_calls[self._name(thread.machine), thread.syscall] += CALLS_BEFORE_YIELD
        calls = self._busy_calls.total()
        if self._setup.virtual.processor_s or calls <= BUSY_CALLS + BUSY_CALLS_PER_VIRTUAL_SECOND * self._virtual_s():
            return
        [((name, call), _)] = self._busy_calls.most_common(1)
        raise LimitExceeded(
            f"the run has used up its processor time: {name} calls `{NAMES.get(call, call)}` in a tight loop "
            f"({calls:,} calls without a wait in {self._virtual_s():.1f} s of virtual time). See its log, and make "
            f"that loop sleep or wait. {_ADVICE}"
        )

    def _name(self, machine: Machine) -> str:
        if machine.is_node:
            return machine.name
        return "a node" if self._setup.nested_nodes else "the client"

    def _virtual_s(self) -> float:
        return (self._scheduler.now - BOOT_NS) / 1e9

    def _limit_s(self) -> float:
        setup = self._setup
        nodes = max(1, len(setup.nodes), setup.nested_nodes)
        limit_s = setup.virtual.processor_s or PER_NODE_S * nodes + PER_VIRTUAL_SECOND_S * self._virtual_s()
        is_inspected = setup.watch is not None or setup.trace
        return limit_s * INSPECTED_FACTOR if is_inspected else limit_s


def _used_s(process: Process) -> float:
    with suppress(OSError):
        _, _, after_name = Path(f"/proc/{process.pid}/stat").read_bytes().rpartition(b")")
        return sum(map(int, after_name.split()[_TICKS])) / os.sysconf("SC_CLK_TCK")
    return 0.0
