"""Ends a run that costs too much processor time. Virtual time alone sets no bound, since computing takes none of it.

The default limits grow with virtual time, so that a long run needs no setting. The one for busy loops counts system
calls, so it ends each replay at the same moment. With ``virtual.limits_bursts``, a run cannot save up its allowance.
The limit on a node's output ends each replay at the same moment too. ``virtual.processor_s`` replaces all of them.
"""

import resource
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence

from harness.backends.output_limit import IN_VIRTUAL_TIME, OutputLimit
from harness.host.processor_time import spent_s
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.kernel.x86_64 import NAMES
from harness.programs.virtual.messages import BOOT_NS, LimitExceeded, Setup
from harness.programs.virtual.tracer.supervisor import processor_s
from harness.programs.virtual.tracer.thread_runner import CALLS_BEFORE_YIELD

PER_NODE_S = 100
PER_VIRTUAL_SECOND_S = 10
BURST_S = 20
BURST_FACTOR = 4
"""A burst may cost ``BURST_S`` plus this many starts. Work that is less than this much slower than usual is no burst."""
BUSY_CALLS = 1_000_000
BUSY_CALLS_OF_CALM_RUN = 100_000
"""With ``virtual.busy_waits``, the limit for a load without faults. No recovery will end such a loop."""
BUSY_CALLS_PER_VIRTUAL_SECOND = 20_000
INSPECTED_FACTOR = 10
"""A run that is observed or traced may cost this many times as much."""
_ADVICE = "If the system needs more, set `processor_s` in its class, or `virtual.processor_s` in a stored plan."


class BurstLimit:
    """A leaky bucket, which processor time fills and virtual time drains. It begins with the load."""

    def __init__(self, used_s: float, virtual_s: float) -> None:
        self._capacity_s = BURST_S + BURST_FACTOR * used_s
        self._last_empty = (used_s, virtual_s)
        self._drain = 0.0
        """Processor seconds for each virtual one; 0 until the first second of load has shown the usual cost."""

    def excess(self, used_s: float, virtual_s: float) -> str:
        """Describes the current burst if it is too long, and is empty otherwise."""
        earlier_used_s, earlier_virtual_s = self._last_empty
        cost_s = used_s - earlier_used_s
        length_s = virtual_s - earlier_virtual_s
        if not self._drain:
            if length_s < 1:
                return ""
            self._drain = max(PER_VIRTUAL_SECOND_S, BURST_FACTOR * cost_s / length_s)
        level_s = cost_s - self._drain * length_s
        if level_s <= 0:
            self._last_empty = (used_s, virtual_s)
        if level_s <= self._capacity_s:
            return ""
        return f"the run has needed {cost_s:,.0f} s of processor time for its last {length_s:.1f} s of virtual time"


class ProcessorLimit:
    def __init__(self, setup: Setup, machines: Sequence[Machine], place_of: Callable[[Thread], str]) -> None:
        self._setup = setup
        self._place_of = place_of
        self._machines = machines
        self._scheduler = machines[0].scheduler
        self._busy_calls: Counter[tuple[str, int]] = Counter()
        """The number of calls for each machine and system call."""
        self._busy_allowance = BUSY_CALLS
        self._bursts: BurstLimit | None = None
        self._outputs: defaultdict[int, OutputLimit] = defaultdict(lambda: OutputLimit(IN_VIRTUAL_TIME))

    def on_load_begins(self) -> None:
        virtual = self._setup.virtual
        if virtual.busy_waits and not self._setup.has_faults:
            self._busy_allowance = min(BUSY_CALLS, self._busy_calls.total() + BUSY_CALLS_OF_CALM_RUN)
        if virtual.limits_bursts and not virtual.processor_s and not self._is_inspected():
            self._bursts = BurstLimit(self._total_s(), self._virtual_s())

    def check(self) -> None:
        """Raises LimitExceeded."""
        used_s = self._total_s()
        excess = self._bursts.excess(used_s, self._virtual_s()) if self._bursts else ""
        if used_s > self._limit_s():
            excess = (
                f"the run has used up its {self._limit_s():,.0f} s of processor time "
                f"in {self._virtual_s():.1f} s of virtual time"
            )
        if excess:
            busiest = max(self._machines, key=lambda machine: _living_s(machine) + machine.usage.processor_s)
            raise LimitExceeded(f"{excess}; {self._name(busiest)} used the most. {_ADVICE}")

    def count_busy_calls(self, thread: Thread) -> None:
        """The thread has made ``CALLS_BEFORE_YIELD`` calls without waiting. Raises LimitExceeded."""
        self._busy_calls[self._name(thread.machine), thread.syscall] += CALLS_BEFORE_YIELD
        calls = self._busy_calls.total()
        if self._setup.virtual.processor_s or calls <= self._allowed_busy_calls():
            return
        [((name, call), _)] = self._busy_calls.most_common(1)
        place = f", in {self._place_of(thread)}" if thread.machine.is_node and thread.machine.name == name else ""
        raise LimitExceeded(
            f"the run has used up its processor time: {name} calls `{NAMES.get(call, call)}` in a tight loop "
            f"({calls:,} calls without a wait in {self._virtual_s():.1f} s of virtual time){place}. See its log, and "
            f"make that loop sleep or wait. {_ADVICE}"
        )

    def count_output(self, machine: Machine, data: bytes, log_name: str) -> None:
        """Raises LimitExceeded."""
        if not data or self._setup.virtual.processor_s:
            return
        if self._outputs[machine.number].is_exceeded_by(data, self._virtual_s()):
            raise LimitExceeded(
                f"{self._name(machine)} prints too much: the limit is {IN_VIRTUAL_TIME.writes:,} writes, "
                f"{IN_VIRTUAL_TIME.lines:,} lines or {IN_VIRTUAL_TIME.megabytes} MB in a virtual second. "
                f"See the end of logs/{log_name}, and make that loop wait or print less. {_ADVICE}"
            )

    def _allowed_busy_calls(self) -> float:
        return self._busy_allowance + BUSY_CALLS_PER_VIRTUAL_SECOND * self._virtual_s()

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
        return limit_s * INSPECTED_FACTOR if self._is_inspected() else limit_s

    def _is_inspected(self) -> bool:
        return self._setup.watch is not None or bool(self._setup.trace)

    def _total_s(self) -> float:
        ended_s = processor_s(resource.RUSAGE_CHILDREN)
        return processor_s(resource.RUSAGE_SELF) + ended_s + sum(map(_living_s, self._machines))


def _living_s(machine: Machine) -> float:
    return sum(spent_s(process.pid) for process in machine.processes)
