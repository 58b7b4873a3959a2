"""List what the verifications of a run did not demand (``nemesis/recovery/verification.py``), for the check ``recovery``."""

from collections.abc import Iterator

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.checks.disk_faults import io_errors
from harness.programs.checks.facts import declared, notes, verifications
from harness.record.excuses import Excuse
from harness.record.results import Violation
from harness.record.rows import FaultEvent
from harness.text.times import instant
from nemesis.faults import Trait, kinds_with
from nemesis.recovery.halted_nodes import NEEDS_RESTART
from nemesis.recovery.verification import IS_LATE, PASSED, TIMED_OUT

_LOSES_PACKETS = kinds_with(Trait.LOSES_PACKETS)


def excuses(case: Case) -> Iterator[Excuse]:
    for row in verifications(case):
        yield from _in_verification(case, row)
    yield from _read_only(case)
    for row in notes(case, NEEDS_RESTART):
        when = instant(row.time_ns - case.started_ns)
        yield Excuse("outage/needs-restart", f"{row.targets[0]} halted after a disk error at {when}, and was restarted")


def unearned(case: Case) -> Iterator[Violation]:
    """The run grants a restart or more time before it knows whether a fault takes effect."""
    for row in notes(case, NEEDS_RESTART):
        node = row.targets[0]
        if not io_errors(case, node, row.time_ns):
            text = f"{node} logged that it needs a restart, although none of its disk's calls had failed"
            yield Violation("recovery/node-ended", text, row.time_ns, agents=(node,))
    for row in filter(_has_used_backoff, verifications(case)):
        if row.evidence.get(IS_LATE) and not _has_lost_packets(case, row.time_ns):
            text = f"the system needed {instant(row.evidence['took_ns'])} to recover, although no packet was lost"
            yield Violation("recovery/no-progress", text, row.time_ns)


def _has_used_backoff(row: FaultEvent) -> bool:
    evidence = row.evidence
    if evidence["outcome"] != PASSED or "backoff_ns" not in evidence:
        return False
    return bool(evidence["took_ns"] > evidence["limit_ns"] - evidence["backoff_ns"])


def _has_lost_packets(case: Case, time_ns: int) -> bool:
    ends = (row for row in case.faults if row.edge == "end" and row.time_ns <= time_ns)
    return any(row.evidence.get("dropped") != 0 for row in ends if row.kind in _LOSES_PACKETS)


def _in_verification(case: Case, row: FaultEvent) -> Iterator[Excuse]:
    evidence = row.evidence
    took_ns = evidence.get("took_ns", 0)
    began_ns = row.time_ns - took_ns
    which = f"the verification at {instant(began_ns - case.started_ns)}"
    if evidence.get(TIMED_OUT):
        yield Excuse("outage/unverified", f"{which} timed out, but {evidence['why']}")
    if evidence["outcome"] != PASSED:
        return
    if _has_used_backoff(row):
        yield Excuse("outage/tcp-backoff", f"{which} took {instant(took_ns)}")
    for name, action in evidence.get("removed", {}).items():
        node = case.roster.names.index(name)
        served = (call for call in case.calls if call.node == node and call.type == "ok")
        if not any(began_ns <= call.call_ns <= row.time_ns for call in served):
            yield Excuse("outage/removed-node", f"{name} served nothing in {which}, after `{action}`")


def _read_only(case: Case) -> Iterator[Excuse]:
    kinds = declared(case).read_only_after
    cause = next((fault for fault in Recording(case).faults if fault.kind in kinds), None) if kinds else None
    if cause is None or case.healed_ns is None:
        return
    served = (call for call in case.calls if call.type == "ok" and call.call_ns >= case.healed_ns)
    if all(map(case.is_read, served)):
        yield Excuse(
            "outage/read-only", f"no write succeeded after the final heal; {cause} at {instant(cause.start_ns)}"
        )
