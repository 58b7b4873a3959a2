"""Finds a majority that stops serving while a fault with ``must_serve`` keeps a minority away, for ``recovery``.

Not every system promises to work without some of its nodes. So it is held to that only if it has shown it under the
same fault: the other nodes served writes at first, and then none for longer than a recovery or a failover may take.
"""

from collections.abc import Iterator

from harness.checkers.blackbox.facts import note
from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Op, Recording, seconds
from harness.record.availability import kind_of
from harness.record.results import CheckResult, Verdict, Violation
from nemesis.plan import SECOND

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
        if fault.index in demanding and fault.end_ns - fault.start_ns > limit_ns and _is_only_fault(run, fault):
            yield from _stall(case, run, fault, limit_ns)


def check_early(case: Case) -> CheckResult:
    """The same as a check of its own, which can end a run between two episodes."""
    violations = tuple(stalls(case))
    return CheckResult("recovery", Verdict.FAIL if violations else Verdict.PASS, "", violations)


def _is_only_fault(run: Recording, fault: InjectedFault) -> bool:
    """Whether the other nodes were left alone, and kept running."""
    others = (other for other in run.faults if other is not fault and other.kind != "surge")
    if any(other.start_ns < fault.end_ns and other.end_ns > fault.start_ns for other in others):
        return False
    return not any(fault.start_ns < stop.time_ns < fault.end_ns and not fault.hit(stop.node) for stop in run.exits)


def _stall(case: Case, run: Recording, fault: InjectedFault, limit_ns: int) -> Iterator[Violation]:
    during = (op for op in run.history if fault.start_ns < op.start_ns < fault.end_ns)
    writes = [op for op in during if kind_of(op.f, op.value) not in case.reads]
    served = [op for op in writes if op.type == "ok" and op.time_ns < fault.end_ns]
    if sum(not fault.hit(op.node) for op in served) < LEAST_WRITES:
        return
    last = max(served, key=lambda op: op.time_ns)
    in_vain = [op for op in writes if op.start_ns > last.time_ns]
    if fault.end_ns - last.time_ns < limit_ns or len(in_vain) < LEAST_WRITES:
        return
    text = _describe(fault, len(served), last, len(in_vain))
    proof = tuple(call.as_dict() for call in case.calls if _is_same(call.process, call.seq, (last, in_vain[0])))
    yield Violation(RULE, text, case.started_ns + fault.end_ns, operations=proof)


def _is_same(process: int, seq: int, operations: tuple[Op, ...]) -> bool:
    return any((op.process, op.seq) == (process, seq) for op in operations)


def _describe(fault: InjectedFault, served: int, last: Op, in_vain: int) -> str:
    return (
        f"{fault} at {seconds(fault.start_ns)}; the other nodes served {served:,} writes, but none of {in_vain:,} from "
        f"{seconds(last.time_ns)} until the fault ended at {seconds(fault.end_ns)} (if the system needs all its "
        "nodes, declare that with quorum_sizes)"
    )
