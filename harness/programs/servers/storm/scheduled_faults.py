"""Adds the faults of one episode to the running plan, ends them, and then verifies that the system works.

In the stored plan, these faults have the same ``from_ns``, and a ``scenario`` that no other episode has. The last one
is a ``verify``.
"""

from collections.abc import Callable, Iterator, Sequence

from harness.programs.servers.storm.episode import AIMED, LATE_STRIKE
from nemesis.faults import Fault
from nemesis.faults.verify import VERIFY
from nemesis.scheduling.growing_plan_scheduler import SOON_NS, GrowingPlanScheduler

INTERRUPTIBLE_VERIFICATIONS = 8
"""More than one, because the recovery from one late strike may lead to the site of another."""

Steps = Iterator[Callable[[], bool]]
"""A coroutine that yields predicates. It is resumed when the last one that it yielded becomes true."""


class ScheduledFaults:
    def __init__(self, live: GrowingPlanScheduler, scenario: str) -> None:
        self._live = live
        self._scenario = scenario
        self._needs_verification = False
        self.from_ns = live.next_start_ns()
        """When the episode starts, and aliases such as ``@leader`` are bound to nodes."""
        self.indexes: list[int] = []
        """The positions of the faults in the plan."""
        self.before_verification: Callable[[], Steps] = lambda: iter(())

    def add_at(self, start_ns: int, faults: Sequence[Fault]) -> int:
        """Schedule faults, and return their time zero. That is after ``start_ns`` if some have negative times."""
        times_ns = [fault.wait_ns if fault.at_ns is None else fault.at_ns for fault in faults]
        origin_ns = start_ns - min([0, *times_ns])
        self.indexes += self._live.append(faults, self.from_ns, origin_ns, self._scenario)
        return origin_ns

    def add_now(self, faults: Sequence[Fault]) -> None:
        self.add_at(max(self.from_ns, self._live.backend.now_ns() + SOON_NS), faults)

    def armed(self) -> dict[int, Fault]:
        """The faults that wait for their triggers, by index."""
        return {index: self._live.plan.faults[index] for index in sorted(self._live.waiting()) if index in self.indexes}

    def are_busy(self) -> bool:
        """Whether a fault is active or due, other than those that last until they are cut off."""
        busy = self._live.busy() - self._live.open_ended()
        return not busy.isdisjoint(self.indexes)

    def on_begin(self, fault: Fault) -> None:
        if fault.kind != VERIFY:
            self._needs_verification = True

    def end_and_verify(self) -> Steps:
        """End the faults, and verify that the system works.

        *Late strikes* and cells may aim at the recovery itself, so they stay armed. One that fires cancels the
        verification, which is then repeated. The last round disarms them, so that it cannot be cancelled.
        """
        self._needs_verification = bool(self.indexes)
        for _ in range(INTERRUPTIBLE_VERIFICATIONS):
            yield from self._verify_if_needed(spared=(LATE_STRIKE, AIMED))
        yield from self._verify_if_needed(spared=())

    def _verify_if_needed(self, spared: tuple[str, ...]) -> Steps:
        """End or disarm all faults but those with the spared names. Then verify, if a fault has begun meanwhile."""
        live = self._live
        live.cut_off(index for index in self.indexes if live.plan.faults[index].name not in spared)
        yield lambda: all(live.plan.faults[index].name in spared for index in live.waiting()) and self._drain()
        if self._needs_verification:
            yield from self.before_verification()
            yield self._drain
            self._needs_verification = False
            self.add_now([Fault(VERIFY, "all", at_ns=0)])
            yield self._drain

    def _drain(self) -> bool:
        """End any open-ended fault that a trigger has just started. Returns whether no fault is active or due."""
        self._live.cut_off(self._live.open_ended())
        return not self._live.busy()
