"""Availability: how well clients were served. It reports numbers and never fails a run."""

from __future__ import annotations

from harness.checkers.case import Case
from harness.record.availability import Availability, availability, window_width_ns
from harness.record.results import CheckResult, Verdict

NAME = "availability"
ABOUT = "The share of time windows with a successful operation, and the longest outage. It never fails a run."
NOT_SIMULATED = "it gives numbers and no verdict"


def availability_of(case: Case) -> Availability:
    """Measured up to the final heal. An operation that never ended counts as waiting until the end."""
    began, ended, healed = case.started_ns, case.ended_ns, case.healed_ns
    return availability(
        (
            (call.intended_ns - began, (ended if call.ret_ns is None else call.ret_ns) - began, call.type == "ok")
            for call in case.calls
        ),
        ended - began,
        window_width_ns(ended - began),
        None if healed is None else healed - began,
    )


def check(case: Case) -> CheckResult:
    found = availability_of(case)
    if found.share is None:
        summary = "no operation was attempted"
    else:
        summary = (
            f"available in {found.share:.1%} of {found.width_ns / 1e6:.0f} ms windows; "
            f"longest outage {found.longest_outage_ns / 1e6:.0f} ms"
        )
    stats = {
        "share": found.share,
        "window_ns": found.width_ns,
        "windows": len(found.tried),
        "outages": [{"begin_ns": begin, "length_ns": end - begin} for begin, end in found.outages],
        "longest_outage_ns": found.longest_outage_ns,
    }
    return CheckResult(NAME, Verdict.PASS, summary, (), stats, ABOUT)
