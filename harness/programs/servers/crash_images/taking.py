"""Collects the images of a run. Beside the disks, an image needs what the harness knew at its moment."""

from __future__ import annotations  # a class's fields would otherwise load the lazy imports

import pickle
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple, cast

import msgspec
from msgspec.structs import replace

from harness.backends.registry import TRACER
from harness.programs.servers.crash_images.plans import Moment, Variant
from harness.programs.servers.crash_images.variants import REORDERING, variants_of
from harness.programs.virtual.crash_images import DiskImage, ImageOrder, Situation
from harness.runs.run import STEPPER, Run
from harness.runs.scheduling import offer_of
from harness.systems.loading.hooks import has_hook
from nemesis.faults import Fault, Trait, has_trait
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND
from nemesis.recovery.removed_nodes import REMOVES_NODE
from nemesis.recovery.verification import Past
from nemesis.search_memory.table.situations import FIRST_START
from nemesis.tolerance.damaged_nodes import may_reorder
from nemesis.triggers import ENDED, FAULT
from nemesis.triggers.single_call import FILE_WAYS
lazy from harness.programs.virtual.backend import VirtualBackend  # the backend can be imported only on Linux
lazy from harness.programs.virtual.nodes import SavedNode

LOAD = "load"


class Image(NamedTuple):
    disks: tuple[DiskImage, ...]
    nodes: list[SavedNode]
    past: Past


class Found(msgspec.Struct, frozen=True):
    """A new situation, and how to test it."""

    situation: Situation
    moment: Moment
    variants: list[Variant]
    image: bytes
    """A pickled ``Image``; empty if the whole plan must run."""
    replay_calls: int
    """The system calls that a run needs to get there."""
    work_calls: int
    """Those since the start of the episode."""
    backend: str = TRACER
    """The one that has taken it. Another would give its plan another timing."""


@dataclass
class Harvest:
    order: ImageOrder
    ways: tuple[str, ...] = ()
    """The faults that the system and the options allow."""
    parent: Found | None = None
    """The image from which the run has started."""
    found: list[Found] = field(default_factory=list)
    episodes_ns: list[int] = field(default_factory=list)
    setup_state: bytes = b""
    start_calls: int = 0
    """The system calls before the load."""


@contextmanager
def taking_images(harvest: Harvest) -> Iterator[None]:
    """The latest run in this block fills the harvest, if it is in virtual time."""
    token = STEPPER.set(partial(_Taker, harvest))
    try:
        yield
    finally:
        STEPPER.reset(token)


