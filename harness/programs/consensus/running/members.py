"""Follows which nodes the operator's actions have taken out of service, for the checks of the log.

A removal that has raised may still take effect after its undo. But the log orders all changes: if the undisturbed
cluster has acknowledged a write that was sent after the removal had returned, the removal is settled.
"""

from typing import cast

from harness.programs.consensus.checkers.known_quorums import REMOVED_NOTE
from harness.record.rows import FaultEvent
from harness.runs.run import Run
from nemesis.faults import Trait, has_trait
from nemesis.faults.clients import ClientHost

_MAY_HOLD_UP_REQUEST = Trait.RESTARTS | Trait.ISOLATES | Trait.FREEZES | Trait.LOSES_PACKETS | Trait.RUNS_ACTION


class Members:
    def __init__(self, run: Run) -> None:
        self._run = run
        self._disturbances: set[int] = set()
        """The indexes of the active faults that may hold up a request."""
        self._calm_since_ns = 0
        self._outcomes: dict[str, str] = {}
        """The states of the actions at that time."""
        self._older_changes = 0
        """At most so many of the acknowledged changes were sent before that time."""

    def follow_fault(self, row: FaultEvent) -> None:
        if not has_trait(row.kind, _MAY_HOLD_UP_REQUEST):
            return
        verification = self._run.scheduler.verification
        report = cast(ClientHost, self._run.backend).client_report()
        if row.edge == "begin":
            has_gone_on = not self._disturbances and report.get("changes", 0) > self._older_changes
            if has_gone_on and not verification.retransmission_wait_ns():
                verification.removed.note_settled(self._outcomes, self._calm_since_ns)
            self._disturbances.add(row.fault)
        else:
            self._disturbances.discard(row.fault)
            self._calm_since_ns = self._run.backend.now_ns()
            self._older_changes = report.get("changes", 0) + report.get("in_flight", 0)
            self._outcomes = dict(report.get("actions", {}))

    def note_removed_nodes(self) -> None:
        run = self._run
        removed = run.scheduler.verification.removed
        removed.note_outcomes(cast(ClientHost, run.backend).client_report().get("actions", {}))
        if ever := removed.ever():
            names = {"now": sorted(removed.current()), "ever": sorted(ever)}
            run.note(REMOVED_NOTE, (), {key: [run.names[node] for node in nodes] for key, nodes in names.items()})
