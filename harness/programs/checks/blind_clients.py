"""Detects a client whose writes succeed without an answer. Its share of successes and its latency measure nothing."""

from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Recording
from harness.system_kind import kind_for
from nemesis.faults import Trait, has_trait

LEAST_WRITES = 3


def why_unmeasured(case: Case) -> str:
    return kind_for(case.plan).why_unmeasured(case)


def why_blind(case: Case) -> str:
    """Empty unless every write succeeded in some period in which all nodes were dead."""
    run = Recording(case)
    crashes = [fault for fault in run.faults if _is_planned_crash(fault)]
    for crash in crashes:
        end_ns = min(_dead_until_ns(node, crash.start_ns, crashes) for node in run.nodes)
        if end_ns == crash.start_ns:
            continue
        begin_ns = case.started_ns + crash.start_ns
        # A fault's end is recorded after the restarts, so its second half proves nothing.
        middle_ns = begin_ns + (end_ns - crash.start_ns) // 2
        writes = [call for call in case.calls if begin_ns < call.call_ns < middle_ns and not case.is_read(call)]
        served = sum(call.ret_ns is not None and call.ret_ns < middle_ns for call in writes)
        if served >= LEAST_WRITES and all(call.type == "ok" for call in writes):
            return (
                "not measured, because writes succeeded while every node was dead; make the client wait for an answer, "
                "or derive the system from `Consensus`, whose requests end when their values are learned"
            )
    return ""


def _is_planned_crash(fault: InjectedFault) -> bool:
    """The final power cut is recorded as lasting until the final reads are over."""
    return fault.index >= 0 and has_trait(fault.kind, Trait.CRASHES) and not fault.process


def _dead_until_ns(node: str, time_ns: int, crashes: list[InjectedFault]) -> int:
    """``time_ns`` if no crash keeps the node down at that time."""
    active = (crash for crash in crashes if node in crash.nodes and crash.start_ns <= time_ns < crash.end_ns)
    return max((crash.end_ns for crash in active), default=time_ns)
