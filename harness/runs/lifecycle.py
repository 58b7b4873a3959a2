"""Starts and stops the programs that a system file describes, and writes the notes that the checkers expect of that.

The procedures for a ``System`` and for a ``Consensus`` both use it. They differ in how they tell that the nodes are
ready, and in what happens between the start and the stop.
"""

from collections.abc import Mapping, Sequence
from typing import Any, cast

import msgspec

from harness.backends.contract import BackendError, BlackBoxBackend, HasDisks
from harness.backends.output import FIRST_BYTES
from harness.backends.startup import SetUp
from harness.errors import UserError
from harness.programs.checks.data_elsewhere import DISK_FAULTS
from harness.programs.checks.facts import READY_NOTE
from harness.record.rows import CHANGED_FILES, NOT_TESTED, FaultEvent
from harness.record.unstarted import NOTE as UNSTARTED
from harness.runs.opened_files import planned_cluster
from harness.runs.run import Run
from harness.runs.scheduling import check_targets, unavailable_kinds
from harness.systems.launching.container import image_digests
from harness.systems.launching.trusted import trust_in, trusted_programs
from harness.systems.loading import declared
from harness.systems.loading.from_plan import system_of, system_used
from harness.systems.loading.hooks import roles_of, trusted_names
from harness.systems.validation.ineffective_settings import check_server_version
from harness.text.times import planned_span
from nemesis.backend_interface import Evidence
from nemesis.faults.clients import ClientHost
from nemesis.plan import SECOND, Plan
from nemesis.plan.client_script import SKIPPED_CALLS
from nemesis.suggest import did_you_mean

CLIENTS_START_NS = 30 * SECOND


def validate_system(plan: Plan) -> None:
    """Raises UserError if the plan's system cannot run here, or lacks something that the plan uses."""
    system = system_of(plan)
    image_digests(system_used(plan), system)
    check_server_version(system)
    if trusted_names(system):
        trust_in(system, planned_cluster(plan, system))
    for index, fault in enumerate(plan.faults):
        name = str(fault.params.get("name", ""))
        actions = system.actions
        if fault.kind == "action" and name not in actions:
            known = f"it has {', '.join(actions)}" if actions else "it declares none"
            raise UserError(f"faults[{index}]: the system has no action {name!r}{did_you_mean(name, actions)}; {known}")


class Lifecycle:
    """A procedure calls ``declare``, ``start_backend``, ``start_clients``, ``nodes_are_ready`` and ``stop``."""

    def __init__(self, run: Run, is_strict: bool = False) -> None:
        """``is_strict`` applies to the search for data outside the disks; see ``backends/stray_data.py``."""
        self._run = run
        self._backend = cast(BlackBoxBackend, run.backend)
        self._system = self._backend.system
        self.set_up = SetUp(self._system, self._backend, run.directory, run.plan.cluster.shared_localhost, is_strict)
        run.fault_listeners.append(self._watch_other_files)

    def _watch_other_files(self, row: FaultEvent) -> None:
        """Watch for files that a node reads from outside its disk after a disk fault, which cannot reach them."""
        if row.edge == "begin" and row.kind in DISK_FAULTS:
            self.set_up.before_restart(name for name in row.targets if name in self._run.names)

    def should_record(self, kind: str, names: tuple[str, ...], evidence: Evidence) -> bool:
        """Pass exits during the start to the code that waits for the nodes.

        The note "background" says that a node's command has exited, but has left processes running.
        """
        if self._run.phase == "start" and kind in ("exit", "background"):
            self.set_up.record_exit(kind, names[0], evidence)
        return kind != "background" or self._run.phase != "stop"  # at shutdown, a node's processes exit in any order

    # -- the start

    def declare(self, quorums: Sequence[tuple[list[str], int]]) -> None:
        """Record what the system file tells the checkers. Raises UserError for a fault on an unknown target."""
        run, system, cluster = self._run, self._system, self._backend.cluster
        run.note(declared.NOTE, (), msgspec.to_builtins(declared.declared_by(system)))
        check_targets(run.plan, system, cluster)
        if quorums:
            run.note(declared.QUORUM_NOTE, (), {"quorums": quorums})
        if system.agreement and roles_of(system):
            run.note(declared.ROLES_NOTE, (), {node.name: node.role for node in cluster.nodes})
        if trusted := trusted_programs(system, cluster):
            run.note(declared.TRUSTED_NOTE, (), dict(trusted))
        if missing := unavailable_kinds(run.plan, system, self._backend.unsupported_kinds()):
            run.note(NOT_TESTED, (), missing)

    def start_backend(self) -> None:
        """This also starts the nodes that wait for nothing."""
        try:
            self._backend.start()
        except BackendError as error:
            raise self.set_up.not_started(error) from error

    def start_nodes(self, numbers: list[int]) -> None:
        """Start nodes that have waited for others."""
        try:
            started = self._backend.restart(numbers)
        except BackendError as error:
            raise self.set_up.not_started(error) from error
        for name, evidence in started.items():
            if "error" in evidence:
                raise self.set_up.not_started(BackendError(f"{name} did not start: {evidence['error']}"))

    def start_clients(self, workload: str) -> None:
        self._backend.start_clients(workload)
        if not self._run.wait_until(self._backend.clients.has_reported, CLIENTS_START_NS):
            raise BackendError(
                f"the process that runs the clients did not start within {planned_span(CLIENTS_START_NS)}; "
                "check that the system file loads quickly, and that the machine is not overloaded"
            )

    def nodes_are_ready(self) -> None:
        """From here on, an exit is a crash and no longer a failed start."""
        self._run.note(READY_NOTE, (), {})
        self.set_up.before_load()

    def end_first_boot(self) -> None:
        """Call this just before the first request."""
        if self._run.plan.durable_first_boot and isinstance(self._backend, HasDisks):
            self._backend.sync_disks()

    # -- the end

    def client_report(self) -> Mapping[str, Any]:
        backend = self._backend
        if isinstance(backend, ClientHost):
            return backend.client_report()
        return backend.client_totals() or {}

    def stop(self) -> None:
        """After an interrupt the nodes get no time to shut down: closing the backend kills them."""
        run = self._run
        for process in self.set_up.silent_dependencies():
            run.note(declared.SILENT_NOTE, (process,), {})
        if run.plan.final_power_cut and (changed := self.set_up.nodes_that_changed_files()):
            run.note(CHANGED_FILES, tuple(changed), {})
        run.note("disks", run.names, self.set_up.disks())
        self._note_client_report()
        if floods := self.set_up.nodes_with_truncated_logs():
            run.note("flood", tuple(floods), {"first_bytes": FIRST_BYTES})
        if not run.interrupted:
            self._backend.stop_agents()

    def _note_client_report(self) -> None:
        run, report = self._run, self.client_report()
        if unstarted := report.get(UNSTARTED):
            run.note(UNSTARTED, (), unstarted)
        if skipped := report.get(SKIPPED_CALLS):
            run.note(SKIPPED_CALLS, (), {"calls": skipped})
        if unread := report.get("unread"):
            run.note("unread", (), {"changes": unread})
        if remarks := report.get("remarks"):
            run.note("client_remarks", (), {"remarks": remarks})
