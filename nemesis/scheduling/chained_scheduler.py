"""A scheduler for faults that depend on what the system does.

It handles the fields ``from_ns``, ``wait_ns``, ``within_ns``, ``until``, ``least_ns``, ``linger_ns`` and ``name``.

* At ``from_ns`` a fault's node aliases, such as ``@leader``, are bound to nodes. Its trigger is armed ``wait_ns``
  later. The fault is skipped if the trigger has not fired within ``within_ns``.
* The end trigger ``until`` is armed ``least_ns`` after the fault begins. When it fires, the fault ends ``linger_ns``
  later, or at ``duration_ns`` if that is sooner. ``until: failover`` waits for a new leader that is not a target.
* Three events are derived here. ``failover``: a different node has become the leader. ``fault:NAME``: a fault with that
  name has begun (``fault:NAME:ended``: has ended). ``served``: a write succeeded. The clients' success counts are
  sampled at fixed times (``GRID_NS``), so a run on a deterministic backend does not depend on the size of the steps in
  which it is advanced.
* A ``verify`` step is active until its verification is over. It is not a fault, so its rows in the record are notes.
* A fault with ``until: verified`` lasts until a verification of all nodes is over, which runs while it is active.
* The faults of an ``episode`` are armed stage by stage, and may wait for printed steps; see ``episodes/``.
* A kill with ``spares_locks`` may begin a moment later, or hit the whole program; see ``spared_locks.py``.
* While a fault waits for ``step:caught-up``, values come singly, and none after a few decisions. If the fault reaches
  its limit, the system may be stuck, so nothing may cure it: the load ends, and the fault's crashed nodes stay down.
"""

from collections.abc import Mapping
from typing import Protocol, cast, runtime_checkable

from msgspec.structs import replace

from nemesis.backend_interface import UNPLANNED, Evidence, FaultHost
from nemesis.draws import stream
from nemesis.faults import Fault, Trait, has_trait
from nemesis.faults.clients import HOLD, RELEASE, TRICKLE, ClientHost
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.faults.steps import Active
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND, Plan
from nemesis.recovery import halted_nodes
from nemesis.recovery.verification import DEAD_CONNECTION_NS, DEAD_CONNECTIONS, Past, Verification
from nemesis.scheduling.episodes.ballots import Declared
from nemesis.scheduling.episodes.stages import Stages
from nemesis.scheduling.missed_events import LIMIT_REACHED, LOAD_ENDED, MISSED_UNTIL, OTHERS_WENT_ON
from nemesis.scheduling.scheduler import BEGIN, END, Edge, Record, Scheduler
from nemesis.scheduling.spared_locks import LOOK_AGAIN_NS, LockWatch, Moment, on_whole_program
from nemesis.scheduling.timetable import Timetable
from nemesis.targets import aliases
from nemesis.triggers import ENDED, FAILOVER, FAULT, SERVED, VERIFIED, event_of, parse_trigger
from nemesis.triggers.printed_steps import (
    CAUGHT_UP,
    DECIDED,
    PROCESSES,
    STEP,
    Party,
    PrintedStep,
    PrintedStepHost,
    StepWait,
    pids_in,
)
from nemesis.triggers.sites import operation_of

GRID_NS: int = 50 * MILLISECOND
REPORT_DELAY_NS: int = 150 * MILLISECOND
"""Clients report with a delay, so a success reported this soon after a fault began may predate the fault."""
LOOK_AHEAD_NS = 400 * MILLISECOND
"""Frequent polling for the leader starts this long before a fault."""
_DECIDED = STEP + DECIDED
ANY_ROLE = "replica"
"""A replica matches a trigger on any role."""

# A fault's *window* is the time in which its trigger can fire. These are the actions that open and close it.
BIND = 0  # bind the aliases to nodes
ARM = 1  # start counting the trigger's events
EXPIRE = 2  # skip the fault if the trigger has not fired
ARM_END = 3  # start counting the events of ``until``


