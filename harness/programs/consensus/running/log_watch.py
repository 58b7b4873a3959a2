"""The part of a run that follows the printed log, whether the load only submits values or has clients.

It starts the roles in order, hands the printed steps to the scheduler, and at the end waits for the learners.
"""

import re
from collections.abc import Callable
from typing import Protocol, cast

import msgspec

from harness.backends.contract import BlackBoxBackend, LimitReached, Lull
from harness.checkers.case import Case
from harness.errors import UserError
from harness.host import procfs
from harness.programs.consensus.checkers import acknowledged
from harness.programs.consensus.checkers.busiest_writer import WRITES_NOTE
from harness.programs.consensus.checkers.crashed_agents import ALIVE_NOTE
from harness.programs.consensus.checkers.flood_notes import SPACED_NOTE, UNCALMED_NOTE
from harness.programs.consensus.checkers.liveness import TOO_COSTLY_NOTE, Liveness, probing_ns
from harness.programs.consensus.checkers.printed_record import REDIRECTED_NOTE, record_of
from harness.programs.consensus.checkers.quiet_periods import TCP_NOTE
from harness.programs.consensus.fault_model import admits_storms, fault_model
from harness.programs.consensus.missing_declarations import missing_declarations
from harness.programs.consensus.running.agent_directory import FollowsPipes, ObservedAgents
from harness.programs.consensus.running.early_violation import EarlyViolation
from harness.programs.consensus.running.floods import (
    CALLS_AFTER_FAULTS,
    CALLS_BEFORE_SPACING,
    CALLS_PER_DECISION,
    CALLS_UNDER_FAULTS,
    FLOOD_NOTE,
    Flood,
    Floods,
    Traffic,
)
from harness.programs.consensus.running.members import Members
from harness.programs.consensus.running.overtime import Overtime
from harness.programs.consensus.strategy.time_scale import TimeScale
from harness.programs.consensus.system import CATCH_UP, NOTE, PROGRESS, Declaration, load_hook
from harness.programs.consensus.trial import pace
from harness.record.rows import FaultEvent
from harness.runs.lifecycle import Lifecycle, validate_system
from harness.runs.run import Run
from harness.runs.scheduling import distinct_faults
from harness.system_kind import kind_declared_by, kind_for
from harness.systems.loading.from_plan import system_of, system_used
from harness.systems.loading.hooks import client_nodes, client_roles
from harness.systems.printed_log import LOG_MEMBERS
from harness.systems.system import System
from harness.text.times import span
from nemesis.faults import KINDS, Fault, Trait, has_trait
from nemesis.faults.children import children_of
from nemesis.plan import MILLISECOND, SECOND, Pace, Plan, members
from nemesis.recovery.deadline import Deadline
from nemesis.scheduling.agent_faults import may_mean_agents
from nemesis.scheduling.chained_scheduler import GRID_NS
from nemesis.scheduling.episodes.ballots import Declared
from nemesis.targets import depends_on_leader
from nemesis.targets.agents import AGENTS, names_in
from nemesis.triggers import event_of
from nemesis.triggers.printed_steps import ACCEPTED, LEARNED, PROMISED, pattern_for

MAX_BUSY_NS = 3 * SECOND
"""How long the start of a role may keep its processes busy. One that polls never falls idle."""
PAUSE_NS: int = 250 * MILLISECOND
FIRST_POLL_NS = 500 * MILLISECOND
MAX_RECOVERIES = 5
"""While a backlog shrinks, the run goes on for at most this multiple of the recovery time."""
MAX_WAIT_CALLS = 120_000
"""Beyond `recovery_s`, the wait may cost as much as three long runs. It is likely to end in a finding."""


class CountsCalls(Protocol):
    marked_messages: int
    lull: Callable[[], Lull | None]
    skipped_poll_ns: int
    space_repeats: Callable[[int], None]

    def calls_so_far(self) -> int: ...


