"""Count failovers. This check never fails a run, but the summary of a passing run says if no failover happened.

The harness polls the system's ``leader()``, and writes a note (``facts.py``) whose targets are the nodes that it
names. A failover is a note with a new node. Without such notes, it is another node that logs an event such as
``elected``. Without that too, ``write_stalls.py`` infers failovers from the history.
"""

import statistics
from bisect import bisect_left
from collections.abc import Sequence
from itertools import pairwise

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.checks.facts import declared, final_fault, note, notes, restarts, trusted
from harness.programs.checks.write_stalls import partial_outages
from harness.record.results import CheckResult, Coverage, Verdict
from harness.record.rows import NO_NODE, UNPLANNED, FaultEvent
from harness.text.plurals import count
from harness.text.times import planned_span, span
from nemesis.faults import KINDS
from nemesis.faults.verify import VERIFY
from nemesis.triggers.election_events import winner_events

NAME = "failover"
ABOUT = "The faults made another node take over from the leader."
NO_FAILOVER = "no failover happened"


def check(case: Case) -> CheckResult | None:
    leaders = _until_heal(case, notes(case, "leader"))
    has_faults = any(fault.kind != VERIFY for fault in case.plan.faults)
    if not has_faults or len(case.roster.names) < 2:
        return None
    changes = _changes(case, leaders or _until_heal(case, logged_leaders(case)))
    if not leaders and not changes:
        is_plain_application = trusted(case) and not _election_events(case)
        return None if is_plain_application else _without_leader(case)
    measured_ns = (_failover_ns(case, old, new) for old, new in changes)
    times_ns = [took_ns for took_ns in measured_ns if took_ns is not None]
    median_ns = int(statistics.median(times_ns)) if times_ns else None
    took = "" if median_ns is None else f", a median of {span(median_ns)} after the fault"
    summary = f"{count(len(changes), 'failover')}{took}" if changes else _why_no_failover(case, leaders[-1])
    return _result(case, summary, len(changes), median_ns)


def _changes(case: Case, leaders: Sequence[FaultEvent]) -> list[tuple[FaultEvent, FaultEvent]]:
    return [
        (old, new)
        for old, new in pairwise(leaders)
        if new.time_ns > case.started_ns and set(new.targets) - set(old.targets)
    ]


def _election_events(case: Case) -> dict[str, str]:
    return winner_events(declared(case).log_events)


def logged_leaders(case: Case) -> list[FaultEvent]:
    """A note like those of ``leader()`` for each line with which a node announces that it leads."""
    lines = [line for pattern in _election_events(case).values() for line, _ in case.logs.search(pattern)]
    rows = [FaultEvent(case.started_ns + line.time_ns, "note", UNPLANNED, "leader", (line.node,), {}) for line in lines]
    return sorted(rows, key=lambda row: row.time_ns)


def _until_heal(case: Case, rows: Sequence[FaultEvent]) -> list[FaultEvent]:
    return [row for row in rows if row.time_ns <= (case.healed_ns or case.ended_ns)]


def _result(case: Case, summary: str, failovers: int, median_ns: int | None) -> CheckResult:
    # A campaign adds up these coverage points over its runs.
    reached = {"failover": failovers, "restart during catch-up": _crashes_before_serving(case)}
    stats = {"failovers": failovers, "median_failover_ns": median_ns, "reached": reached}
    coverage = Coverage(failovers, failovers, "failovers", why="" if failovers else summary)
    return CheckResult(NAME, Verdict.PASS, summary, (), stats, ABOUT, coverage=coverage)


def _without_leader(case: Case) -> CheckResult:
    """Infer the failovers from the writes that the other nodes served while one was away."""
    outages = partial_outages(Recording(case), case.reads)
    expects_none = expects_no_failover(case)
    resumed_ns = [outage.resumed_after_ns for outage in outages if outage.resumed_after_ns is not None]
    times_ns = [] if expects_none else resumed_ns
    median_ns = int(statistics.median(times_ns)) if times_ns else None
    longest_s = max((outage.duration_ns for outage in outages), default=0) / 1e9
    if median_ns is not None:
        summary = (
            f"{count(len(times_ns), 'failover')}: writes resumed during an outage, after a median of {span(median_ns)}"
        )
    elif not outages:
        summary = f"{NO_FAILOVER}: no fault took a node away from the others; use partition, kill or pause"
    elif expects_none:
        summary = f"{NO_FAILOVER}, as the system file expects (failover_s = 0)"
    elif events := _election_events(case):
        nodes = sorted({node for row in _until_heal(case, logged_leaders(case)) for node in row.targets})
        who = f"only {nodes[0]}" if len(nodes) == 1 else "no new node"
        summary = (
            f"no failover was seen during the faults: {who} logged the event {' or '.join(events)}; to wait for a new "
            "leader, lengthen the faults or raise failover_s in the system file"
        )
    elif any(outage.served_writes for outage in outages):
        summary = (
            f"no failover was seen: writes never paused and resumed in an outage (the longest took {longest_s:.3g} "
            "s); if the system has a leader, define leader() so that faults can aim at it"
        )
    else:
        summary = (
            f"{NO_FAILOVER}: no write succeeded while a node was away, for up to {longest_s:.3g} s; if the system "
            "needs longer, lengthen the faults or raise failover_s in its file, and if it never fails over, set "
            "failover_s = 0"
        )
    return _result(case, summary, len(times_ns), median_ns)


