"""Quote the errors that clients got while no fault was active. They change no verdict, but often point to a bug.

After a fault, a node may still be starting, and a connection may be dead. So an error counts only if the same client
has been served by that node since. A node that leaves a function to others, as a follower does, is not quoted for it.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.checks.facts import note
from harness.record.excuses import Excuse
from harness.record.periods import merged
from harness.record.rows import Operation
from harness.text.masking import masked
from harness.text.times import instant
from nemesis.faults.verify import VERIFY

MAX_QUOTED = 3
EARLY_EFFECT_NS = 100_000_000
"""In real time, clients may notice a fault before its start is recorded."""


def calm_errors(case: Case) -> list[Excuse]:
    """Errors with an unknown outcome come before refusals, and otherwise the commonest first."""
    by_symptom: dict[str, list[Operation]] = defaultdict(list)
    for row in _failures(case):
        by_symptom[masked(row.error or "")].append(row)
    if not by_symptom:
        return []
    groups = sorted(by_symptom.values(), key=lambda rows: (rows[0].type == "fail", -len(rows)))
    quoted = [_quote(case, rows) for rows in groups[:MAX_QUOTED]]
    if len(groups) > MAX_QUOTED:
        quoted.append(f"and {len(groups) - MAX_QUOTED} more")
    return [Excuse("error/without-fault", "; ".join(quoted), sum(map(len, groups)))]


def _quote(case: Case, rows: list[Operation]) -> str:
    first = rows[0]
    call = f"{first.f} {first.key}".rstrip()
    return f"`{first.error}`, first for {call} at {instant(first.time_ns - case.started_ns)}"


def _failures(case: Case) -> Iterator[Operation]:
    answers = ("ok", "fail") if note(case, "workload").get("contended") else ("ok",)
    for period, rows in _calm_periods(case).items():
        served = {(row.f, row.node) for row in rows if row.type == "ok"}
        functions = {function for function, _ in served}
        connected = set()
        for row in rows:
            if row.type in answers:
                connected.add((row.process, row.node))
                continue
            is_left_to_others = row.f in functions and (row.f, row.node) not in served
            if not is_left_to_others and (period == 0 or (row.process, row.node) in connected):
                yield row


def _calm_periods(case: Case) -> dict[int, list[Operation]]:
    """The completions between the faults, by the number of disturbed periods before them."""
    injected = (fault for fault in Recording(case).faults if fault.kind != VERIFY)
    faults = merged((fault.start_ns - EARLY_EFFECT_NS, fault.end_ns) for fault in injected)
    edges_ns = [case.started_ns + edge_ns for fault in faults for edge_ns in fault]
    periods = defaultdict(list)
    for row in case.main_operations:
        if row.type != "invoke":
            period, is_disturbed = divmod(bisect_right(edges_ns, row.time_ns), 2)
            if not is_disturbed:
                periods[period].append(row)
    return periods