def validate_steps(plan: Plan) -> None:
    """Raises UserError if the plan waits for steps that its system does not print."""
    system = system_of(plan)
    if kind_declared_by(system) is not kind_for(plan):
        raise UserError("this plan was made for a system file with other declarations; pass it with --plan")
    validate_system(plan)
    nodes = dict(members(plan.cluster))
    for index, fault in distinct_faults(plan, "target", "from_ns", "trigger", "until"):
        unknown = set(names_in(fault.target)).difference(nodes)
        if unknown and fault.from_ns is None and not _prints_names(system):
            raise UserError(f"faults[{index}].target: to name {min(unknown)}, add the group `agent` to `learned`")
        for event in map(event_of, (fault.trigger, fault.until)):
            if (pattern := pattern_for(event)) and not getattr(system, pattern):
                raise UserError(f"faults[{index}]: {event} needs the pattern `{pattern}` in the system file")


def _prints_names(system: System) -> bool:
    """Otherwise a single node is one agent, whatever it forks."""
    return any(
        "agent" in re.compile(pattern).groupindex for pattern in (system.learned, system.promised, system.accepted)
    )


def _needs_pipes(fault: Fault) -> bool:
    """Whether the fault depends on who writes to whom within one program."""
    return may_mean_agents(fault) and (KINDS[fault.kind].device == "link" or depends_on_leader(fault.target, it=None))


