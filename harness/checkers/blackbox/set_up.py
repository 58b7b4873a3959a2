"""Whether the system's file describes the program as it is: what keeps a run from telling anything, and what surprises.

A run in which nothing ever succeeded, or no write, says nothing of the program: most likely its clients ask wrongly. Nor do
power cuts say anything if the program keeps its files where they do not reach. What merely surprises is told, and changes no
verdict.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from harness.checkers.blackbox.facts import note, notes
from harness.checkers.case import Call, Case
from harness.record.results import CheckResult, Verdict
from harness.record.rows import TIMED_OUT

NAME = "set-up"
ABOUT = "Clients are served, and the program keeps its files where power cuts reach them."
SURELY = 10
"""So many operations of one function do not fail by chance."""
NO_ANSWER = "the client did not come back in time"
REACH_DISKS = ("power", "corrupt", "wipe", "disk_full", "sync_error", "slow_sync")


def check(case: Case) -> CheckResult:
    remarks = list(_remarks(case))
    stats = {"remarks": remarks}
    if failed := next(_never_served(case), None):
        text, errors = failed
        return CheckResult(NAME, Verdict.INCONCLUSIVE, text, (), stats | {"errors": errors}, ABOUT)
    elsewhere = {
        name: disk["writes_elsewhere"] for name, disk in note(case, "disks").items() if disk["writes_elsewhere"]
    }
    if elsewhere and any(row.kind in REACH_DISKS and row.edge == "begin" for row in case.faults):
        name, files = next(iter(elsewhere.items()))
        text = f"{name} writes to {files[0]} and nothing to its folder: lost power does not reach that; let it use node.folder"
        return CheckResult(NAME, Verdict.INCONCLUSIVE, text, (), stats, ABOUT)
    return CheckResult(NAME, Verdict.PASS, "; ".join(remarks) or "clients are served", (), stats, ABOUT)


def _never_served(case: Case) -> Iterator[tuple[str, dict[str, int]]]:
    """All operations, or those of one function, if none ever succeeded: a sentence, and the most frequent errors."""
    by_function: dict[str, list[Call]] = {"": list(case.calls)}
    for call in case.calls:
        by_function.setdefault(call.f, []).append(call)
    for function, calls in by_function.items():
        if len(calls) < (SURELY if function else 1) or any(call.type == "ok" for call in calls):
            continue
        errors = Counter(NO_ANSWER if call.error == TIMED_OUT else call.error or "no answer" for call in calls)
        said, times = errors.most_common(1)[0]
        what = f"operations {function}".rstrip()
        yield f"all {len(calls):,} {what} failed, {times:,} of them with: {said}", dict(errors.most_common(10))


def _remarks(case: Case) -> Iterable[str]:
    background = {name for row in notes(case, "background") for name in row.targets}
    if background:
        yield f"{', '.join(sorted(background))} went into the background; a program is better started in the foreground"
    ended = {row.targets[0] for row in notes(case, "exit") if row.time_ns <= (case.healed_ns or 0)}
    if ended:
        yield f"{', '.join(sorted(ended))} ended without being killed while faults went on; logs/ has what was printed"
    for row in notes(case, "flood"):
        kept = row.evidence["first_bytes"] >> 20
        yield f"{', '.join(row.targets)} printed more than {kept} MB: of its output the first and the newest lines are kept"
    disks = note(case, "disks")
    if disks and not any(disk["writes"] or disk["writes_elsewhere"] for disk in disks.values()):
        yield "no node has written to its folder: what it holds is in memory only"
