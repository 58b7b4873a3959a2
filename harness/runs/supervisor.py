"""Restarts a process that exits while its dependency is faulty, as systemd, Docker or Kubernetes would.

An exit has a *cause* if a fault has hit one of the process's dependencies, or its own connections, within the time for
recovery. A process that started after that fault must exit while it is still starting. The cause is recorded with the
exit, which the check ``crashes`` excuses if the fault has reached the process. A crash loop outlasts the time for
recovery, and so ends with an exit without a cause.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from msgspec.structs import replace

from harness.backends.contract import BlackBoxBackend
from harness.programs.checks.excused_exits import START_NS
from harness.programs.checks.exposure import AFFECTS_ONLY_CLIENTS
from harness.programs.checks.facts import EXIT_CAUSE, FIRST_BOOT, KEPT_DOWN_BY, node_of, starts
from harness.record.rows import FaultEvent
from harness.systems.launching.placement import service_of
from harness.systems.launching.restart_policy import forbidding_policy, restart_delay_ns
from harness.systems.launching.trusted import trusted_programs
from harness.systems.service import Service
from nemesis.backend_interface import Evidence
from nemesis.faults import Trait, kinds_with
from nemesis.plan import SECOND, Plan
from nemesis.scheduling.chained_scheduler import ChainedScheduler

FIRST_DELAY_NS = SECOND // 4
"""Without a restart policy. The delay doubles with each failed start, up to a quarter of the time for recovery."""
FIRST_BOOT_RETRIES = 4
"""Counted from when the trusted services listen, because they may still refuse requests for a while."""
FIRST_BOOT_PROOF_NS = SECOND
STOPS_PROCESSES = kinds_with(Trait.RESTARTS)
BREAKS_CONNECTIONS = kinds_with(Trait.DELAYS_MESSAGES | Trait.ISOLATES | Trait.INTERRUPTS)
"""A paused process finds that its requests have timed out, or that its sessions have expired."""


class SupervisedRun(Protocol):
    """What the supervisor needs of ``run.Run``."""

    plan: Plan
    phase: str
    scheduler: ChainedScheduler
    step_backend: Callable[[int], None]

    def note(self, kind: str, names: tuple[str, ...], evidence: Evidence) -> None: ...

    def wait_until(self, done: Callable[[], bool], bound_ns: int) -> bool: ...


@runtime_checkable
class SeesRequests(Protocol):
    def services_used_by(self, node: str) -> set[str]:
        """The nodes to which this one has sent a request."""


@dataclass
class _Fault:
    begin: FaultEvent
    ended_ns: float = math.inf


@dataclass
class _Node:
    number: int
    service: Service
    dependencies: set[str]
    """The nodes that its service declares."""
    started_ns: int = 0
    due_ns: int | None = None
    """When to restart it."""
    failed_starts: int = 0
    restarts: int = 0
    """Since the harness itself last started it."""
    has_exited: bool = False
    first_boot_retries: int = 0

    def forbids_restart(self, code: int | None) -> str:
        return forbidding_policy(self.service, code, self.restarts)

    @property
    def keeps_delays(self) -> bool:
        """Shorter ones would use up its attempts, or contradict its file."""
        return bool(self.service.max_restarts or self.service.restart_delay_s)


class Supervisor:
    """All times are on the record's clock."""

    def __init__(self, run: SupervisedRun, backend: BlackBoxBackend) -> None:
        self._run = run
        self._backend = backend
        self._trusted = trusted_programs(backend.system, backend.cluster)
        self._recovery_ns = max(run.plan.settle_ns, int(backend.system.quiet_s * SECOND))
        self._longest_delay_ns = max(FIRST_DELAY_NS, self._recovery_ns // 4)
        self._first_exit_ns: int | None = None
        self._faults: dict[int, _Fault] = {}
        self._nodes: dict[str, _Node] = {}
        for node in backend.cluster.nodes:
            service = service_of(backend.system, node)
            declared = {other.name for other in backend.cluster.nodes if other.service in service.depends_on}
            if self._trusted or service.restart:
                self._nodes[node.name] = _Node(node.number, service, declared)

    def retries_first_boot(self, process: str, evidence: Evidence) -> bool:
        """Take an exit before the load, when the dependencies are starting too. Returns whether it will be restarted."""
        node = self._supervised(process)
        if node is None or node.forbids_restart(evidence.get("code")):
            return False
        if not (self._trusted or node.dependencies or node.service.restart):
            return False
        now_ns = self._backend.record_ns()
        self._first_exit_ns = self._first_exit_ns or now_ns
        if not node.service.restart and all(self._backend.listening(node_of(program)) for program in self._trusted):
            node.first_boot_retries += 1
        is_late = now_ns + self._delay_ns(node) - self._first_exit_ns > self._backend.system.start_timeout_s * SECOND
        if is_late or node.first_boot_retries > FIRST_BOOT_RETRIES:
            return False
        self._back_off(node, now_ns)
        return True

    def observe(self, row: FaultEvent) -> FaultEvent:
        """Take each row of the fault log, and return the row to record."""
        if row.kind == "exit" and self._run.phase != "stop":
            return replace(row, evidence=row.evidence | self._on_exit(row))
        if row.edge == "begin":
            self._faults[row.fault] = _Fault(row)
        elif row.edge == "end" and row.fault in self._faults:
            self._on_fault_end(self._faults[row.fault], row.time_ns)
        stops_nodes = row.edge == "begin" and row.kind in STOPS_PROCESSES and "process" not in row.evidence
        for name, node in self._nodes.items():
            if stops_nodes and name in row.targets:  # the end of that fault starts it
                self._schedule(node, None)
            elif row.is_planned and starts(row, name):
                node.restarts = 0
                node.started_ns = row.time_ns
            elif row.kind in ("restart", "heal") and name in row.targets and node.due_ns is not None:
                node.started_ns = row.time_ns
                self._schedule(node, None)
        return row

    def step(self, longest_ns: int) -> None:
        """Let time pass, and restart what is due."""
        backend = self._backend
        waits_ns = [node.due_ns - backend.record_ns() for node in self._nodes.values() if node.due_ns is not None]
        self._run.step_backend(max(0, min([longest_ns, *waits_ns])))
        for name, node in self._nodes.items():
            if node.due_ns is not None and node.due_ns <= backend.record_ns() and self._run.phase != "stop":
                self._schedule(node, None)
                node.started_ns = backend.record_ns()
                self._run.note("restart", (name,), backend.restart([node.number]))

    def await_first_boot(self) -> None:
        self._await_uptime(FIRST_BOOT_PROOF_NS, int(self._backend.system.start_timeout_s * SECOND))
        for node in self._nodes.values():
            node.has_exited = False
            node.failed_starts = 0

    def await_stable_processes(self) -> None:
        """Wait until the restarted processes are past their start, so that no crash loop goes unnoticed."""
        self._await_uptime(START_NS, 2 * self._recovery_ns)

    def _await_uptime(self, uptime_ns: int, limit_ns: int) -> None:
        def are_stable() -> bool:
            latest_ns = self._backend.record_ns() - uptime_ns
            restarted = (node for node in self._nodes.values() if node.has_exited)
            return all(node.due_ns is None and node.started_ns <= latest_ns for node in restarted)

        self._run.wait_until(are_stable, limit_ns + uptime_ns)

    def _supervised(self, process: str) -> _Node | None:
        return None if process in self._trusted else self._nodes.get(node_of(process))

    def _on_exit(self, row: FaultEvent) -> Evidence:
        process = row.targets[0]
        node = self._supervised(process)
        if node is None or "bug" in row.evidence:
            return {}
        if self._run.phase == "start":  # ``retries_first_boot`` has decided
            return {} if node.due_ns is None else {EXIT_CAUSE: FIRST_BOOT}
        cause = self._cause(node_of(process), row.time_ns)
        if policy := node.forbids_restart(row.evidence.get("code")):
            return {KEPT_DOWN_BY: policy} if cause else {}
        if cause or node.service.restart:
            self._back_off(node, row.time_ns)
        return {EXIT_CAUSE: cause.kind} if cause else {}

    def _cause(self, name: str, now_ns: int) -> FaultEvent | None:
        started_ns = self._nodes[name].started_ns
        is_starting = now_ns - started_ns <= START_NS
        for fault in reversed(self._faults.values()):
            is_recent = now_ns <= fault.ended_ns + self._recovery_ns
            if is_recent and (is_starting or started_ns <= fault.ended_ns) and self._disturbs(fault.begin, name):
                return fault.begin
        return None

    def _disturbs(self, fault: FaultEvent, name: str) -> bool:
        """Whether the fault hits a dependency of this node, or the connections to one."""
        dependencies = self._nodes[name].dependencies | set(map(node_of, self._trusted))
        if isinstance(self._backend, SeesRequests):
            dependencies |= self._backend.services_used_by(name)
        if not dependencies or fault.kind in AFFECTS_ONLY_CLIENTS or "nobody" in fault.evidence:
            return False
        if fault.kind in BREAKS_CONNECTIONS and (name in fault.targets or not fault.targets):
            return True
        if name in fault.targets and name in dependencies:  # it shares its node with a trusted process
            return "process" not in fault.evidence or f"{name}.{fault.evidence['process']}" in self._trusted
        return not dependencies.isdisjoint(fault.targets)

    def _on_fault_end(self, fault: _Fault, now_ns: int) -> None:
        """Forget the backoff, which would otherwise use up the application's time for recovery."""
        fault.ended_ns = now_ns
        for name, node in self._nodes.items():
            if not node.failed_starts or node.service.restart_delay_s or not self._disturbs(fault.begin, name):
                continue
            if not node.keeps_delays:
                node.failed_starts = 0
            if node.due_ns is not None:
                self._schedule(node, min(node.due_ns, now_ns + min(self._delay_ns(node), self._longest_delay_ns)))

    def _back_off(self, node: _Node, now_ns: int) -> None:
        if now_ns - node.started_ns > START_NS:
            node.failed_starts = 0
        node.has_exited = True
        self._schedule(node, now_ns + self._delay_ns(node))
        node.failed_starts += 1
        node.restarts += 1

    def _delay_ns(self, node: _Node) -> int:
        if not node.service.restart:
            return min(FIRST_DELAY_NS << node.failed_starts, self._longest_delay_ns)
        delay_ns = restart_delay_ns(node.service, node.failed_starts)
        return delay_ns if node.keeps_delays else min(delay_ns, self._longest_delay_ns)

    def _schedule(self, node: _Node, due_ns: int | None) -> None:
        node.due_ns = due_ns
        self._run.scheduler.nodes.returning = {one.number for one in self._nodes.values() if one.due_ns is not None}