class LogWatch:
    def __init__(self, run: Run, lifecycle: Lifecycle) -> None:
        self._run = run
        self._lifecycle = lifecycle
        self._backend = cast(BlackBoxBackend, run.backend)
        self._system = self._backend.system
        self._cluster = self._backend.cluster
        self.model = fault_model(self._system, self._cluster)
        crash_stop = (node.number for node in self._cluster.nodes if node.name not in self.model.restarting)
        run.scheduler.nodes.crash_stop.update(crash_stop)
        has_agents = self.model.is_one_program and _prints_names(self._system)
        self._agents = ObservedAgents(self._backend, run.directory) if has_agents else None
        run.scheduler.nodes.agents = self._agents
        self._members = Members(run)
        run.fault_listeners.append(self._members.follow_fault)
        run.fault_listeners.append(self._count_restarts)
        if run.plan.strategy == pace.SCENARIO:
            run.fault_listeners.append(self._bypass_absent_nodes)
        self._restarts = 0
        self._gone: set[int] = set()
        """The nodes that are down for good."""
        self.probing_ns = probing_ns(run.plan, len(client_nodes(self._system, self._cluster)))
        self.early_violation = EarlyViolation(run, self._load_calls)
        self._floods = Floods(run.plan.settle_ns, self._count_decisions)
        self._overtime = Overtime(run, self.case)
        self._marked_messages = 0
        self._is_flooded = False
        self._may_space_repeats = "drop" in self.model.kinds
        """A program that must survive loss cannot depend on how many equal datagrams arrive."""
        if run.is_deterministic and run.plan.pace and run.plan.virtual.max_calls:
            run.step_listeners.append(self._look_for_flood)
        self._polled_grid = 0
        self._has_noted_tcp = False
        self._calls_before_load = 0
        self._calls_of_first_election = 0
        self._has_overdue_debt = False
        self.has_debts = False
        """Whether a learner still lacked something when the wait for it ended."""

    # -- the start

    def follow_steps(self) -> None:
        """Call this when the backend has started, and before the nodes do."""
        if any(fault.episode for fault in self._run.plan.faults):
            self._run.scheduler.follow_steps(self._declared_steps())
        needs_pipes = self._agents is not None and any(map(_needs_pipes, self._run.plan.faults))
        if needs_pipes and isinstance(self._backend, FollowsPipes):
            self._backend.follow_pipes(self._system.accepted)

    def start_roles(self) -> None:
        *earlier, last = self._stages()
        for stage in earlier:
            self._lifecycle.start_nodes(stage)
            self.let_start()
        self._lifecycle.start_nodes(last)

    def begin_watching(self) -> None:
        if poll_ns := self._run.is_deterministic and self._run.plan.virtual.poll_ns:
            self._polled_grid = self._backend.record_ns() // poll_ns
        self._calls_before_load = self._calls()

    def _declared_steps(self) -> Declared:
        system = self._system
        patterns = {kind: pattern for kind in (LEARNED, PROMISED, ACCEPTED) if (pattern := getattr(system, kind))}
        roles = tuple(system.learner_roles)
        return Declared(
            self.model,
            patterns,
            system.acceptors,
            system.vote_quorum,
            roles,
            system.single_decree,
            claims_catch_up=CATCH_UP not in system.waived,
        )

    def _calls(self) -> int:
        """The system calls so far. Only virtual time counts them."""
        return cast(CountsCalls, self._backend).calls_so_far() if self._run.is_deterministic else 0

    def _load_calls(self) -> int:
        return self._calls() - self._calls_before_load

    def note_declaration(self) -> None:
        run, system = self._run, self._system
        copied = {name: getattr(system, name) for name in Declaration.__struct_fields__ if name in LOG_MEMBERS}
        declaration = Declaration(
            roles={node.name: node.role for node in self._cluster.nodes},
            has_load=bool(load_hook(system)),
            takers=tuple(node.name for node in client_nodes(system, self._cluster)),
            needed=self.model.needed,
            is_real_time=not run.is_deterministic,
            fault_model=self.model.in_words(),
            kinds=self.model.applicable_kinds,
            has_clients=system_used(run.plan).has_clients,
            gets_storms=admits_storms(run.plan),
            unchecked=missing_declarations(run.plan),
            **copied,
        )
        run.note(NOTE, (), msgspec.to_builtins(declaration))

    def _stages(self) -> list[list[int]]:
        """The roles that take values start last. If they are unknown, all start together, so that none is late."""
        takers = client_roles(self._system)
        nodes = self._cluster.nodes
        if not takers or not self._system.start_delay_s:
            return [[node.number for node in nodes]]
        stages = [(role,) for role in self.model.roles if role not in takers]
        return [[node.number for node in nodes if node.role in roles] for roles in (*stages, takers)]

    def let_start(self) -> None:
        """In real time, also wait a while for the programs to fall idle."""
        self._run.sleep(int(self._system.start_delay_s * SECOND))
        for _ in range(MAX_BUSY_NS // PAUSE_NS):
            if not any(procfs.is_busy(pid) for name in self._run.names for pid in self._backend.processes(name)):
                break
            self._run.sleep(PAUSE_NS)
        if self._lifecycle.set_up.ended:
            self._lifecycle.set_up.must_be_ready()

    # -- the faults

    def should_end_early(self) -> bool:
        """Whether the episodes are over or stuck, all programs have ended, the load has cost enough, or a rule is broken.

        It looks at the last three only on the grid, whose times are the same in every replay.
        """
        virtual = self._run.plan.virtual
        scheduler = self._run.scheduler
        if self._is_flooded:
            self._floods.start_over()
            return True
        if scheduler.seems_stuck or (scheduler.is_finished() and not virtual.outlasts_episodes):
            return True
        grid_ns = virtual.poll_ns or GRID_NS
        grid = self._backend.record_ns() // grid_ns
        skipped_ns = cast(CountsCalls, self._backend).skipped_poll_ns if self._run.is_deterministic else None
        if grid == self._polled_grid or grid * grid_ns == skipped_ns:
            return False
        self._polled_grid = grid
        self.avoid_dead_nodes()
        cost = self._cost()
        is_spent = self._overtime.ends_faults(cost) if virtual.usual_end_ns else 0 < virtual.max_calls < cost
        is_late = 0 < virtual.closing_ns <= self._backend.now_ns()
        if (is_spent or is_late) and scheduler.skip_to_closing():
            is_spent = False
        return len(self._gone) == len(self._run.names) or is_spent or self.early_violation.ends_faults()

    def skip_idle_polls(self) -> None:
        """Each poll interrupts the programs. Call this if the clients' reports do not matter during the load."""
        cast(CountsCalls, self._backend).lull = self._lull

    def _lull(self) -> Lull | None:
        """For how long ``should_end_early`` would find nothing to do."""
        run, virtual, scheduler = self._run, self._run.plan.virtual, self._run.scheduler
        if run.phase != "torture":
            return Lull() if run.is_sleeping else None
        is_electing = run.plan.pace and self._backend.now_ns() < run.plan.pace.start_ns
        if is_electing or scheduler.seems_stuck or scheduler.is_finished() or scheduler.nodes.gone() - self._gone:
            return None
        until_ns, calls = self.early_violation.next_look()
        until_ns = min([until_ns, *filter(None, (virtual.usual_end_ns, virtual.closing_ns))])
        if virtual.max_calls:
            calls = min(calls, virtual.max_calls - self._cost() + self._load_calls())
        return Lull(until_ns, calls + self._calls_before_load)

    def _cost(self) -> int:
        """The wait for the first value is free, or a slow election would leave nothing for the faults."""
        plan = self._run.plan
        calls = self._load_calls()
        if plan.pace and self._backend.now_ns() < plan.pace.start_ns:
            self._calls_of_first_election = calls
        return calls - self._calls_of_first_election + self._restarts * plan.virtual.restart_calls

    def _look_for_flood(self) -> None:
        """Ends the run with an exception if one outlasts the faults."""
        run = self._run
        messages = cast(CountsCalls, self._backend).marked_messages
        if messages == self._marked_messages or run.phase not in ("torture", "settle"):
            return
        self._marked_messages = messages
        has_healed = run.phase == "settle"
        traffic = Traffic(self._backend.now_ns(), messages, self._load_calls())
        if has_healed and self._may_space_repeats:
            if flood := self._floods.observe(traffic, CALLS_BEFORE_SPACING, CALLS_PER_DECISION):
                self._space_repeats(flood)
            return
        if has_healed:
            flood = self._floods.observe(traffic, CALLS_AFTER_FAULTS, CALLS_PER_DECISION)
        else:
            flood = self._floods.observe(traffic, CALLS_UNDER_FAULTS)
        if flood is None:
            return
        self._is_flooded = True
        run.note(FLOOD_NOTE, (), flood._asdict())
        if has_healed:
            self.early_violation.leave_if_failed()  # a run that has reached a limit reports no violation
            run.note(UNCALMED_NOTE, (), {})
            raise LimitReached(
                f"after the faults, the nodes sent each other {flood.messages:,} messages in {span(flood.duration_ns)} "
                "and hardly learned. That may be a livelock, but it costs too much to simulate for the recovery time "
                f"of {span(run.plan.settle_ns)}. If your program should recover sooner, declare recovery_s; "
                "to wait anyway, set virtual.max_calls to 0 in the run's plan"
            )

    def _space_repeats(self, flood: Flood) -> None:
        self._may_space_repeats = False
        gap_ns = TimeScale(self._run.plan.pace or Pace()).slowest_link_ns
        cast(CountsCalls, self._backend).space_repeats(gap_ns)
        self._run.note(SPACED_NOTE, (), flood._asdict() | {"gap_ns": gap_ns})

    def _count_decisions(self) -> int:
        with self._run.watchdog.paused():
            return len(record_of(self.case()).decisions)

    def count_writes(self) -> None:
        """Call this often during the load."""
        if self._agents is not None and not self._run.is_deterministic and self._run.plan.faults:
            self._agents.write_counts.sample(self._backend.now_ns())

    def _count_restarts(self, row: FaultEvent) -> None:
        if row.edge == "end" and has_trait(row.kind, Trait.RESTARTS):
            self._restarts += len(row.targets)

    def _bypass_absent_nodes(self, row: FaultEvent) -> None:
        """The remaining nodes can show a takeover only if they get the values."""
        if self._run.scheduler.plan.faults[row.fault].until is None:
            return
        absent = row.targets if row.edge == "begin" else ()
        numbers = (str(number) for number, name in enumerate(self._run.names) if name in absent)
        self._backend.send_to_clients(" ".join(["bypass", *numbers]))

    def avoid_dead_nodes(self) -> None:
        for number in sorted(self._run.scheduler.nodes.gone() - self._gone):
            self._gone.add(number)
            self._backend.send_to_clients(f"avoid {number}")

    # -- the end

    @property
    def is_worth_settling(self) -> bool:
        """A run of the trial that has waited in vain has shown all that it can, and its backlog would be costly."""
        run = self._run
        has_waited_in_vain = run.plan.strategy == pace.SCENARIO and not run.scheduler.is_finished()
        return run.on_track and not run.abandoned and not (has_waited_in_vain and run.scheduler.stages is not None)

    def await_learners(self, first_pause_ns: int = FIRST_POLL_NS) -> None:
        """Wait until the agents have made up for everything, or have had the time to."""
        run = self._run
        self.note_tcp()
        deadline = Deadline(self._backend, run.plan.settle_ns)
        waited_ns = 0
        affordable_ns = int(self._system.recovery_s * SECOND) + self.probing_ns
        calls_before = self._calls()
        while waited_ns < MAX_RECOVERIES * run.plan.settle_ns + run.plan.duration_ns + self.probing_ns:
            pause_ns = min(max(first_pause_ns, waited_ns), run.plan.settle_ns // 4)
            run.sleep(pause_ns)
            waited_ns += pause_ns
            if self._has_settled(waited_ns, deadline) or self.early_violation.ends_run(
                is_likely=self._has_overdue_debt
            ):
                break
            if waited_ns <= affordable_ns:
                calls_before = self._calls()
            elif run.plan.virtual.max_calls and self._calls() - calls_before > MAX_WAIT_CALLS:
                run.note(TOO_COSTLY_NOTE, (), {"waited_ns": waited_ns})
                break
        if starvation := deadline.starvation():
            run.note("settled", (), starvation)

    def note_tcp(self) -> None:
        if not self._has_noted_tcp and any(map(self._backend.listening, self._run.names)):
            self._has_noted_tcp = True
            self._run.note(TCP_NOTE, (), {})

    def note_living_nodes(self) -> bool:
        """Returns whether there are any."""
        run = self._run
        up = (view for view in self._backend.agents() if view.up)
        alive = {view.name: [child.pid for child in children_of(run.scheduler.nodes, view.id)] for view in up}
        self._members.note_removed_nodes()
        if self._agents is not None and self._agents.has_looked:
            run.note(AGENTS, (), self._agents.as_evidence())
        if self._agents is not None and (samples := self._agents.write_counts.samples):
            run.note(WRITES_NOTE, (), {"samples": msgspec.to_builtins(samples, str_keys=True)})
            samples.clear()
        run.note(ALIVE_NOTE, (), dict(alive))
        return bool(alive)

    def _has_settled(self, waited_ns: int, deadline: Deadline) -> bool:
        run = self._run
        self.has_debts = False
        if not self.note_living_nodes():
            return True
        with run.watchdog.paused():
            case = self.case()
            liveness = Liveness(case)
            debts = liveness.debts(PROGRESS) + liveness.debts(CATCH_UP)
            awaits_writes = acknowledged.awaits_writes(case)
        self.has_debts = bool(debts)
        self._has_overdue_debt = any(map(liveness.is_overdue, debts))
        record = liveness.record
        if record.values.conflicts:
            return True
        if not record.values.compared and waited_ns < run.plan.settle_ns + self.probing_ns:
            return False
        if debts and not run.is_deterministic and deadline.left_ns() > 0:  # other programs have held up the nodes
            return False
        if awaits_writes:
            return False
        now_ns = self._backend.now_ns()
        timed_out_ns = now_ns - run.plan.timing.operation_timeout_ns
        unanswered_ns = (request.time_ns for request in record.requests if request.learned_ns is None)
        is_waiting = any(timed_out_ns < sent_ns <= now_ns - waited_ns for sent_ns in unanswered_ns)
        is_waiting &= not record.declared.has_clients  # their history shows what became of each request
        return not is_waiting and all(map(liveness.is_overdue, debts))

    def case(self) -> Case:
        return self._run.case()

    def note_redirected_output(self) -> None:
        redirected = {name: self._backend.redirected_output(name) for name in self._run.names if self._run.on_track}
        if any(redirected.values()):
            self._run.note(REDIRECTED_NOTE, (), {name: names for name, names in redirected.items() if names})