def expects_no_failover(case: Case) -> bool:
    return bool(note(case, "workload").get("failover_s") == 0)


def mention(checks: Sequence[CheckResult]) -> str:
    """The clause about failovers that the sentence of a PASS includes."""
    result = next((check for check in checks if check.name == NAME and "failovers" in check.stats), None)
    if result is None:
        return ""
    if result.stats["failovers"]:
        return f" and {count(result.stats['failovers'], 'failover')}"
    return f", but {result.summary}"


def _failover_ns(case: Case, old: FaultEvent, new: FaultEvent) -> int | None:
    """The time until the new leader appeared, from the start of the oldest fault still active on the old leader."""
    ended = {row.fault for row in case.faults if row.edge == "end" and row.time_ns < new.time_ns}
    begins = (row for row in case.faults if row.edge == "begin" and old.time_ns <= row.time_ns <= new.time_ns)
    cause = next((row for row in begins if row.fault not in ended and set(row.targets) & set(old.targets)), None)
    return None if cause is None else new.time_ns - cause.time_ns


def _why_no_failover(case: Case, leader: FaultEvent) -> str:
    """Say what the record shows.

    ``leader()`` is polled, so the record cannot show that a node was leader all the time.
    """
    name = ", ".join(leader.targets)
    interruption = _interruption(case, leader)
    observation = interruption or f"leader() named only {name}"
    seen = f"no failover was seen during the faults: {observation}"
    if expects_no_failover(case):
        return f"{seen}; the system file expects none (failover_s = 0)"
    waited_ns = max((fault.duration_ns for fault in case.plan.faults if fault.until == "failover"), default=0)
    if waited_ns:
        return (
            f"{seen}; if the system needs longer than {planned_span(waited_ns)}, raise failover_s in its file, and if it "
            "never fails over, set failover_s = 0"
        )
    if interruption:
        return f'{seen}; to wait for a new leader, lengthen the faults on the leader or give one "until": "failover"'
    return (
        f"{seen}; to force a failover, use the default strategy with partition, kill or pause among the faults, or "
        'give a fault on the leader "until": "failover"'
    )


def _interruption(case: Case, leader: FaultEvent) -> str:
    """Describe how the leader lost its role between the start of the load and the final fault, or return ""."""
    name = ", ".join(leader.targets)
    final = final_fault(case)
    end_ns = final.begin.time_ns if final else case.ended_ns + 1
    # A node is noted whenever leader() starts to name it, so a second note of the same node follows a gap.
    named = [row for row in notes(case, "leader")[1:] if case.started_ns < row.time_ns < end_ns]
    for row in named:
        if row.targets != leader.targets:
            return f"{', '.join(row.targets)} took over from {name} only after the final heal"
    if any(case.started_ns < down_ns < end_ns for node in leader.targets for down_ns, _ in restarts(case, node)):
        return f"the leader {name} went down, but leader() named no other node"
    if named:
        return f"leader() stopped naming {name} for a while, but named no other node"
    return ""


def _crashes_before_serving(case: Case) -> int:
    """How often a restarted node went down again before it had served a client."""
    served: dict[str, list[int]] = {name: [] for name in case.roster.names}
    for call in case.calls:
        if call.type == "ok" and call.ret_ns is not None and call.node != NO_NODE:
            served[case.roster.names[call.node]].append(call.ret_ns)
    for times in served.values():
        times.sort()
    restarted_ns: dict[str, int] = {}
    count = 0
    for row in case.faults:
        if not row.is_planned or row.kind not in KINDS or KINDS[row.kind].leaves != "down":
            continue
        for name in row.targets:
            if row.edge == "end" and name not in row.evidence.get("still_down", ()):
                restarted_ns[name] = row.time_ns
            elif row.edge == "begin" and name in restarted_ns and served.get(name):
                served_before_restart = bisect_left(served[name], restarted_ns.pop(name))
                served_before_crash = bisect_left(served[name], row.time_ns)
                if served_before_crash == served_before_restart:
                    count += 1
    return count
