"""Asks the kernel whether processes are dead, stopped, or short of a processor."""

import os
import signal
from collections.abc import Callable, Mapping
from contextlib import suppress

import psutil

from harness.backends.observers.watch import Check, Watch
from harness.host import procfs
from harness.host.procfs import GONE
from nemesis.backend_interface import Evidence
from nemesis.faults import KINDS, Trait, has_trait
from nemesis.faults.evidence import CONTRADICTED, NOT_OBSERVED, OVERSHADOWED_BY
from nemesis.faults.hog import Hog
from nemesis.faults.pause import Pause
from nemesis.faults.steps import Active
from nemesis.faults.stutter import Stutter
from nemesis.plan import SECOND
from nemesis.processes import Tree, Victim

EXIT_S = 3.0
"""How long a process that ignores a signal may take to show that it was exiting anyway."""
HELPER_START_S = 10.0
"""How long the helper processes of a slowdown may take to start. The fault lasts until they have."""

Wait = Callable[[Callable[[], bool], float], bool]
"""Polls a condition for at most so many seconds, and returns whether it holds."""


def _is_pending(process: psutil.Process, number: int) -> bool:
    """A process that waits for a processor or a disk obeys a signal later, but runs none of its code before that."""
    try:
        [mask] = procfs.status_field(process.pid, "ShdPnd")
    except FileNotFoundError, ProcessLookupError:
        return False
    return bool(int(mask, 16) & (1 << (number - 1)))


def _is_dead(process: psutil.Process) -> bool:
    return _is_pending(process, signal.SIGKILL) or procfs.state(process.pid) == GONE or not process.is_running()


def _is_stopped(process: psutil.Process) -> bool:
    """The signal is read first, so that it cannot be obeyed unseen between the two readings."""
    return _is_pending(process, signal.SIGSTOP) or procfs.state(process.pid) in procfs.STOPS


def _cpus(process: psutil.Process) -> set[int]:
    try:
        return os.sched_getaffinity(process.pid)
    except ProcessLookupError:
        return set()


class _ProcessCheck(Check):
    """``victims``: for each target that is up, the process or tree that the fault is meant for.

    A forked process is added once the injection has chosen it.
    """

    def __init__(self, watch: Watch, victims: Mapping[int, Victim], wait: Wait) -> None:
        self._watch = watch
        self._active = watch.active
        self._wait = wait
        self._victims = dict(victims)
        # Processes that are forked during the injection may rightly escape it.
        self._members = {node: victim.members() for node, victim in self._victims.items()}

    def after_inject(self) -> Evidence:
        for node, pid in self._active.children.items():
            with suppress(psutil.NoSuchProcess):
                self._victims[node] = Victim(self._name(node), pid)
                self._members[node] = self._victims[node].members()
        return self._first_look()

    def _first_look(self) -> Evidence:
        raise NotImplementedError

    def _name(self, node: int) -> str:
        return self._active.names[self._active.targets.index(node)]

    def _living(self, node: int) -> list[psutil.Process]:
        return [process for process in self._members[node] if not _is_dead(process)]

    def _require(self, holds: Callable[[int], bool], within_s: float, otherwise: str) -> Evidence:
        """Contradict the fault unless ``holds`` becomes true for each node."""
        failing = list(self._victims)

        def holds_for_all() -> bool:
            failing[:] = [node for node in failing if not holds(node)]
            return not failing

        if self._wait(holds_for_all, within_s):
            return {}
        return {CONTRADICTED: f"{self._name(failing[0])} {otherwise}"}

    def _masks(self, node: int) -> list[int]:
        """The other faults that have killed or paused something on the node."""
        others = self._watch.overlapping(node)
        return [other.index for other in others if KINDS[other.fault.kind].leaves != "running"]

    def _nothing_to_see(self) -> Evidence:
        masks = sorted({index for node in self._active.targets for index in self._masks(node)})
        evidence: Evidence = {NOT_OBSERVED: "its targets were down or paused before it could slow them"}
        return evidence | ({OVERSHADOWED_BY: masks} if masks else {})


