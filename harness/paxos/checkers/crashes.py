"""Crashes: a node exits only when it is asked to, or when a fault of the plan broke its disk.

* It is a violation if a node exits because it detected a safety error, or its code raises an exception.
* Damage that a node finds in its log is a violation too, unless the plan damaged that log.
  Kills and power cuts must not cause it.
* A disk that failed without a planned fault, and an external kill (such as by the out-of-memory killer), say nothing
  about the tested system: INCONCLUSIVE. (In the simulator, disks fail only as planned, so an unplanned disk error is a
  violation.)

Rules
* crash/protocol-violation: no node detects a safety violation, such as two chosen values in one slot.
* crash/log-corrupted: no node finds damage in its log, unless the plan caused it.
* crash/storage: no disk fails, unless the plan makes it fail.
* crash/TypeError and the like: the code of nodes, and of clients' sessions, raises no exception.
* crash/page-too-long, crash/no-such-node, crash/unsendable: in the simulator, every message fits into a page, goes to a
  node that exists, and could be sent over a network.
"""

from collections.abc import Iterator
from typing import Any

import msgspec

from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.paxos.checkers.last_members import electorate_of
from harness.paxos.checkers.positions import final_positions
from harness.record.excuses import Excuse
from harness.record.results import CheckResult, Verdict, Violation
from nemesis.faults import Trait, kinds_with
from nemesis.faults.evidence import NOT_LANDED

NAME = "crashes"
ABOUT = "No node exits on its own, unless a planned fault broke its disk."
NOT_SIMULATED = "the simulator reports a crash when it happens"

_CAUSES = {
    "LogCorrupted": kinds_with(Trait.DAMAGES_DATA, without=Trait.EMPTIES_DISK),
    "StorageFault": kinds_with(Trait.FAILS_DISK_CALLS | Trait.DAMAGES_DATA, without=Trait.EMPTIES_DISK),
}
"""Exception -> the kinds of fault that excuse it."""
_RULES = {"LogCorrupted": "log-corrupted", "StorageFault": "storage", "ProtocolViolation": "protocol-violation"}


def check(case: Case) -> CheckResult:
    violations: list[Violation] = []
    excuses: list[Excuse] = []
    for name, incarnation, row in _error_exits(case):
        kind = row.extra["type"]
        if kind in _CAUSES and _broken_by_plan(case, name, row.time_ns, kind):
            excuses.append(Excuse("paxos/damaged-disk", f"{name} stopped with {kind}: {row.extra['error']}"))
        elif kind != "StorageFault" or case.deterministic:
            sentence = f"{name} (incarnation {incarnation}) crashed: {kind}: {row.extra['error']}"
            violations.append(Violation(f"crash/{_RULES.get(kind, kind)}", sentence, row.time_ns, agents=(name,)))
    planned = len(excuses)
    violations.sort(key=lambda violation: violation.time_ns)
    outside = failed_disks(case) + killed_by_others(case)
    stats: dict[str, Any] = {"by_planned_disk_faults": planned}
    if outside and not violations:
        return CheckResult(
            NAME,
            Verdict.INCONCLUSIVE,
            summary=outside[0],
            violations=(),
            stats=stats | {"others": outside[1:20]},
            about=ABOUT,
        )
    summary = "no node exited on its own" + (f", except {planned} after planned disk faults" if planned else "")
    coverage = all_of(len(case.roster.names), "nodes")
    return conclude(NAME, ABOUT, case, (), violations, summary, stats, coverage, excuses)


def failed_disks(case: Case) -> list[str]:
    """Disks that failed without a planned fault, usually because they are really full."""
    if case.deterministic:
        return []
    where = ""
    if case.plan.disk.kind == "memory":
        where = ", which is in memory (for more space, use `--disk disk`, or `docker run --shm-size`)"
    messages = []
    for name, _, row in _error_exits(case):
        if row.extra["type"] == "StorageFault" and not _broken_by_plan(case, name, row.time_ns, "StorageFault"):
            messages.append(f"the disk of {name}{where} failed though no fault was planned: {row.extra['error']}")
    return messages


def without_memory(case: Case) -> set[str]:
    """Agents that end the run not voting because they lost durable state.

    They count only if a fault really damaged their disk.
    """
    last_incarnation = dict(sorted(case.trace))  # the keys are (name, incarnation), and the highest one wins
    lost = set()
    for name, incarnation in last_incarnation.items():
        events = [row.kind for row in case.trace[name, incarnation].of_kinds("memory_lost", "rejoined")]
        if events and events[-1] == "memory_lost":
            lost.add(name)
    return lost & hit_by(case, *kinds_with(Trait.DAMAGES_DATA))


def _with_unreadable_log(case: Case) -> set[str]:
    """Agents whose last start failed because a fault had corrupted their log."""
    last_incarnation = dict(sorted(case.decided))
    refusing = {
        name
        for name, incarnation, row in _error_exits(case)
        if incarnation == last_incarnation[name] and row.extra["type"] == "LogCorrupted"
    }
    return refusing & hit_by(case, "corrupt")


def hit_by(case: Case, *kinds: str) -> set[str]:
    """The agents that a fault of one of these kinds has targeted."""
    return {name for event in case.faults if event.kind in kinds for name in event.targets}


def lost_majority(case: Case) -> list[str]:
    """Return a message if so many voters lost their disks that no quorum is left. Chosen values may then be lost."""
    names = case.roster.names
    abstaining = without_memory(case) | _with_unreadable_log(case)
    known = max((slot for name, slot in final_positions(case).items() if name not in abstaining), default=0)
    abstaining_ids = [names.index(name) for name in abstaining]
    lost = [names[agent] for agent in electorate_of(case).left_without_quorum(known + 1, abstaining_ids)]
    why = "lost their disks, and the other voters are fewer than a quorum: nothing can be chosen"
    return [f"{' and '.join(lost)} {why}"] if lost else []


def killed_by_others(case: Case, since_ns: int = 0) -> list[str]:
    """Agents killed neither by the plan nor by their own code, for example by the out-of-memory killer.

    A negative exit code means that a signal ended the process.
    """
    return [
        f"{event.targets[0]} was {event.evidence['meaning']}, not by the harness"
        for event in case.faults
        if event.kind == "exit" and event.evidence.get("code", 0) < 0 and event.time_ns >= since_ns
    ]


def excused(result: CheckResult, outside: list[str]) -> CheckResult:
    """Turn FAIL into INCONCLUSIVE if ``outside`` lists an external cause that no cluster could survive."""
    if result.verdict is not Verdict.FAIL or not outside:
        return result
    return msgspec.structs.replace(
        result,
        verdict=Verdict.INCONCLUSIVE,
        summary=f"{outside[0]}; so this may not be a bug in the cluster: {result.summary}",
        violations=(),
        stats=result.stats | {"suspicions": [violation.rule for violation in result.violations]},
    )


def _error_exits(case: Case) -> Iterator[tuple[str, int, Any]]:
    """(agent, incarnation, last row) of agents that ended with an error."""
    for (name, incarnation), rows in case.decided.items():
        for row in rows.of_kinds("stopped"):
            if isinstance(row.extra, dict) and "error" in row.extra:
                yield name, incarnation, row


def _broken_by_plan(case: Case, name: str, time_ns: int, error: str) -> bool:
    """Whether a fault that excuses this exception had begun on that agent by then. That of a step is a note."""
    injected = (event for event in case.faults if not any(key in event.evidence for key in NOT_LANDED))
    return any(
        event.edge != "end" and event.kind in _CAUSES[error] and name in event.targets and event.time_ns <= time_ns
        for event in injected
    )
