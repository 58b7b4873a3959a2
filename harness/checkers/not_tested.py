"""Reports what a run could not test because a kind of fault was unavailable.

The run is INCONCLUSIVE if it needed that fault. Other kinds, such as clock faults in real time, are only listed.
"""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recorded import evidence
from harness.programs.checks.facts import note, trusted
from harness.record.results import CheckResult, Verdict
from harness.record.rows import CHANGED_FILES, NOT_TESTED
from nemesis.faults import KINDS

NEEDS = {"durability": "power"}
"""The kind of fault that a check needs in order to be meaningful, keyed by the name of the check."""


def unavailable(case: Case) -> dict[str, str]:
    return {kind: str(why) for kind, why in note(case, NOT_TESTED).items()}


def mark_not_tested(case: Case, checks: Sequence[CheckResult]) -> list[CheckResult]:
    """A check that passed without the fault that it needs is not tested. ``evidence`` then decides the verdict."""
    missing = unavailable(case)
    needed = [kind for kind in missing if _is_needed(case, kind, checks)]
    marked = []
    for check in checks:
        has_passed = check.verdict is Verdict.PASS
        if has_passed and NEEDS.get(check.name) in missing:
            summary = f"not tested against power loss, only against kills: {missing[NEEDS[check.name]]}"
            check = replace(check, verdict=Verdict.INCONCLUSIVE, not_tested=True, summary=summary)
        elif needed and check.name == evidence.NAME and (has_passed or check.not_tested):
            summary = (
                f"{', '.join(_grouped(needed))} could not be tested; use `torture simulate`, choose other faults with "
                f"--faults, or fix this: {missing[needed[0]]}"
            )
            check = replace(check, verdict=Verdict.INCONCLUSIVE, not_tested=False, summary=summary)
        marked.append(check)
    return marked


def _is_needed(case: Case, kind: str, checks: Sequence[CheckResult]) -> bool:
    """Whether the user has asked for this kind, or the system claims to survive it by default."""
    plan = case.plan
    if any(fault.kind == kind for fault in plan.faults) or (plan.storm and kind in plan.storm.kinds):
        return True
    if kind == "power":
        return plan.final_power_cut and _has_disk_state(case, checks)
    return kind == "partition"


def _has_disk_state(case: Case, checks: Sequence[CheckResult]) -> bool:
    """Data that has survived a kill of all nodes is in some file, unless a trusted program keeps it."""
    has_survived = any(check.name == "durability" and check.verdict is Verdict.PASS for check in checks)
    return bool(case.notes(CHANGED_FILES)) or (has_survived and not trusted(case))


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
