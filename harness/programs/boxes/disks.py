"""The disks of all nodes, as the harness controls them.

Without FUSE there are none, and nodes use plain directories.
"""

import socket
import time
from collections.abc import Container, Iterable, Iterator
from contextlib import contextmanager, suppress

from harness.backends.contract import WatchedEvent
from harness.programs.boxes.disk.control import CLOSE_S, MOMENTS, DiskControl, DiskGone
from harness.programs.boxes.disk.size_limit import too_small
from nemesis.backend_interface import Evidence
from nemesis.faults import Parameter, errors_at_exit, fault_counts, injected_errors
from nemesis.faults.disks import Conditions, DiskCondition, DiskSteps
from nemesis.triggers.sites import FILE, Sighting


class Disks:
    """All methods take node numbers."""

    def __init__(self) -> None:
        self.controls: dict[int, DiskControl] = {}
        self._conditions: dict[int, Conditions] = {}
        self._earlier_errors: dict[int, dict[str, int]] = {}
        """The injected errors before the start of the node (""), and of each named process that has restarted since."""
        self._watched: frozenset[str] = frozenset()

    def connect(self, node: int) -> socket.socket:
        """Add a disk, and return the socket for its server."""
        near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.controls[node] = DiskControl(near)
        self._conditions[node] = Conditions()
        self._earlier_errors[node] = {"": 0}
        return far

    def close(self) -> list[int]:
        """Fail all pending requests, so that killed programs can exit.

        Returns the nodes whose disk did not close in time.
        """
        controls = self.controls
        self.controls = {}
        until = time.monotonic() + CLOSE_S
        late = []
        for node, disk in controls.items():
            # The disks share one deadline, but each gets a moment even if a stuck one has used up the time.
            if not disk.close(within_s=max(CLOSE_S / 10, until - time.monotonic())):
                late.append(node)
        return late

    def ask_all(self, operation: str, *arguments: int) -> None:
        for disk in self.controls.values():
            disk.ask(operation, *arguments)

    def must_have_had_space(self, node: int, name: str) -> None:
        """Raises LimitReached if the disk was too small, which is the likely cause of the node's failure."""
        with suppress(DiskGone):  # the supervisor reports why
            if node in self.controls and (size_bytes := self.controls[node].ask("exhausted_size")):
                raise too_small(name, size_bytes)

    def program_starts(self, node: int) -> None:
        if node in self.controls:
            self.controls[node].ask("program_starts")
            self._earlier_errors[node] = {}
            self.process_starts(node, "")

    def process_starts(self, node: int, process: str) -> None:
        if node in self.controls:
            self._earlier_errors[node][process] = injected_errors(self.controls[node].counts())

    def errors_of(self, node: int, process: str) -> Evidence:
        """For an exit: the injected errors since the process started. Empty if the node has no disk any more."""
        if node not in self.controls:
            return {}
        try:
            counts = self.controls[node].counts()
        except DiskGone:  # the supervisor reports why
            return {}
        earlier = self._earlier_errors[node]
        return errors_at_exit(counts, earlier.get(process, earlier[""]))

    # -- triggers -----------------------------------------------------------------------------------------------------

    def watch(self, kinds: frozenset[str]) -> None:
        self._watched = kinds
        for disk in self.controls.values():
            disk.watch(kinds)

    def has_events(self) -> bool:
        return any(disk.has_events() for disk in self.controls.values())

    def read_events(self, readable: Container[object]) -> Iterator[WatchedEvent]:
        """``readable`` is the result of a ``select`` on the controls."""
        for node, disk in self.controls.items():
            if disk in readable or disk.has_events():
                for event in disk.read_events():
                    yield WatchedEvent(node, event.kind, slot=0, number=event.number)

    def release(self, event: WatchedEvent) -> None:
        """Complete the file operation that is held at this event, if there is one."""
        if (event.kind in MOMENTS or event.kind.startswith(FILE)) and event.agent in self.controls:
            self.controls[event.agent].release_hold(event.kind, event.number)

    @contextmanager
    def released(self, nodes: Iterable[int]) -> Iterator[None]:
        """Keep triggers from blocking these disks.

        Even a killed process exits only after its disk has answered.
        """
        disks = [self.controls[node] for node in nodes if node in self.controls]
        for disk in disks:
            disk.watch(())
            disk.release_all()
        yield
        for disk in disks:
            disk.watch(self._watched)

    def sites_seen(self) -> list[Sighting]:
        return [Sighting(node, *seen) for node, disk in self.controls.items() for seen in disk.sites_seen()]

    # -- faults -------------------------------------------------------------------------------------------------------

    def inject(
        self, node: int, fault: int, kind: str, steps: DiskSteps, params: dict[str, Parameter], seed: str
    ) -> Evidence:
        """Begin a lasting condition such as a full disk, on top of those of other faults; or damage the disk once."""
        disk = self.controls[node]
        conditions = self._conditions[node]
        if isinstance(steps, DiskCondition):
            so_far = disk.counts()[steps.counter]
            conditions.add(fault, steps, params)
            disk.ask(steps.operation, conditions.total(steps.operation))
            return {"armed": kind, "so_far": so_far}
        if steps.operation == "wipe":
            return disk.wipe()
        return disk.corrupt(seed, newest=params.get("record") == "newest", damage=str(params.get("damage", "bit")))

    def heal(self, node: int, fault: int) -> Evidence:
        disk = self.controls[node]
        conditions = self._conditions[node]
        operation = conditions.remove(fault)
        if operation:
            disk.ask(operation, conditions.total(operation))
        counts = disk.counts()
        return fault_counts(counts)

    def active_faults(self) -> list[tuple[int, int]]:
        """Return (node, fault) pairs."""
        return [(node, fault) for node, conditions in self._conditions.items() for fault in conditions.faults]
