"""Counts the failovers of a system that names its leader. It never fails a run, but a PASS without a failover says so."""

from __future__ import annotations

import statistics
from bisect import bisect_left
from collections.abc import Sequence
from itertools import pairwise

from harness.checkers.blackbox.facts import note, notes
from harness.checkers.case import Case
from harness.record.results import CheckResult, Verdict
from harness.record.rows import FaultEvent
from nemesis.faults import KINDS

NAME = "failover"
ABOUT = "The faults made another node take over from the leader."
NONE = "no failover happened"


def check(case: Case) -> CheckResult | None:
    leaders = [row for row in notes(case, "leader") if row.time_ns <= (case.healed_ns or case.ended_ns)]
    if not leaders or not case.plan.faults or len(case.roster.names) < 2:
        return None
    changes = [
        (old, new)
        for old, new in pairwise(leaders)
        if new.time_ns > case.started_ns and set(new.targets) - set(old.targets)
    ]
    times_ns = [took_ns for old, new in changes if (took_ns := _took_ns(case, old, new)) is not None]
    median_ns = int(statistics.median(times_ns)) if times_ns else None
    reached = {"failover": len(changes), "restart during catch-up": _crashes_before_serving(case)}
    stats = {"failovers": len(changes), "median_failover_ns": median_ns, "reached": reached}
    if not changes:
        return CheckResult(NAME, Verdict.PASS, f"{NONE}: {_advice(case, leaders[-1])}", (), stats, ABOUT)
    took = "" if median_ns is None else f", a median of {median_ns / 1e9:.2g} s after the fault"
    return CheckResult(NAME, Verdict.PASS, f"{_counted(len(changes))}{took}", (), stats, ABOUT)


def mention(checks: Sequence[CheckResult]) -> str:
    """What the sentence of a PASS adds about failovers."""
    found = next((one for one in checks if one.name == NAME and "failovers" in one.stats), None)
    if found is None:
        return ""
    return f" and {_counted(found.stats['failovers'])}" if found.stats["failovers"] else f", but {found.summary}"


def _counted(failovers: int) -> str:
    return f"{failovers} failover{'s' if failovers != 1 else ''}"


def _took_ns(case: Case, old: FaultEvent, new: FaultEvent) -> int | None:
    """From the start of the oldest fault that was still active on the old leader."""
    ended = {row.fault for row in case.faults if row.edge == "end" and row.time_ns < new.time_ns}
    begins = (row for row in case.faults if row.edge == "begin" and old.time_ns <= row.time_ns <= new.time_ns)
    cause = next((row for row in begins if row.fault not in ended and set(row.targets) & set(old.targets)), None)
    return None if cause is None else new.time_ns - cause.time_ns


def _advice(case: Case, leader: FaultEvent) -> str:
    name = ", ".join(leader.targets)
    if note(case, "workload").get("failover_s") == 0:
        return f"{name} stayed leader throughout, as the system file expects (failover_s = 0)"
    waited_ns = max((fault.duration_ns for fault in case.plan.faults if fault.until == "failover"), default=0)
    if waited_ns:
        return (
            f"{name} was still leader after a fault of up to {waited_ns / 1e9:g} s; if the system needs "
            "longer, raise failover_s in its file, and if it never fails over, set failover_s = 0"
        )
    return (
        f"{name} stayed leader throughout; to force a failover, use the default strategy with partition, kill or "
        'pause among the faults, or give a fault on the leader "until": "failover"'
    )


def _crashes_before_serving(case: Case) -> int:
    """How often a restarted node went down again before it had served a client."""
    served: dict[str, list[int]] = {name: [] for name in case.roster.names}
    for call in case.calls:
        if call.type == "ok" and call.ret_ns is not None and call.node >= 0:
            served[case.roster.names[call.node]].append(call.ret_ns)
    for times in served.values():
        times.sort()
    restarted_ns: dict[str, int] = {}
    count = 0
    for row in case.faults:
        if row.fault < 0 or row.kind not in KINDS or KINDS[row.kind].leaves != "down":
            continue
        for name in row.targets:
            if row.edge == "end" and name not in row.evidence.get("still_down", ()):
                restarted_ns[name] = row.time_ns
            elif row.edge == "begin" and name in restarted_ns and served.get(name):
                count += bisect_left(served[name], restarted_ns.pop(name)) == bisect_left(served[name], row.time_ns)
    return count
