"""Report what a run could not test because a fault kind was unavailable. Dependent checks are not shown as passed."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from harness.checkers.blackbox.facts import note
from harness.checkers.case import Case
from harness.record.results import CheckResult, Verdict
from harness.record.rows import NOT_TESTED
from nemesis.faults import KINDS

NEEDS = {"durability": "power"}
"""The kind of fault that a check needs in order to be meaningful, keyed by the name of the check."""


def unavailable(case: Case) -> dict[str, str]:
    return {kind: str(why) for kind, why in note(case, NOT_TESTED).items()}


def mark_not_tested(checks: Sequence[CheckResult], missing: Mapping[str, str]) -> list[CheckResult]:
    """Make a check INCONCLUSIVE if it passed without the fault that it needs.

    It then does not count for the verdict.
    """
    marked = []
    for check in checks:
        if check.verdict is Verdict.PASS and NEEDS.get(check.name) in missing:
            summary = f"not tested against power loss, only against kills: {missing[NEEDS[check.name]]}"
            check = replace(check, verdict=Verdict.INCONCLUSIVE, not_tested=True, summary=summary)
        marked.append(check)
    return marked


def mention(checks: Sequence[CheckResult], missing: Mapping[str, str]) -> str:
    """The "Not tested: …" suffix for the summary of a passing run, or "" if nothing was unavailable."""
    need_virtual_time = [kind for kind in missing if needs_virtual_time(kind)]
    other_kinds = [kind for kind in missing if kind not in need_virtual_time]
    untested_checks = [check.name for check in checks if check.not_tested and NEEDS.get(check.name) in missing]
    names_by_reason = {
        "unavailable here": untested_checks + _grouped(other_kinds),
        "only in virtual time": _grouped(need_virtual_time),
    }
    parts = [f"{', '.join(names)} ({why})" for why, names in names_by_reason.items() if names]
    return f" Not tested: {'; '.join(parts)}." if parts else ""


def needs_virtual_time(kind: str) -> bool:
    return kind in KINDS and KINDS[kind].device in ("clock", "simulation")


def _grouped(kinds: Sequence[str]) -> list[str]:
    """The fault kinds' names for a message.

    Several link, disk or clock faults collapse to one name, such as "disk faults".
    """
    devices: dict[str, list[str]] = {}
    for kind in kinds:
        device = KINDS[kind].device if kind in KINDS else kind
        devices.setdefault(device, []).append("power loss" if kind == "power" else kind)
    return [
        f"{device} faults" if device in ("link", "disk", "clock") and len(names) > 1 else ", ".join(names)
        for device, names in devices.items()
    ]