def successes(totals: Mapping[str, int]) -> int:
    """The number of successful writes, or of successful reads if the workload has written nothing."""
    return totals.get("changes") or totals.get("ok", 0)


def _reads_until_answered(fault: Fault) -> bool:
    return fault.until == SERVED and bool(fault.params.get("recent"))


def awaits_catch_up(fault: Fault) -> bool:
    return event_of(fault.until) == STEP + CAUGHT_UP


def _next_grid_ns(now_ns: int) -> int:
    return (now_ns // GRID_NS + 1) * GRID_NS


@runtime_checkable
class LeaderHost(Protocol):
    """A backend on which polling for the leader is expensive."""

    def poll_leader(self, lazily: bool) -> None:
        """Ask the system for its leader now. From then on, poll rarely if ``lazily`` is true, and otherwise often."""


class ChainedScheduler(Scheduler):
    def __init__(self, plan: Plan, backend: FaultHost, record: Record) -> None:
        super().__init__(plan, backend, self._record_row)
        self._write = record
        self.verification = Verification(self.nodes, plan.settle_ns)
        self._verifying: int | None = None
        """The index of the active ``verify`` step, or of the fault that waits for ``verified``."""
        self._end_triggers = self._new_triggers({})
        """The ``until`` triggers of the active faults."""
        self._windows = Timetable()
        """When to ``BIND``, ``ARM``, ``EXPIRE`` and ``ARM_END``."""
        self._aliases_at: dict[int, dict[str, str]] = {}
        """``from_ns`` -> alias -> node name."""
        self._aim_at: dict[int, Evidence] = {}
        """``from_ns`` -> evidence of who led then."""
        self._awaiting_success: dict[int, int | None] = {}
        """For faults with ``until: served``: fault index -> the success count to exceed.

        It is None until it is sampled.
        """
        self._next_sample_ns = 0
        self._leader: int | None = None
        """The latest node to have become leader."""
        self._follows_leader = any(
            FAILOVER in (event_of(fault.trigger), event_of(fault.until)) or fault.scenario for fault in plan.faults
        )
        """Whether changes of the leader must be observed, to derive ``failover`` from them."""
        self._polls_lazily = False
        self._is_healing = False
        """Whether the final heal has begun. The faults that it ends must not trigger others."""
        self.restarts_halted_nodes = False
        """Whether the system has the log event of ``recovery/halted_nodes.py``."""
        self._disk_errors = halted_nodes.DiskErrors()
        self.waited_ns: dict[int, int] = {}
        """Fault -> how long it took until its ``until`` fired."""
        self._given_up: set[int] = set()
        """The faults that have ended because their episode was left behind."""
        self.seems_stuck = False
        """Whether a wait for ``step:caught-up`` has reached its limit."""
        self._until_caught_up: set[int] = set()
        """The faults that wait, or have waited, for that event."""
        self._load_order = RELEASE
        self._lock_watch = LockWatch()
        self.stages: Stages | None = None
        """Set by ``follow_steps``."""
        for index, fault in enumerate(plan.faults):
            if fault.episode:
                self._triggers.forget(index)
            elif fault.from_ns is not None:
                self._triggers.forget(index)
                self._open_window(index, fault, fault.from_ns)

    def follow_steps(self, declared: Declared) -> None:
        """Call this before the nodes start, if the plan has episodes."""
        cast(PrintedStepHost, self.backend).follow_steps(declared.patterns, self._step_waits)
        self.stages = Stages(self.plan, declared, self.nodes, self._triggers, self._end_triggers)
        self.stages.arm_later = self._arm_later
        self.stages.on_skipped = self._skip

    def _step_waits(self) -> tuple[StepWait, ...]:
        return self.stages.step_waits(awaits_catch_up=self._awaits_catch_up()) if self.stages else ()

    def _awaits_catch_up(self) -> bool:
        return not self._until_caught_up.isdisjoint(self._active)

    def _arm_later(self, index: int) -> None:
        self._windows.add(self.backend.now_ns() + self.plan.faults[index].wait_ns, ARM, index)

    def _skip(self, index: int, why: str) -> None:
        self._windows.cancel(ARM, index)
        self._windows.cancel(EXPIRE, index)
        self._note_not_begun(index, why)

    @property
    def watched_kinds(self) -> frozenset[str]:
        if self.healed:
            return frozenset()
        own = {"leader"} if self._follows_leader else set()
        if self.restarts_halted_nodes:
            own.add(halted_nodes.EVENT)
        awaited = super().watched_kinds | self._end_triggers.watched_kinds
        if self.stages is not None and not self.stages.are_over:
            own.add(STEP)
        return (awaited | own) - {FAILOVER, SERVED}

    def next_time_ns(self) -> int | None:
        times = [self._due.next_time_ns(), self._windows.next_time_ns()]
        if self._polls_lazily and not self.plan.virtual.lazy_leader:
            times += [time_ns - LOOK_AHEAD_NS for time_ns in self._starts_ns()]
        if self._needs_samples():
            times.append(self._next_sample_ns)
        return min([time_ns for time_ns in times if time_ns is not None], default=None)

    def is_finished(self) -> bool:
        """Whether a plan with episodes has nothing left to begin or to end."""
        if self.stages is None or not self.stages.are_over:
            return False
        return not self._triggers.waiting() and not self._end_triggers.waiting() and self.next_time_ns() is None

    def skip_to_closing(self) -> bool:
        """Call this when the other episodes have had their share. Returns whether closing episodes remain."""
        goes_on = self.stages is not None and self.stages.skip_to_closing()
        self._end_finished_episode()
        return goes_on

    def drop_unreached_episodes(self) -> None:
        """Call this at the end of the load. The generated episodes at the end of the plan that never came are no part of it."""
        unreached = self.stages.unreached() if self.stages else set()
        faults = list(self.plan.faults)
        while len(faults) - 1 in unreached and faults[-1].scenario:
            faults.pop()
        if len(faults) < len(self.plan.faults):
            self.plan = replace(self.plan, faults=tuple(faults))

    def scheduled(self) -> frozenset[int]:
        """The faults that will begin, or be armed, at a later time."""
        starting = (due.fault for due in self._due if due.action == BEGIN)
        return frozenset(starting).union(due.fault for due in self._windows if due.action == ARM)

    def past(self) -> Past:
        """What a verification would know if all faults ended now."""
        return self.verification.past([active for active in self._active.values() if active.fault.kind != VERIFY])

    def needs_more_time(self) -> bool:
        """Reads that last until they are answered prolong the run, and so do the faults that follow them."""
        ends = {FAULT + fault.name + ENDED for fault in self.plan.faults if _reads_until_answered(fault)}
        faults = (active.fault for active in self._active.values())
        return any(_reads_until_answered(fault) or fault.trigger in ends for fault in faults)

    def start(self) -> None:
        """Call this when the load begins. The first leader was elected before events were watched, so it is queried."""
        self._leader = self.backend.leader() if self._follows_leader else None
        self._set_leader_polling(refresh=True)
        if self.stages is not None:
            self.stages.start()

    def advance(self, now_ns: int) -> None:
        for due in self._windows.pop_due(now_ns):
            if due.action == BIND:
                self._bind_aliases(due.time_ns)
            elif due.action == ARM:
                self._arm(due.fault)
            elif due.action == ARM_END:
                self._await_end(due.fault, now_ns)
            else:
                self._expire(due.fault)
        if self._needs_samples() and now_ns >= self._next_sample_ns:
            self._sample(now_ns)
        super().advance(now_ns)
        self._end_finished_episode()
        self._set_leader_polling()

    def observe(self, agent: int, role: str, kind: str, slot: int, now_ns: int) -> None:
        if self._is_ignored(agent, kind):
            return
        if kind != STEP:
            self._observe_event(agent, role, kind, slot, now_ns)
            self._end_finished_episode()
        elif self.stages is not None and not self.healed:
            for step, events in self.stages.new_steps(self._active):
                is_awaited = self._is_awaited(events)
                if is_awaited:
                    self._observe_step(step, events, now_ns)
                if is_awaited or _DECIDED in events:
                    self._end_finished_episode()
                    self._pace_load()
            self._pace_load()

    def _is_awaited(self, events: list[str]) -> bool:
        return not (
            self._triggers.watched_kinds.isdisjoint(events) and self._end_triggers.watched_kinds.isdisjoint(events)
        )

    def _pace_load(self) -> None:
        if self.stages is None:
            return
        order = RELEASE
        if self._awaits_catch_up():
            order = TRICKLE if self.stages.catch_up.missing_decisions else HOLD
        if order != self._load_order:
            self._load_order = order
            cast(ClientHost, self.backend).send_to_clients(order)

    def _is_ignored(self, agent: int, kind: str) -> bool:
        if self.stages is None or not operation_of(kind):
            return False
        return self.stages.is_away(Party(agent), self._active)

    def _observe_step(self, step: PrintedStep, events: list[str], now_ns: int) -> None:
        """Faults end first, so that no event of a step can end a fault which that step begins."""
        node = step.party.node
        for event in events:
            for index in self._end_triggers.observe(node, ANY_ROLE, event, slot=0):
                self._end_soon(index, now_ns)
        fired = [index for event in events for index in self._triggers.observe(node, ANY_ROLE, event, slot=0)]
        self._fire(fired, step, now_ns)

    def _fire(self, faults: list[int], cause: PrintedStep, now_ns: int) -> None:
        for index in faults:
            if self.plan.faults[index].episode:
                self._windows.cancel(EXPIRE, index)
        super()._fire(self.stages.aim(faults, cause) if self.stages else faults, cause, now_ns)

    def _end_finished_episode(self) -> None:
        if self.stages is not None and not self.healed and not self.seems_stuck:
            for index in self.stages.end_if_finished(self._active, self._triggered_by):
                self._given_up.add(index)
                self._end(index)

    def _observe_event(self, agent: int, role: str, kind: str, slot: int, now_ns: int) -> None:
        kinds = [kind]
        if kind == "leader":
            if self._leader not in (None, agent):
                kinds.append(FAILOVER)
            self._leader = agent
        for event_kind in kinds:
            for index in self._end_triggers.observe(agent, role, event_kind, slot):
                if event_kind == FAILOVER and self._awaits_other_leader(index, agent):
                    self._end_triggers.add(index, FAILOVER)
                else:
                    self._end_soon(index, now_ns)
            super().observe(agent, role, event_kind, slot, now_ns)
        if kind == halted_nodes.EVENT and not self.healed:
            self._restart_halted(agent, now_ns)

    def _restart_halted(self, node: int, now_ns: int) -> None:
        """While its disk still fails, it stays down. The end of that fault then starts it."""
        is_failing = self._disk_errors.are_active(node)
        has_reason = is_failing or self._disk_errors.have_just_ended(node, now_ns)
        if not has_reason or not self.backend.agents()[node].up:
            return
        names = tuple(self.nodes.names([node]))
        self._write("note", UNPLANNED, halted_nodes.NEEDS_RESTART, names, self.backend.kill([node]))
        if not is_failing:
            self._write("note", UNPLANNED, "restart", names, self.backend.restart([node]))

    def _awaits_other_leader(self, index: int, leader: int) -> bool:
        """A fault's own target does not end it by taking over, unless ``until`` names that node."""
        active = self._active[index]
        return leader in active.targets and not parse_trigger(str(active.fault.until)).agent

    def heal_all(self, broken: frozenset[int] = frozenset()) -> None:
        self._is_healing = True
        self._windows.clear()
        self._cancel_verification("the load ended")
        super().heal_all(broken)

    # -- polling for the leader, which is slowed down while nothing depends on the answer

    def _set_leader_polling(self, *, refresh: bool = False) -> None:
        """Switch between lazy and frequent polling. With ``refresh``, poll once now even if the mode stays the same."""
        awaited = self._triggers.watched_kinds | self._end_triggers.watched_kinds
        awaits_leader = FAILOVER in awaited or "leader" in awaited
        lazily = not awaits_leader and (self.plan.virtual.lazy_leader or not self._leader_matters())
        if (refresh or lazily != self._polls_lazily) and isinstance(self.backend, LeaderHost):
            self._polls_lazily = lazily
            self.backend.poll_leader(lazily)

    def _leader_matters(self) -> bool:
        """Whether the leader may be changing, or a fault may soon need it to choose its targets."""
        soon_ns = self.backend.now_ns() + LOOK_AHEAD_NS
        changing = bool(self._active) or self.backend.leader() is None
        if changing or self._triggers.waiting():
            return True
        return any(time_ns <= soon_ns for time_ns in self._starts_ns())

    def _starts_ns(self) -> list[int]:
        """The times at which a fault begins or its window changes."""
        timed = [due.time_ns for due in self._due if due.action == BEGIN]
        return timed + [due.time_ns for due in self._windows]

    # -- windows and aliases

    def _add(self, fault: Fault) -> None:
        """Schedule the fault that was just appended to the plan.

        Its start, or the arming of its trigger, is in the future.
        """
        assert fault.from_ns is not None
        index = len(self.plan.faults) - 1
        self._open_window(index, fault, fault.from_ns)
        if fault.at_ns is not None:
            self._due.add(fault.at_ns, BEGIN, index)

    def _open_window(self, index: int, fault: Fault, from_ns: int) -> None:
        if from_ns not in self._aliases_at:
            self._windows.add(from_ns, BIND, index)
        if fault.trigger is not None:
            self._windows.add(from_ns + fault.wait_ns, ARM, index)

    def _bind_aliases(self, from_ns: int) -> None:
        """Fix the nodes that the aliases mean in all faults with this ``from_ns``, unless that has been done."""
        if from_ns not in self._aliases_at:
            draw = stream(f"{self.plan.seed}/aliases/{from_ns}")
            self._aliases_at[from_ns] = aliases.assign(self.backend.agents(), self.backend.leader(), draw)
            self._aim_at[from_ns] = self._leader_evidence()

    def _aim(self, index: int, trigger_node: int | None) -> Evidence:
        fault = self.plan.faults[index]
        evidence = super()._aim(index, trigger_node)
        if fault.from_ns is not None and aliases.uses_aliases(fault):
            evidence |= self._aim_at[fault.from_ns]
        return evidence

    def _fault(self, index: int) -> Fault:
        """The fault with node names in place of its aliases."""
        fault = self.plan.faults[index]
        if self.stages is not None and fault.episode:
            return self.stages.aimed.get(index, fault)
        if fault.from_ns is None:
            return fault
        self._bind_aliases(fault.from_ns)  # in case the fault's `at_ns` is before its `from_ns`
        return aliases.bind_aliases(fault, self._aliases_at[fault.from_ns])

    def _arm(self, index: int) -> None:
        fault = self._fault(index)
        if fault.trigger is not None:
            self._triggers.add(index, fault.trigger)
            if fault.within_ns:
                from_ns = self.backend.now_ns() if fault.episode else fault.from_ns or 0
                self._windows.add(from_ns + fault.within_ns, EXPIRE, index)

    def _expire(self, index: int) -> None:
        if self.stages is not None and self.plan.faults[index].episode:
            self.stages.skip_stage_of(index)
        elif index in self._triggers.waiting():
            self._triggers.forget(index)
            self._note_not_begun(index, "did not fire")

    # -- beginning a fault

    def _begin(self, index: int, now_ns: int, trigger_node: int | None) -> None:
        planned = self.plan.faults[index]
        if planned.spares_locks and self._waits_for_locks(index, now_ns, trigger_node):
            return
        self._cancel_verification(f"fault {index} ({planned.kind}) began")
        if awaits_catch_up(planned):
            self._until_caught_up.add(index)
        # Find this node first: the injection may change which nodes the target selects.
        event_node = self._event_node(index, trigger_node) if planned.name else None
        super()._begin(index, now_ns, trigger_node)
        if index in self._active and planned.kind in halted_nodes.DISK_ERRORS:
            self._disk_errors.begin(index, self._active[index].targets)
        if index in self._active and planned.least_ns and planned.until:
            self._windows.add(now_ns + planned.least_ns, ARM_END, index)
        elif index in self._active:
            self._await_end(index, now_ns)
        if event_node is not None:
            self._observe_event(event_node, ANY_ROLE, FAULT + planned.name, slot=0, now_ns=now_ns)

    def _waits_for_locks(self, index: int, now_ns: int, trigger_node: int | None) -> bool:
        """Postpones or widens the kill, if its agents hold locks that it must spare."""
        if self.stages is None or self.nodes.agents is None:
            return False
        aimed = self._aimed_at_agents(index)
        kill = aimed.fault if aimed else self._fault(index)
        pids = pids_in(kill.params.get(PROCESSES, ""))
        held = [lock for pid in pids for lock in self.nodes.agents.held_locks(pid)]
        moment = self._lock_watch.moment_for(index, kill, held)
        if moment == Moment.TOO_EARLY:
            self._triggered_by[index] = trigger_node or 0
            self._due.add(now_ns + LOOK_AGAIN_NS, BEGIN, index)
        elif moment == Moment.NEVER and not self.nodes.crash_stop:
            self.stages.aimed[index] = on_whole_program(kill)
        return moment == Moment.TOO_EARLY

    def _event_node(self, index: int, trigger_node: int | None) -> int:
        """The node to which the event ``fault:NAME`` belongs: a target, preferably the one that fired the trigger."""
        targets, _ = self._targets(index, trigger_node)
        if trigger_node is not None and (trigger_node in targets or not targets):
            return trigger_node
        return targets[0] if targets else 0  # a fault on the whole cluster counts for the first node

    def _await_end(self, index: int, now_ns: int) -> None:
        """Start watching for whatever ends the fault before its duration is over."""
        fault = self._fault(index)
        if fault.kind == VERIFY or fault.until == VERIFIED:
            self._cancel_verification(f"fault {index} ({fault.kind}) began its own")
            self._verifying = index
            self._next_sample_ns = _next_grid_ns(now_ns)
            self._verify()
        elif event_of(fault.until) == SERVED:
            self._awaiting_success[index] = None
            self._next_sample_ns = _next_grid_ns(now_ns)
        elif fault.until is not None:
            self._end_triggers.add(index, fault.until)
            self._pace_load()

    # -- verification

    def _verify(self) -> None:
        """Start the pending verification once no fault is active, or check whether the running one has finished."""
        if self._verifying is None:
            return
        active = self._active[self._verifying]
        if self.verification.running:
            evidence = self.verification.poll()
            if evidence is not None:
                self._end_verification(evidence)
        elif all(self._allows_verification(other, active) for other in self._active.values()):
            if exited := self.verification.exited():
                names = tuple(self.nodes.names(exited))
                self._write("note", UNPLANNED, "restart", names, self.nodes.restart(exited, active))
            if active.fault.kind == VERIFY:
                self.verification.start(active.targets, active.fault.duration_ns)
            else:
                everyone = [view.id for view in self.backend.agents()]
                self.verification.start(everyone, self.verification.default_limit_ns + DEAD_CONNECTION_NS)

    def _allows_verification(self, other: Active, verifying: Active) -> bool:
        """An episode's verification cannot wait for the faults that last throughout the run."""
        is_background = not other.fault.episode and other.fault.duration_ns == UNTIL_THE_END
        return other is verifying or bool(verifying.fault.episode and is_background)

    def _cancel_verification(self, why: str) -> None:
        if self._verifying is not None:
            self._end_verification(self.verification.cancel(why))

    def _end_verification(self, evidence: Evidence) -> None:
        assert self._verifying is not None
        active = self._active[self._verifying]
        self._verifying = None
        if active.fault.kind == VERIFY:
            del self._active[active.index]
            self._due.cancel(END, active.index)
            self._write("note", active.index, VERIFY, active.names, evidence)
        else:
            self._write("note", UNPLANNED, VERIFY, active.names, evidence | {DEAD_CONNECTIONS: list(active.names)})
            self._end(active.index)
        self._set_leader_polling(refresh=True)
        if self.verification.failed:
            self._due.clear()
            self._windows.clear()

    def _record_row(self, edge: Edge, index: int, kind: str, names: tuple[str, ...], evidence: Evidence) -> None:
        self._write("note" if kind == VERIFY else edge, index, kind, names, evidence)

    # -- sampling the clients' reports

    def _needs_samples(self) -> bool:
        return bool(self._awaiting_success) or self._verifying is not None

    def _sample(self, now_ns: int) -> None:
        """Advance the verification, and end each fault with ``until: served`` during which a write has succeeded."""
        self._next_sample_ns = _next_grid_ns(now_ns)
        self._verify()
        totals = self._client_totals()
        if totals:
            for index, before in list(self._awaiting_success.items()):
                if _reads_until_answered(self.plan.faults[index]):
                    self._end_if_answered(index, now_ns)
                elif before is not None and successes(totals) > before:
                    self._end_soon(index, now_ns)
                elif before is None and now_ns >= self._active[index].begun_ns + REPORT_DELAY_NS:
                    self._awaiting_success[index] = successes(totals)

    def _end_if_answered(self, index: int, now_ns: int) -> None:
        if str(index) in cast(ClientHost, self.backend).client_report().get("surges", ()):
            self._end_soon(index, now_ns)

    def _client_totals(self) -> Mapping[str, int]:
        report = self.backend.client_report() if isinstance(self.backend, ClientHost) else {}
        return {name: count for name, count in report.items() if isinstance(count, int)}

    # -- ending a fault

    def _end_soon(self, index: int, now_ns: int) -> None:
        """The fault's ``until`` has fired: end it now, or after its ``linger_ns``."""
        active = self._active[index]
        self._awaiting_success.pop(index, None)
        self.waited_ns[index] = now_ns - active.begun_ns
        self._set_leader_polling(refresh=True)
        if active.fault.linger_ns:
            self._due.add(now_ns + active.fault.linger_ns, END, index)
        else:
            self._end(index)

    def _time_is_up(self, index: int) -> None:
        active = self._active.get(index)
        if active is not None and awaits_catch_up(active.fault) and index not in self.waited_ns:
            self.seems_stuck = True
            if has_trait(active.fault.kind, Trait.RESTARTS):
                self.nodes.crash_stop.update(active.targets)
        super()._time_is_up(index)

    def _heal(self, active: Active) -> Evidence:
        evidence = super()._heal(active)
        if active.fault.until in (None, VERIFIED) or active.index in self.waited_ns:
            return evidence
        if active.index in self._given_up:
            return evidence | {MISSED_UNTIL: OTHERS_WENT_ON}
        return evidence | {MISSED_UNTIL: LOAD_ENDED if self._is_healing else LIMIT_REACHED}

    def _end(self, index: int) -> None:
        if self.plan.faults[index].kind == VERIFY and isinstance(self.backend, ClientHost):
            return  # a verify step's duration is a timeout that counts from the start of the verification
        if index == self._verifying and self.plan.faults[index].kind != VERIFY:
            self._cancel_verification("its fault ended")  # which calls this method again
            return
        active = self._active.get(index)
        super()._end(index)
        self._disk_errors.end(index, self.backend.now_ns())
        if active is not None:
            self.verification.note_fault(active)
        if self.plan.faults[index].until is not None:
            self._end_triggers.forget(index)
            self._awaiting_success.pop(index, None)
            self._due.cancel(END, index)
            self._windows.cancel(ARM_END, index)
            self._pace_load()
        if active is not None and active.fault.name and not self._is_healing:
            event = FAULT + active.fault.name + ENDED
            self._observe_event(next(iter(active.targets), 0), ANY_ROLE, event, slot=0, now_ns=self.backend.now_ns())
