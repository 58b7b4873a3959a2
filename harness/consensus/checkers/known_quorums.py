"""Until when a run kept to the model in which votes and learners can be judged from their lines.

An operator action may change the members. A node that has lost its disk has forgotten its votes, and one that got a disk
error may have printed a step that it could not store. Agreement and the clients' checks hold throughout.

Without clients, no other check would judge a disk error, and only the user's own plan has one. So it changes nothing.
"""

from harness.checkers.case import Case
from harness.consensus.checkers.printed_record import record_of
from nemesis.faults import KINDS


def first_change_of_model_ns(case: Case) -> int | None:
    """On the record's clock. None if there was none."""
    has_clients = record_of(case).declared.has_clients
    begun = (row for row in case.faults if row.edge == "begin" and row.is_planned)
    return next((row.time_ns for row in begun if row.kind == "action" or (has_clients and _harms_disk(row.kind))), None)


def _harms_disk(kind: str) -> bool:
    return KINDS[kind].device == "disk" and kind != "slow_sync"
