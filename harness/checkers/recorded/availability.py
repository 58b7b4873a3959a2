"""Availability: how well clients were served. It reports numbers and never fails a run."""

from typing import Any

from harness.checkers.case import Case
from harness.checkers.coverage import all_of
from harness.record.availability import READS, Availability, availability, by_kind, kind_of, window_width_ns
from harness.record.results import CheckResult, Verdict

NAME = "availability"
ABOUT = "The share of time windows with a successful read, and with a successful write. It never fails a run."
NOT_SIMULATED = "it gives numbers and no verdict"


def availability_of(case: Case) -> Availability:
    """The availability up to the final heal. An operation that never ended counts as waiting until the end."""
    began = case.started_ns
    ended = case.ended_ns
    healed = case.healed_ns
    operations = (
        (call.intended_ns - began, (ended if call.ret_ns is None else call.ret_ns) - began, call.type == "ok")
        for call in case.calls
    )
    until_ns = None if healed is None else healed - began
    return availability(operations, ended - began, window_width_ns(ended - began), until_ns)


def check(case: Case) -> CheckResult:
    began = case.started_ns
    ended = case.ended_ns
    healed = case.healed_ns
    operations = (
        (op.intended_ns - began, (op.ret_ns or ended) - began, op.type == "ok", kind_of(op.f, op.value) in READS)
        for op in case.calls
    )
    kinds = by_kind(operations, ended - began, None if healed is None else healed - began)
    parts = [
        f"{kind} in {found.share:.1%} of {found.width_ns / 1e6:.0f} ms windows, longest outage "
        f"{found.longest_outage_ns / 1e6:.0f} ms"
        for kind, found in kinds.items()
        if found.share is not None
    ]
    summary = f"available for {'; '.join(parts)}" if parts else "no operation was attempted"
    stats = _stats(availability_of(case)) | {"by_kind": {kind: _stats(found) for kind, found in kinds.items()}}
    coverage = all_of(len(case.calls), "operations")
    return CheckResult(NAME, Verdict.PASS, summary, (), stats, ABOUT, coverage=coverage)


def _stats(found: Availability) -> dict[str, Any]:
    return {
        "share": found.share,
        "window_ns": found.width_ns,
        "windows": len(found.tried),
        "outages": [{"begin_ns": begin, "length_ns": end - begin} for begin, end in found.outages],
        "longest_outage_ns": found.longest_outage_ns,
    }
