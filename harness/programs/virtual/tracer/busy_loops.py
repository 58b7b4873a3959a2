"""Notices threads whose polling makes a run expensive, and words the warning about them.

A polling thread is delayed again and again without ever waiting for anything (``Scheduler.back_off``). From one delay
to the next is a *round*. Some rounds are timed, and they stand for all. Nothing here changes the run.
"""

import resource
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from harness.programs.virtual.kernel.scheduler import POLLING_STREAK
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.messages import BUSY_LOOP
from harness.programs.virtual.tracer.supervisor import Supervisor, processor_s

MIN_ROUNDS = 256
TIMED_EVERY = 16
MIN_SHARE = 0.2
"""A share of the processor time of the tracer and all programs."""


@dataclass
class _Poller:
    rounds: int = 0
    first_rounds: int = 0
    """Those before each streak was long enough to count."""
    timed_rounds: int = 0
    timed_s: float = 0.0
    timed_calls: int = 0
    began: tuple[int, float, int] | None = None
    """The thread's streak, processor time and count of calls before the round that is being timed."""

    def count(self, thread: Thread) -> None:
        self.rounds += 1
        if thread.yield_streak == POLLING_STREAK:
            self.first_rounds += POLLING_STREAK - 1
        if self.began is not None:
            streak, used_s, calls = self.began
            if thread.yield_streak == streak + 1:
                self.timed_rounds += 1
                self.timed_s += _used_s(thread) - used_s
                self.timed_calls += thread.calls - calls
        self.began = None if self.rounds % TIMED_EVERY else (thread.yield_streak, _used_s(thread), thread.calls)

    def cost_s(self, call_s: float) -> float:
        return (
            (self.rounds + self.first_rounds) * (self.timed_s + self.timed_calls * call_s) / max(1, self.timed_rounds)
        )


class BusyLoops:
    def __init__(self, supervisor: Supervisor, place_of: Callable[[Thread], str]) -> None:
        self._supervisor = supervisor
        self._place_of = place_of
        self._pollers: dict[Thread, _Poller] = {}
        self._named: tuple[str, str] | None = None
        """The node and the place of the first expensive loop."""

    def count_round(self, thread: Thread) -> None:
        if not thread.machine.is_node or not self._supervisor.watchdog.load_has_begun:
            return
        poller = self._pollers.setdefault(thread, _Poller())
        poller.count(thread)
        is_due = poller.rounds >= MIN_ROUNDS and poller.rounds.bit_count() == 1  # the intervals double
        if is_due and self._named is None and self._share() >= MIN_SHARE / 2:
            self._named = thread.machine.name, self._place_of(thread)

    def notes(self) -> list[str]:
        if self._named is None or (share := self._share()) < MIN_SHARE:
            return []
        node, place = self._named
        others = sorted({thread.machine.name for thread in self._busy()} - {node})
        also = f", together with polling on {' and '.join(others)}," if others else ""
        is_declared = any(thread.machine.virtual.busy_waits for thread in self._pollers)
        setting = "" if is_declared else ", or set busy_waits = True in your system"
        return [
            f"{BUSY_LOOP} {node}{also} takes about {round(20 * share) * 5}% of a run's processor time, which slows "
            f"the search. Make it sleep or wait{setting}: {place}"
        ]

    def _busy(self) -> dict[Thread, _Poller]:
        return {thread: poller for thread, poller in self._pollers.items() if poller.rounds >= MIN_ROUNDS}

    def _share(self) -> float:
        log = self._supervisor.log
        tracer_s = processor_s(resource.RUSAGE_SELF)
        threads = [thread for machine in set(self._supervisor.owners.values()) for thread in machine.threads()]
        total_s = tracer_s + processor_s(resource.RUSAGE_CHILDREN) + sum(map(_used_s, threads))
        call_s = tracer_s / max(1, log.count + len(log.rows))
        return min(1.0, sum(poller.cost_s(call_s) for poller in self._busy().values()) / total_s)


def _used_s(thread: Thread) -> float:
    """The thread's processor time; 0 if the kernel keeps no scheduler statistics."""
    with suppress(OSError):
        return int(thread.proc_file("schedstat").split()[0]) / 1e9
    return 0.0