class _Taker:
    """Takes the place of the backend's ``step``."""

    def __init__(self, harvest: Harvest, run: Run) -> None:
        self._harvest = harvest
        self._run = run
        self._backend = cast("VirtualBackend", run.backend)
        self._offer = offer_of(run.plan, run.backend)
        self._episode: tuple[str, int] | None = None
        """Its name, and when it began."""
        self._plan_without_faults = replace(run.plan, faults=())
        self._episode_calls = 0
        self._work: dict[int, Fault] = {}
        self._reads: int | None = None
        """The index of the reads after the parent's crash, while they last."""
        harvest.found.clear()
        harvest.ways = harvest.ways or self._allowed_ways()

    def _allowed_ways(self) -> tuple[str, ...]:
        offer = self._offer
        storm = self._run.plan.storm
        assert storm is not None
        kinds = set(storm.kinds) or set(offer.kinds) - {*offer.excluded, *storm.without}
        modes = (None, "lost", "torn", *offer.reordering_modes)
        return tuple(
            name for name, way in FILE_WAYS.items() if way.kind in kinds and way.params.get("unsynced") in modes
        )

    def __call__(self, longest_ns: int) -> None:
        episode = self._current_episode()
        if episode is None or not self._harvest.ways:
            self._backend.step(longest_ns)
            return
        if episode != self._episode:
            self._begin(episode)
        self._note_work()
        for situation in (*self._after_reads(), *self._backend.step_with_images(longest_ns)):
            self._add(situation)

    # -- the episode, from whose start the triggers count

    def _current_episode(self) -> tuple[str, int] | None:
        """None while no plan could strike."""
        run = self._run
        if run.phase == "start":
            return (FIRST_START, 0) if self._may_crash_in_first_start() else None
        if run.phase != "torture":
            return None
        for fault in reversed(run.scheduler.plan.faults):
            if fault.from_ns is not None and fault.from_ns <= self._backend.now_ns():
                return fault.scenario or LOAD, fault.from_ns
        return LOAD, 0

    def _may_crash_in_first_start(self) -> bool:
        if self._harvest.parent or "kill" not in self._offer.forming_kinds or self._offer.prepares_nodes:
            return False
        is_in_setup = has_hook(self._backend.system, "setup") and self._backend.clients.probe is not None
        return not is_in_setup and not any(fault.while_forming for fault in self._run.scheduler.plan.faults)

    def _begin(self, episode: tuple[str, int]) -> None:
        harvest = self._harvest
        if self._episode is None:
            self._backend.imaging.follow(harvest.order)
        self._episode = episode
        self._episode_calls = self._backend.calls_so_far()
        self._work.clear()
        name, from_ns = episode
        if name == FIRST_START:
            self._backend.imaging.begin(FIRST_START)
            return
        harvest.episodes_ns.append(from_ns)
        harvest.start_calls = harvest.start_calls or self._episode_calls
        harvest.setup_state = self._backend.clients.state
        faults = [fault for fault in self._run.scheduler.plan.faults if fault.from_ns == from_ns]
        context = next(filter(None, map(_context_of, faults)), LOAD)
        value_bytes = max((int(fault.params.get("value_bytes", 0)) for fault in faults), default=0)
        self._backend.imaging.begin(context, value_bytes if len(self._run.names) == 1 else 0)

    def _note_work(self) -> None:
        scheduler = self._run.scheduler
        for index in scheduler.active():
            fault = scheduler.plan.faults[index]
            if fault.params.get("recent"):
                self._reads = index if self._harvest.parent else None
            elif self._can_repeat(fault) and (names := scheduler.targets_of(index)):
                length_ns = max(fault.duration_ns, self._backend.now_ns() - scheduler.begun_ns(index))
                self._work[index] = Fault(
                    fault.kind, f"agent:{','.join(names)}", duration_ns=length_ns, params=fault.params
                )

    def _can_repeat(self, fault: Fault) -> bool:
        if fault.kind == VERIFY:  # its duration is a deadline, and not the length of any work
            return False
        if not has_trait(fault.kind, Trait.RUNS_ACTION):
            return has_trait(fault.kind, Trait.ADDS_REQUESTS) and not fault.params.get("trial")
        action = str(fault.params["name"])
        return not (self._offer.is_undo(action) or self._offer.has_undo(action) or REMOVES_NODE.search(action))

    def _after_reads(self) -> list[Situation]:
        scheduler = self._run.scheduler
        if self._reads is None or self._reads in scheduler.active():
            return []
        event = FAULT + scheduler.plan.faults[self._reads].name + ENDED
        self._reads = None
        return self._backend.imaging.after_reads(event)

    # -- one situation

    def _add(self, situation: Situation) -> None:
        moment = self._moment(situation)
        is_first_start = moment.episode == FIRST_START
        if is_first_start and (situation.error or situation.reply_ns):  # a plan has only crashes then, and no client
            return
        nodes = self._backend.saved_nodes()
        if nodes is None or situation.node not in self._run.names:
            return
        number = self._run.names.index(situation.node)
        disk = situation.disks[number].volume if situation.disks else None
        variants = variants_of(situation, moment, self._ways_at(number), disk)
        image = b""
        if situation.disks and variants and not is_first_start and not moment.spares_others:
            image = pickle.dumps(Image(situation.disks, nodes, self._run.scheduler.past()))
        calls = self._backend.calls_so_far()
        inherited_calls = self._harvest.parent.replay_calls if self._harvest.parent else 0
        bare = situation._replace(disks=())
        work_calls = calls - self._episode_calls
        self._harvest.found.append(
            Found(bare, moment, variants, image, inherited_calls + calls, work_calls, self._run.backend_name)
        )

    def _ways_at(self, node: int) -> set[str]:
        scheduler = self._run.scheduler
        size = len(self._run.names)
        members = size - len(scheduler.verification.removed.current())
        ways = set(self._harvest.ways)
        if not may_reorder([node], scheduler.nodes.damaged | scheduler.nodes.reordered, size, members):
            ways -= set(REORDERING)
        return ways

    def _moment(self, situation: Situation) -> Moment:
        assert self._episode is not None
        scheduler = self._run.scheduler
        episode, from_ns = self._episode
        moment = Moment(scheduler.plan, situation.trigger, situation.node)
        if episode == FIRST_START:
            return replace(moment, plan=self._plan_without_faults)
        moment = replace(
            moment,
            time_ns=situation.time_ns - self._backend.started_ns,
            episode=episode,
            from_ns=from_ns,
            active={index: scheduler.begun_ns(index) for index in scheduler.active()},
            armed=scheduler.armed(),
            later=scheduler.scheduled(),
            spares_others=bool(self._offer.trust),
        )
        parent = self._harvest.parent
        if parent is None:
            return replace(moment, work=tuple(self._work.values()))
        # The whole plan has another timing after the first crash, so only triggers may describe what follows.
        wait_ns = parent.moment.time_ns + MILLISECOND - from_ns
        virtual = replace(parent.moment.plan.virtual, reseeds=moment.plan.virtual.reseeds)  # an image has a gentler one
        plan = replace(moment.plan, virtual=virtual)
        return replace(moment, plan=plan, wait_ns=wait_ns, later=moment.later | moment.armed, crashes_before=1)


def _context_of(fault: Fault) -> str:
    if has_trait(fault.kind, Trait.RUNS_ACTION):
        return f"action {fault.params['name']}"
    return "shutdown" if fault.kind == "terminate" else ""
