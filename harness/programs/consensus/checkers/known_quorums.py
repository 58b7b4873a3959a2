"""Until when, and for which nodes, a run kept to the model in which votes and learners can be judged from their lines.

Any operator action may change the quorums, since a node can lose its vote and go on serving. But only an action that
removes a node frees it from learning. A node that has lost its disk has forgotten its votes, and one that got a disk
error may have printed a step that it could not store. Agreement and the clients' checks hold throughout.

Without clients, no other check would judge a disk error, and only the user's own plan has one. So it changes nothing.
"""

from harness.checkers.case import Case
from harness.programs.consensus.checkers.printed_record import record_of
from harness.record.rows import FaultEvent
from nemesis.faults import KINDS

REMOVED_NOTE = "removed_nodes"
"""At the end: the nodes that an action has removed, under ``ever``, and those that are not back, under ``now``."""


def first_change_of_model_ns(case: Case) -> int | None:
    """On the record's clock. None if there was none."""
    return next((row.time_ns for row in _begun(case) if row.kind == "action" or _harms_disk(case, row.kind)), None)


def has_harmed_disk(case: Case) -> bool:
    return record_of(case).declared.has_clients and any(_harms_disk(case, row.kind) for row in _begun(case))


def last_removed_ns(case: Case, node: str) -> int:
    """When the node was last seen to be removed after the faults, counted from the start of the load. 0 if never."""
    times_ns = (row.time_ns - case.started_ns for row in case.notes(REMOVED_NOTE) if node in row.evidence["now"])
    return max(times_ns, default=0)


def _begun(case: Case) -> list[FaultEvent]:
    return [row for row in case.faults if row.edge == "begin" and row.is_planned]


def _harms_disk(case: Case, kind: str) -> bool:
    return KINDS[kind].device == "disk" and kind != "slow_sync" and record_of(case).declared.has_clients