class Killed(_ProcessCheck):
    def _first_look(self) -> Evidence:
        return self._require(lambda node: _is_dead(self._victims[node].process), EXIT_S, "stayed alive")


class Paused(_ProcessCheck):
    def _first_look(self) -> Evidence:
        return self._require(self._stands_still, EXIT_S, "kept running")

    def before_heal(self) -> Evidence:
        return self._require(
            lambda node: self._may_be_resumed(node) or self._stands_still(node), EXIT_S, "ran again too early"
        )

    def _stands_still(self, node: int) -> bool:
        living = self._living(node)
        return not living or any(map(_is_stopped, living))

    def _may_be_resumed(self, node: int) -> bool:
        """A graceful stop ends a pause. So may a fault on a part of the node, or a part that still runs."""
        faults = [active.fault for active in (self._active, *self._watch.overlapping(node))]
        return any(fault.process or KINDS[fault.kind].leaves == "down" for fault in faults)


class Stuttering(_ProcessCheck):
    """Each target must be seen stopped at a time when no pause explains that."""

    def __init__(self, watch: Watch, victims: Mapping[int, Victim], wait: Wait) -> None:
        super().__init__(watch, victims, wait)
        self._seen: set[int] = set()

    def _first_look(self) -> Evidence:
        self.poll()
        return {}  # a short first stop may be over already

    def poll(self) -> None:
        for node in self._victims:
            self._look_at(node)

    def _look_at(self, node: int) -> None:
        if node in self._seen or any(map(self._hides_stops, self._watch.active_on(node))):
            return
        if any(map(_is_stopped, self._victims[node].members())):
            self._seen.add(node)

    def _hides_stops(self, other: Active) -> bool:
        process = self._active.fault.process
        shares_processes = not process or other.fault.process in ("", process)
        return shares_processes and has_trait(other.fault.kind, Trait.FREEZES)

    def before_heal(self) -> Evidence:
        within_s = HELPER_START_S + int(self._active.params["period_ns"]) / SECOND
        if contradiction := self._require(self._is_settled, within_s, "was never seen stopped"):
            return contradiction
        return {} if self._seen else self._nothing_to_see()

    def _is_settled(self, node: int) -> bool:
        self._look_at(node)
        if node in self._seen or self._victims[node].state() == GONE:
            return True
        return bool(self._masks(node))


class Hogged(_ProcessCheck):
    """Each target must be confined to one processor, for which a new child of the harness competes until the end."""

    def __init__(self, watch: Watch, victims: Mapping[int, Victim], wait: Wait) -> None:
        super().__init__(watch, victims, wait)
        self._harness = Tree("", os.getpid())
        self._earlier = set(self._harness.children())
        self._rivals: set[psutil.Process] = set()

    def _first_look(self) -> Evidence:
        if not self._victims:
            return self._nothing_to_see()
        self._rivals = set(self._harness.children()) - self._earlier
        return self._require(self._shares_cpu, EXIT_S, "did not share one processor with a busy loop")

    def _shares_cpu(self, node: int) -> bool:
        contested = [cpus for cpus in map(_cpus, self._rivals) if len(cpus) == 1]
        living = self._living(node)
        return not living or any(_cpus(process) in contested for process in living)

    def before_heal(self) -> Evidence:
        return self._require(lambda _: self._has_busy_rival(), HELPER_START_S, "had no busy loop to compete with")

    def _has_busy_rival(self) -> bool:
        return any(procfs.state(rival.pid) == procfs.RUNNING for rival in self._rivals)


def process_check(kind: str) -> type[_ProcessCheck] | None:
    """The check of what this kind of fault does to processes, if any."""
    if has_trait(kind, Trait.CRASHES | Trait.CUTS_POWER):
        return Killed
    checks: dict[type, type[_ProcessCheck]] = {Pause: Paused, Stutter: Stuttering, Hog: Hogged}
    return next((check for steps, check in checks.items() if isinstance(KINDS[kind].steps, steps)), None)
