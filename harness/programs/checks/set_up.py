"""Set-up: check that the user's system file configures the program correctly, so that the run is a meaningful test.

If no operation of some kind ever succeeded, the client is probably wrong. If the program keeps its files outside
``node.folder``, power loss does not reach them. Both make the run inconclusive. Other oddities are reported and do not
change the verdict.
"""

from collections import Counter
from collections.abc import Iterable, Iterator

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.programs.checks.data_elsewhere import DISK_FAULTS, stray_files
from harness.programs.checks.facts import EXIT_CAUSE, declared, note, notes
from harness.programs.checks.refused_disks import refusals
from harness.record.results import CheckResult, Coverage, Verdict
from harness.record.rows import TIMED_OUT
from nemesis.faults.clock_dates import CERTIFICATE_DATE, certificate_advice

NAME = "set-up"
ABOUT = "Clients are served, and the program keeps its files in the folder that power cuts affect."
MIN_FAILURES = 10
"""A function (such as read) that never succeeded counts as broken only if it was tried at least this often."""
NO_ANSWER = "the client did not return in time"


def check(case: Case) -> CheckResult:
    remarks = list(_remarks(case))
    seen = {f"log event {name}": len(case.logs.search(pattern)) for name, pattern in declared(case).log_events.items()}
    stats = {"remarks": remarks, "reached": seen}
    if failed := next(_never_served(case), None):
        text, errors = failed
        start_date = note(case, "workload").get("start_date")
        if start_date and (any(map(CERTIFICATE_DATE.search, errors)) or case.logs.search(CERTIFICATE_DATE)):
            text += f"; {certificate_advice(start_date)}"
        return CheckResult(
            NAME, Verdict.INCONCLUSIVE, text, violations=(), stats=stats | {"errors": errors}, about=ABOUT
        )
    elsewhere = stray_files(case)
    if elsewhere and any(row.kind in DISK_FAULTS and row.edge == "begin" for row in case.faults):
        name, where = next(iter(elsewhere.items()))
        text = (
            f"{name} {where}, so power loss cannot affect it; point its data "
            "directory at node.folder, or in an image make that directory a volume"
        )
        return CheckResult(NAME, Verdict.INCONCLUSIVE, text, (), stats, ABOUT)
    served = {call.f for call in case.calls if call.type == "ok"}
    coverage = Coverage(len(served), len({call.f for call in case.calls}), "kinds of operation")
    return CheckResult(
        name=NAME,
        verdict=Verdict.PASS,
        summary="; ".join(remarks) or "clients are served",
        violations=(),
        stats=stats,
        about=ABOUT,
        coverage=coverage,
    )


def _never_served(case: Case) -> Iterator[tuple[str, dict[str, int]]]:
    """Yield a message and the most frequent errors if every operation failed, or every operation of one function."""
    if case.calls and not any(call.type == "ok" for call in case.calls):
        yield _describe_failures("operations", case.calls)
    by_function: dict[str, list[Call]] = {}
    for call in case.call_of.values():
        by_function.setdefault(call.f, []).append(call)
    for function, calls in by_function.items():
        if len(calls) >= MIN_FAILURES and not any(call.type == "ok" for call in calls):
            yield _describe_failures(f"operations {function}", calls)


def _describe_failures(what: str, calls: list[Call]) -> tuple[str, dict[str, int]]:
    errors = Counter(NO_ANSWER if call.error == TIMED_OUT else call.error or "no answer" for call in calls)
    commonest, times = errors.most_common(1)[0]
    first_error = next(iter(errors))
    text = f"all {len(calls):,} {what} failed, {times:,} of them with: {commonest}"
    if first_error != commonest:
        text += f"; the first with: {first_error}"
    return text, dict(errors.most_common(10))


def _remarks(case: Case) -> Iterable[str]:
    if note(case, "workload").get("model") == "":
        yield "the clients only write, so consistency and durability were not checked"
    background = {name for row in notes(case, "background") for name in row.targets}
    if background:
        yield f"{', '.join(sorted(background))} went into the background; start the program in the foreground"
    exits = (row for row in notes(case, "exit") if EXIT_CAUSE not in row.evidence)
    ended = {row.targets[0] for row in exits if case.started_ns <= row.time_ns <= (case.healed_ns or 0)}
    if ended:
        yield f"{', '.join(sorted(ended))} exited while faults were active; see logs/"
    for refusal in refusals(case):
        yield (
            f"{refusal.node} did not start after a power cut had kept a write to {refusal.files[0]} and lost an "
            "earlier one; if your storage rules that out, declare it in storage_promises"
        )
    yield from note(case, "client_remarks").get("remarks", ())
    for row in notes(case, "flood"):
        kept = row.evidence["first_bytes"] >> 20
        yield f"{', '.join(row.targets)} printed more than {kept} MB: unchecked lines may have been dropped"
    disks = note(case, "disks")
    if disks and not any(disk["writes"] or disk["writes_elsewhere"] for disk in disks.values()):
        yield "no node has written to its folder: the data is in memory only"
    for name, disk in disks.items():
        if files := disk["writes_elsewhere"] + disk.get("other_files", []):
            yield f"{name} changes {files[0]}, which is outside its simulated disk, so disk faults do not affect it"
            break
