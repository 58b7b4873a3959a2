"""Summarize a few faults in one sentence: "n2 stalled at `txn.go:55`, then was killed"."""

from collections.abc import Iterable, Sequence

from nemesis.faults import Fault, ignores_target
from nemesis.faults.verify import VERIFY
from nemesis.sites import CODE, FILE, LOG
from nemesis.triggers import SAID, event_of

_PAST = {
    "kill": "{was} killed",
    "terminate": "{was} stopped",
    "power": "lost power",
    "pause": "{was} paused",
    "partition": "{was} cut off",
    "stall": "stalled",
    "delay": "had messages delayed",
    "drop": "had messages dropped",
    "io_error": "got an I/O error",
    "sync_error": "had a sync fail",
    "disk_full": "ran out of disk space",
    "slow_sync": "had slow syncs",
    "clock_jump": "had the clock jump",
    "action": "{was} the target of {name}",
}


def narrative(faults: Iterable[tuple[Fault, Sequence[str]]]) -> str:
    """``faults`` pairs each fault with the nodes that it hit, in the order in which they began.

    Surges and verifications are left out.
    """
    clauses = []
    previous = ""
    for fault, nodes in faults:
        if fault.kind in (VERIFY, "surge"):
            continue
        if ignores_target(fault):
            who = "the network"
            verb = "{was} partitioned"
        else:
            who = " and ".join(nodes) if len(nodes) < 3 else ", ".join(nodes)
            verb = _PAST.get(fault.kind, f"had the fault {fault.kind}")
        clause = verb.format(was="were" if len(nodes) > 1 else "was", name=fault.params.get("name"))
        clause += _site(event_of(fault.trigger))
        clauses.append(clause if who == previous else f"{who} {clause}")
        previous = who
    return ", then ".join(clauses)


def _site(event: str) -> str:
    place = event.partition(":")[2]
    if event.startswith(CODE):
        return f" at `{place}`"
    if event.startswith(FILE):
        return f" after `{place}`"
    if event.startswith(LOG):
        return f" at the log line `{place}`"
    return f" at the event {place}" if event.startswith(SAID) else ""
