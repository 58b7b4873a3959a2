"""Who writes to whom through the pipes of a node, and which senders a partition between its processes holds.

It is idle unless the plan has episodes, or link faults on single agents.
``late_senders.py`` decides where a thread can be held.
"""

import os
from collections.abc import Sequence
from contextlib import suppress

from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.kernel.descriptors import Description
from harness.programs.virtual.kernel.streams import Stream
from harness.programs.virtual.kernel.tracee import Thread, Waiting
from nemesis.faults.partition import Cut


class PipeTraffic:
    def __init__(self) -> None:
        self._inodes: dict[Description, int] = {}
        self._readers: dict[int, int] = {}
        """The inode of a pipe -> the process that last read from it."""

    def note_pipe(self, thread: Thread, fd: int, pipe: Description) -> None:
        if thread.machine.network.arrivals is not None and pipe not in self._inodes:
            with thread.process.borrowed(fd) as own_fd:
                self._inodes[pipe] = os.fstat(own_fd).st_ino

    def note_read(self, thread: Thread, fd: int) -> None:
        if thread.machine.network.arrivals is None:
            return
        with suppress(OSError):  # the call is about to fail likewise
            pipe = describe(thread, fd)
            if type(pipe) is Stream:
                self.note_pipe(thread, fd, pipe)
                self._readers[self._inodes[pipe]] = thread.process.pid

    def note_write(self, thread: Thread, pipe: Description) -> None:
        machine = thread.machine
        arrivals = machine.network.arrivals
        if arrivals is None:
            return
        writer = arrivals.endpoint(machine.number, thread.process.pid)
        if not writer.party.pid:
            return
        if not (reader_pid := self._readers.get(self._inodes[pipe])):
            arrivals.note_unaddressed(writer.note_sent())
        elif (reader := arrivals.endpoint(machine.number, reader_pid)) is not writer:
            reader.note_received(writer.note_sent())

    def readers_of(self, pipes: Sequence[Description]) -> list[int]:
        """Their process ids, or 0 for one that is unknown."""
        return [self._readers.get(self._inodes.get(pipe, 0), 0) for pipe in pipes]

    def cut_of(self, thread: Thread, pipes: Sequence[Description], *, is_feeder: bool) -> Cut | None:
        """Only a feeder waits for a receiver that is cut off. Any other thread would stop its whole agent."""
        network, node, pid = thread.machine.network, thread.machine.number, thread.process.pid
        if network.arrivals is None:
            return None
        for pipe in pipes:
            cut = network.links.rules_on[node, node].cut_between(pid, self._readers.get(self._inodes[pipe], 0))
            if cut is not None and (is_feeder or pid in cut.inside):
                return cut
        return None

    def wait_while_cut(self, thread: Thread, pipes: Sequence[Description], *, is_feeder: bool) -> Waiting:
        scheduler = thread.machine.scheduler
        arrivals = thread.machine.network.arrivals
        while arrivals is not None and (cut := self.cut_of(thread, pipes, is_feeder=is_feeder)):
            cut.tally.seen += 1
            cut.count_stopped(is_held=True)
            arrivals.on_release.append(lambda: scheduler.wake(thread))
            scheduler.block(thread, None)
            yield
