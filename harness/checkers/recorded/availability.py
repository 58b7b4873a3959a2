"""Availability: how well clients were served. It reports numbers and never fails a run."""

from typing import Any

from harness.checkers.case import Case
from harness.checkers.coverage import all_of
from harness.record.availability import READS, Availability, availability, by_kind, kind_of, window_width_ns
from harness.record.results import CheckResult, Verdict

NAME = "availability"
ABOUT = "The share of time windows with a successful read, and with a successful write. It never fails a run."
NOT_SIMULATED = "it gives numbers and no verdict"
"""Why the simulator skips this check at the end of its runs."""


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
    parts = [_describe(kind, measured) for kind, measured in kinds.items() if measured.share is not None]
    summary = f"available for {'; '.join(parts)}" if parts else "no operation was attempted"
    stats = _stats(availability_of(case)) | {"by_kind": {kind: _stats(measured) for kind, measured in kinds.items()}}
    coverage = all_of(len(case.calls), "operations")
    return CheckResult(NAME, Verdict.PASS, summary, (), stats, ABOUT, coverage=coverage)


def _describe(kind: str, measured: Availability) -> str:
    window_ms = measured.width_ns / 1e6
    outage_ms = measured.longest_outage_ns / 1e6
    return f"{kind} in {measured.share:.1%} of {window_ms:.0f} ms windows, longest outage {outage_ms:.0f} ms"


def _stats(measured: Availability) -> dict[str, Any]:
    return {
        "share": measured.share,
        "window_ns": measured.width_ns,
        "windows": len(measured.tried),
        "outages": [{"begin_ns": begin, "length_ns": end - begin} for begin, end in measured.outages],
        "longest_outage_ns": measured.longest_outage_ns,
    }
