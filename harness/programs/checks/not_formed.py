"""Reports a cluster that has not become ready after faults with ``while_forming``, for the check ``recovery``.

Such a run has no load, so most other checks have nothing to look at.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.checks.facts import node_of, notes
from harness.record.results import Violation
from harness.text.times import planned_span
from nemesis.recovery.deadline import STARVED

NOTE = "not_formed"
"""Its evidence has the ``states`` of the nodes that were not ready, and the ``limit_ns`` of the wait."""
RULE = "recovery/not-formed"


def unready_nodes(case: Case) -> Iterator[Violation]:
    for row in notes(case, NOTE):
        if STARVED in row.evidence:
            return
        run = Recording(case)
        for source, state in row.evidence["states"].items():
            text = (
                f"{source} did not become ready within {planned_span(row.evidence['limit_ns'])} after the faults during "
                f"the first start had ended: `{state}`"
            )
            violation = run.violation(text, *run.faults, rule=RULE, anomaly="Cluster not formed")
            yield replace(violation, time_ns=row.time_ns, agents=(node_of(source),), details={"error": state})
