"""List what the verifications of a run did not demand (``nemesis/verification.py``), for the check ``recovery``."""

from collections.abc import Iterator

from harness.checkers.blackbox.facts import declared, notes, verifications
from harness.checkers.case import Case
from harness.checkers.recording import Recording, seconds
from harness.record.excuses import Excuse
from harness.record.rows import FaultEvent
from nemesis.halted_nodes import NEEDS_RESTART
from nemesis.verification import PASSED, TIMED_OUT


def excuses(case: Case) -> Iterator[Excuse]:
    for row in verifications(case):
        yield from _in_verification(case, row)
    yield from _read_only(case)
    for row in notes(case, NEEDS_RESTART):
        when = seconds(row.time_ns - case.started_ns)
        yield Excuse("outage/needs-restart", f"{row.targets[0]} halted after a disk error at {when}, and was restarted")


def _in_verification(case: Case, row: FaultEvent) -> Iterator[Excuse]:
    evidence = row.evidence
    took_ns = evidence.get("took_ns", 0)
    began_ns = row.time_ns - took_ns
    which = f"the verification at {seconds(began_ns - case.started_ns)}"
    if evidence.get(TIMED_OUT):
        yield Excuse("outage/unverified", f"{which} timed out, but {evidence['why']}")
    if evidence["outcome"] != PASSED:
        return
    if "backoff_ns" in evidence and took_ns > evidence["limit_ns"] - evidence["backoff_ns"]:
        yield Excuse("outage/tcp-backoff", f"{which} took {seconds(took_ns)}")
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
            "outage/read-only", f"no write succeeded after the final heal; {cause} at {seconds(cause.start_ns)}"
        )
