"""Stops and continues one process at a duty cycle, in a process of its own (run by ``processes.py``, not imported).

A thread in the harness would be late whenever the harness is busy, and would die with it, leaving the target stopped.
This process notices that the harness has died, because its standard input closes or its parent changes, and resumes the
target. It imports only ``procfs`` and the standard library, so that it starts quickly.

Arguments: pid, start time (field 22 of /proc/PID/stat), share of time running, period in ns, pid of the harness;
optionally ``tree``, to target all descendants of that process instead, and then ``root`` to include the process.
Without any, it waits for a line of them on standard input, so that it can be started before it is needed.

Commands, one byte each: ``h`` hold (another fault is pausing the target), ``g`` go on, ``q`` quit; ``h`` and ``g`` are
answered by the same byte. It begins on hold, and answers the first ``g`` once it has seen the target stopped.
At the end one line of JSON says what was done; quitting resumes the target unless it is
held.
"""

import json
import os
import select
import signal
import sys
import time

from harness.host import procfs
from harness.host.procfs import GONE, IDLE, STOPS

POLL_S = 0.2
"""How often to check whether the harness is still running."""

MAX_STOP_S = 1.0
"""The longest wait for the stop in ``stop_once`` to take effect."""
STOP_POLL_S = 0.001


class Finished(Exception):
    """Ends the stuttering.

    The message is the reason: "told" (by ``q``), "orphaned" (no harness) or "gone" (no victim).
    """


class Stutterer:
    def __init__(
        self, pid: int, start: int, running: float, period_ns: int, parent: int, tree: bool = False, root: bool = False
    ) -> None:
        self.parent = parent
        self.tree = tree
        self.root = root or not tree
        self.pid = pid
        self.start = start
        self.run_s = period_ns * running / 1e9
        self.stop_s = period_ns * (1 - running) / 1e9
        self.held = False
        self.stops = 0
        self.seen_stopped = 0
        self.stopped_s = 0.0
        self.held_s = 0.0
        self.since = time.monotonic()

    def targets(self) -> list[int]:
        pids = [self.pid] if self.root else []
        if self.tree:
            pids += procfs.descendants(self.pid)
        return pids

    def state(self) -> str:
        """Raises Finished if the victim is gone."""
        state = procfs.state(self.pid)
        if state == GONE or not self.is_same_process():
            raise Finished("gone")
        return procfs.tree_state([procfs.state(pid) for pid in self.targets()]) if self.tree else state

    def is_same_process(self) -> bool:
        try:
            return procfs.stat(self.pid).start_ticks == self.start
        except OSError:
            return False

    def signal(self, number: int) -> None:
        self.state()  # raises if the pid now belongs to another process
        reached: set[int] = set()
        while True:
            fresh = [pid for pid in self.targets() if pid not in reached]
            if not fresh:
                return
            for pid in fresh:
                try:
                    os.kill(pid, number)
                except ProcessLookupError:
                    if not self.tree:
                        raise Finished("gone") from None
            reached.update(fresh)

    def wait(self, seconds: float) -> None:
        """Sleep while handling commands from the harness. Time spent on hold does not count towards ``seconds``."""
        left = seconds
        while self.held or left > 0:
            began = time.monotonic()
            timeout_s = POLL_S if self.held else min(left, POLL_S)
            ready, _, _ = select.select([0], [], [], timeout_s)  # poll would round a short phase up to a millisecond
            if self.held:
                self.held_s += time.monotonic() - began
            else:
                left -= time.monotonic() - began
            if os.getppid() != self.parent:
                raise Finished("orphaned")
            if not ready:
                continue
            command = os.read(0, 1)
            if not command:
                raise Finished("orphaned")
            if command == b"q":
                raise Finished("told")
            self.held = command == b"h"
            if not self.held and not self.stops:
                self.stop_once()
            try:
                os.write(1, command)
            except BrokenPipeError:
                raise Finished("orphaned") from None

    def cycle(self) -> None:
        self.signal(signal.SIGSTOP)
        began = time.monotonic()
        held_s = self.held_s
        self.stops += 1
        try:
            self.wait(self.stop_s)
        finally:
            self.stopped_s += time.monotonic() - began - (self.held_s - held_s)
            if not self.held and self.state() in STOPS:
                self.seen_stopped += 1
        self.signal(signal.SIGCONT)
        self.wait(self.run_s)

    def run(self) -> str:
        """Stutter until ``Finished``, and return its reason."""
        try:
            self.wait(0)
            while True:
                self.cycle()
        except Finished as reason:
            why = str(reason)
        if why != "gone" and not (self.held and why == "told"):
            try:
                self.signal(signal.SIGCONT)
            except Finished:
                why = "gone"
        return why

    def stop_once(self) -> None:
        """Begin the first stop, and wait until it shows."""
        self.signal(signal.SIGSTOP)
        until = time.monotonic() + MAX_STOP_S
        while self.state() not in (*STOPS, IDLE) and time.monotonic() < until:
            time.sleep(STOP_POLL_S)

    def report(self, why: str) -> str:
        total = time.monotonic() - self.since - self.held_s
        counts = {"ended": why, "stops": self.stops, "seen_stopped": self.seen_stopped}
        return json.dumps(counts | {"stopped_ms": round(self.stopped_s * 1000, 1), "total_ms": round(total * 1000, 1)})


if __name__ == "__main__":
    # Unbuffered, because the commands follow.
    arguments = sys.argv[1:] or os.fdopen(0, "rb", buffering=0, closefd=False).readline().decode().split()
    if not arguments:
        sys.exit(0)
    victim, start, running, period_ns, parent, *options = arguments
    stutterer = Stutterer(
        int(victim),
        int(start),
        float(running),
        int(period_ns),
        int(parent),
        tree="tree" in options,
        root="root" in options,
    )
    stutterer.held = True
    line = "\n" + stutterer.report(stutterer.run()) + "\n"
    try:
        os.write(1, line.encode())
    finally:
        os._exit(0)  # the fault's end is recorded after this exit, and the harness may have closed the pipe
