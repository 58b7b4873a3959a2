"""Finds a majority that stops serving while a fault with ``must_serve`` keeps a minority away, for ``recovery``.

Not every system promises to work without some of its nodes. So it is held to that only if it has declared a quorum, as
a ``Consensus`` does by default, or if it has shown it under the same fault, by serving writes at first. It has stalled
if it serves none for longer than a recovery or a failover may take.
"""

from collections.abc import Iterator

from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Op, Recording
from harness.programs.checks.damaged_disks import lasting_damage
from harness.programs.checks.facts import declared, note, removals, verifications
from harness.record.availability import kind_of
from harness.record.majority import ConditionsOverTime
from harness.record.results import CheckResult, Verdict, Violation
from harness.systems.loading.declared import QUORUM_NOTE
from harness.text.times import instant
from nemesis.plan import SECOND
from nemesis.recovery.verification import PASSED

RULE = "recovery/majority-stalled"
LEAST_WRITES = 5
"""So many must have succeeded under the fault, and so many must have been tried in vain afterwards."""


def stalls(case: Case) -> Iterator[Violation]:
    demanding = {index for index, fault in enumerate(case.plan.faults) if fault.must_serve}
    if not demanding:
        return
    limit_ns = max(case.plan.settle_ns, int(note(case, "workload").get("failover_s", 0) * SECOND))
    run = Recording(case)
    for fault in run.faults:
        if fault.index in demanding and fault.end_ns - fault.start_ns > limit_ns and is_only_fault(run, fault):
            yield from _stall(case, run, fault, limit_ns)


def check_early(case: Case) -> CheckResult:
    """The same as a check of its own, which can end a run between two episodes."""
    violations = tuple(stalls(case))
    return CheckResult("recovery", Verdict.FAIL if violations else Verdict.PASS, "", violations)


def is_only_fault(run: Recording, fault: InjectedFault) -> bool:
    """Whether the other nodes were left alone, and kept running."""
    others = (other for other in run.faults if other is not fault and other.kind != "surge")
    if any(other.start_ns < fault.end_ns and other.end_ns > fault.start_ns for other in others):
        return False
    return not any(fault.start_ns < stop.time_ns < fault.end_ns and not fault.hit(stop.node) for stop in run.exits)


def _stall(case: Case, run: Recording, fault: InjectedFault, limit_ns: int) -> Iterator[Violation]:
    during = (op for op in run.history if fault.start_ns < op.start_ns < fault.end_ns)
    writes = [op for op in during if kind_of(op.f, op.value) not in case.reads]
    served = [op for op in writes if op.type == "ok" and op.time_ns < fault.end_ns]
    last = max(served, key=lambda op: op.time_ns, default=None)
    since_ns = last.time_ns if last else fault.start_ns
    in_vain = [op for op in writes if op.start_ns > since_ns]
    if sum(not fault.hit(op.node) for op in served) < LEAST_WRITES:
        if not _has_declared_quorum(case, run, fault):
            return
        in_vain = _sent_to_others(case, fault, in_vain)
    if fault.end_ns - since_ns < limit_ns or len(in_vain) < LEAST_WRITES:
        return
    text = _describe(case, fault, len(served), since_ns, len(in_vain))
    shown = (last, in_vain[0]) if last else (in_vain[0],)
    proof = tuple(call.as_dict() for call in case.calls if _is_same(call.process, call.seq, shown))
    yield Violation(RULE, text, case.started_ns + fault.end_ns, operations=proof)


def _has_declared_quorum(case: Case, run: Recording, fault: InjectedFault) -> bool:
    """Whether a declared quorum covers the absent nodes, and the healthy ones are enough."""
    if note(case, "workload").get("contended"):  # a lock may rightly be refused
        return False
    if not declared(case).quorum_sizes and not declared(case).claims_majority:
        return False
    covered = {node for nodes, _ in note(case, QUORUM_NOTE).get("quorums", ()) for node in nodes}
    if any(fault.hit(node) and node not in covered for node in run.nodes):
        return False
    middle_ns = case.started_ns + (fault.start_ns + fault.end_ns) // 2
    conditions = ConditionsOverTime(case.plan, case.faults, (), case.ended_ns).at(middle_ns)
    return conditions.can_serve() and _was_whole(case, run, case.started_ns + fault.start_ns)


def _was_whole(case: Case, run: Recording, time_ns: int) -> bool:
    """Whether no node may still have been down after an exit, removed or damaged."""
    passed_ns = (row.time_ns for row in verifications(case) if row.evidence["outcome"] == PASSED)
    verified_ns = max((at_ns for at_ns in passed_ns if at_ns <= time_ns), default=case.started_ns)
    has_exit = any(verified_ns < case.started_ns + stop.time_ns <= time_ns for stop in run.exits)
    has_removal = any(begin_ns <= time_ns <= end_ns for (begin_ns, end_ns), _ in removals(case))
    return not (has_exit or has_removal or any(lasting_damage(case, node, time_ns) for node in run.nodes))


def _sent_to_others(case: Case, fault: InjectedFault, writes: list[Op]) -> list[Op]:
    """Without those that are known to have gone to an absent node."""
    absent = {number for number, node in enumerate(case.roster.names) if fault.hit(node)}
    misdirected = {(row.process, row.seq) for row in case.operations if row.node in absent}
    return [op for op in writes if (op.process, op.seq) not in misdirected]


def _is_same(process: int, seq: int, operations: tuple[Op, ...]) -> bool:
    return any((op.process, op.seq) == (process, seq) for op in operations)


def _describe(case: Case, fault: InjectedFault, served: int, since_ns: int, in_vain: int) -> str:
    outcome = f"{served:,} writes, but none of {in_vain:,}" if served else f"none of {in_vain:,} writes"
    remark = "if the system needs all its nodes, declare that with quorum_sizes"
    if declared(case).claims_majority:
        remark = "a majority must go on; if the system needs more nodes, declare that with quorum_sizes"
    if sizes := declared(case).quorum_sizes:
        remark = f"the system declares quorum_sizes = {sizes}"
    return (
        f"{fault} at {instant(fault.start_ns)}; the other nodes served {outcome} from {instant(since_ns)} until the "
        f"fault ended at {instant(fault.end_ns)} ({remark})"
    )
