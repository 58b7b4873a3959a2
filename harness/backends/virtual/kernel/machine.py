"""The state of one simulated machine: a node, or the host of the clients."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING
from zlib import crc32

from harness.backends.virtual.kernel import call_log
from harness.backends.virtual.kernel.clock import NodeClock
from harness.backends.virtual.kernel.identity import Owner
from harness.backends.virtual.kernel.injected_code import NO_SHORTCUTS
from harness.backends.virtual.kernel.tracee import Process, Thread
from nemesis.dates import date_ns
from nemesis.faults.messages import CLIENTS
from nemesis.plan_data import Virtual

if TYPE_CHECKING:
    from harness.backends.virtual.disk.node_disk import Disk
    from harness.backends.virtual.kernel.descriptors import Description
    from harness.backends.virtual.kernel.interfaces import InterleavingInterface, ObserverInterface, SupervisorInterface
    from harness.backends.virtual.kernel.scheduler import Scheduler
    from harness.backends.virtual.network.links import Network
    from harness.systems.containers.images.root import Root

TIME_SLICE_NS = 3_000_000
"""The time slice of each simulated busy loop that competes for the node's core during the fault ``hog``."""


class Machine:
    """``number``: the node's number, or ``CLIENTS``."""

    def __init__(
        self, number: int, name: str, address: str, supervisor: SupervisorInterface, network: Network, virtual: Virtual
    ) -> None:
        self.number = number
        self.is_node: bool = number != CLIENTS
        self.name: str = name
        self.address = address
        self.supervisor = supervisor
        self.scheduler: Scheduler = supervisor.scheduler
        self.network = network
        self.virtual: Virtual = virtual
        self.clock = NodeClock(date_ns(virtual.start_date))
        self.clock_watchers: dict[object, Callable[[], None]] = {}
        """Armed timer -> the callback to run when the clock jumps or changes its rate."""
        self.entropy: Random = self.scheduler.stream(f"{name}/entropy")
        self.draw = self.scheduler.stream(f"{name}/timing").random
        self.disk: Disk | None = None
        self.observer: ObserverInterface | None = None
        """Set only in a replay for `torture explain`."""
        self.interleaving: InterleavingInterface | None = None
        """Set during the fault ``interleave``."""
        self.image: Root | None = None
        """Set if its programs run in a container image, so that their paths are not the host's."""
        self.hostnames: tuple[str, ...] = ()
        self.processes: list[Process] = []
        self.powered = True
        self.boots: int = 0
        self.interfaces = -1
        """A real socket in the machine's network namespace, used for ioctl queries about its network interfaces."""
        self.calls_per_turn = 10**9
        """The average number of system calls after which a runnable thread is preempted."""

        self.known_files: dict[int, Description] = {}
        """Sockets and pipes that the tracer has made, by the number of their inode."""
        self.flags_changed = 0
        """Counts the calls that may have changed O_NONBLOCK or O_APPEND of a descriptor."""
        self.shared_futexes: dict[int, list[Thread]] = {}
        self.modified_ns: dict[tuple[int, int], int] = {}
        """Device and inode of a file outside the disk -> when it was written, by the node's wall clock."""
        self.file_owners: dict[tuple[int, int], Owner] = {}
        """Device and inode of a file -> its simulated owner; see ``user_calls.py``."""
        self.stable_numbers: dict[tuple[int, int], int] = {}
        """Device and inode of a socket or pipe -> the number that the programs see instead."""
        self.devices: dict[int, int] = {}
        """Real device number -> the number that the programs see instead."""
        self.refused: dict[str, int] = {}
        """Name of a refused call -> ``non_print_calls`` when the node last tried it."""
        self.prints = 0
        self.calls = 0
        self.processor_s = 0.0
        """The real processor time of its processes that have ended."""

        self.may_hold_threads = False
        """Whether any fault may keep a runnable thread from running."""
        self._pauses = 0
        """The number of active pauses, which may overlap."""
        self.hogs = 0
        """The number of simulated busy loops that compete for its core."""
        self._parked: list[Thread] = []
        """Runnable threads that a fault keeps out of the scheduler's list."""
        self._slice_ends_ns = 0
        """When the hogs next get the core."""

    @property
    def non_print_calls(self) -> int:
        """How many calls the node has made, other than to print."""
        return self.calls - self.prints

    def monotonic(self) -> int:
        clock = self.clock
        now_ns = self.scheduler.now
        return now_ns + clock.ahead_ns if clock.rate == 1.0 else clock.monotonic(now_ns)

    def wall(self) -> int:
        return self.monotonic() + self.clock.wall_offset_ns

    def threads(self) -> list[Thread]:
        return [thread for process in self.processes for thread in process.threads]

    def stable_number(self, device: int, inode: int) -> int:
        """The number that the node's programs see in place of an inode number that differs between runs."""
        return self.stable_numbers.setdefault((device, inode), len(self.stable_numbers) + 1)

    def change_flags(self, *, may_block: bool) -> None:
        """Note that the flags of an open file are about to change. Any of the node's processes may share that file."""
        self.flags_changed += 1
        if may_block:  # a read that bypasses the tracer (``shortcuts.py``) must never block
            for process in self.processes:
                for fd in list(process.shortcuts):
                    process.set_shortcuts(fd, NO_SHORTCUTS)

    def log_data(self, thread: Thread, data: bytes) -> None:
        """Add a checksum of the program's output to the call log, so that the run's digest depends on it."""
        self.supervisor.log.rows.append((self.scheduler.now, self.number, thread.tid, call_log.DATA, crc32(data)))

    def clock_changed(self) -> None:
        """Reschedule all timeouts and timers, because their deadlines now fall on other virtual times."""
        self.supervisor.runner.forget_clock()
        for thread in self.threads():
            if thread.waits:
                self.scheduler.block(thread, thread.deadline, thread.deadline_is_wall)
        for watcher in list(self.clock_watchers.values()):
            watcher()

    def park_if_held(self, thread: Thread, new_turn: bool = True) -> bool:
        """Whether the thread must not run now. If so, it is parked until ``holds_changed``."""
        if self.hogs and new_turn and self.scheduler.now >= self._slice_ends_ns:
            self._yield_to_hogs()
        if self._pauses or thread.held or thread.process.stopped:
            self._parked.append(thread)
            return True
        return False

    def _yield_to_hogs(self) -> None:
        """Pause for up to one time slice per hog. The node then gets one slice."""
        wait_ns = int(self.draw() * self.hogs * TIME_SLICE_NS)
        self._slice_ends_ns = self.scheduler.now + wait_ns + TIME_SLICE_NS
        self.pause_for(wait_ns)

    def pause(self) -> None:
        """Run no thread until a matching ``resume``."""
        self._pauses += 1
        self.holds_changed()

    def resume(self) -> None:
        self._pauses -= 1
        self.holds_changed()

    def pause_for(self, duration_ns: int) -> None:
        self.pause()
        self.scheduler.at(self.scheduler.now + duration_ns, self.resume)

    def holds_changed(self) -> None:
        """Call this after changing ``hogs``, ``Thread.held`` or ``Process.stopped``.

        The parked threads become runnable. Those that are still held are parked again at their next turn.
        """
        held = any(thread.held or thread.process.stopped for thread in self.threads())
        self.may_hold_threads = bool(self._pauses or self.hogs or held)
        if not self._pauses:
            self.scheduler.runnable += self._parked
            self._parked.clear()
