"""Says if a failure needs behaviour that disks are allowed, but rarely show. A rerun with the usual behaviour decides."""

from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from harness.failures.explaining.faults import Suspect
from harness.failures.explaining.replayer import Replayer
from harness.failures.explaining.selection import SHOWN_WEIGHT
from harness.failures.explaining.subject import Subject
from harness.failures.explaining.trials import SAME_TIME_NS, is_shrunk, plan_without
from harness.record.rows import UNPLANNED
from nemesis.faults import Fault, Trait, fault_params, has_trait
from nemesis.faults.disk_full import SHORT_WRITE
from nemesis.triggers import event_of
from nemesis.triggers.sites import operation_of

_POWER_CUTS = {
    "garbled": "a power cut leaves garbage in a file",
    "reordered": "a power cut loses a write, but keeps a later one to the same file",
    "scattered": "a power cut keeps arbitrary sectors, even within one page",
}


class Oddity(NamedTuple):
    about: str
    usual: Fault
    """The same fault as a disk would usually show it."""


def oddity_of(fault: Fault) -> Oddity | None:
    params = fault_params(fault)
    if fault.kind == "power" and (about := _POWER_CUTS.get(str(params["unsynced"]))):
        return Oddity(about, replace(fault, params={"unsynced": "torn"}))
    if fault.kind == "disk_full" and params["calls"] == SHORT_WRITE:
        return Oddity("a write is cut short, but the next one finds space", replace(fault, params={}))
    waits_for_device = operation_of(event_of(fault.trigger)) in ("sync", "read")
    if fault.kind == "io_error" and params["operations"] and not waits_for_device:
        return Oddity("a change fails with EIO, but later ones succeed", replace(fault, params={}))
    return None


def describe_unusual_disk(subject: Subject, suspects: Iterable[Suspect], replayer: Replayer) -> list[str]:
    """At most one sentence. Changing an early fault shifts the whole run, so only a shrunk plan proves anything."""
    shown = [one.fault for one in suspects if one.weight >= SHOWN_WEIGHT and one.fault.index != UNPLANNED]
    on_disk = [fault for fault in shown if has_trait(fault.kind, Trait.CUTS_POWER | Trait.FAILS_DISK_CALLS)]
    suspected = {fault.index for fault in (on_disk if is_shrunk(subject) else on_disk[-1:])}
    faults = [fault for index, fault in enumerate(subject.plan.faults) if index in suspected]
    behaviours = dict.fromkeys(oddity.about for oddity in map(oddity_of, faults) if oddity)
    if not behaviours:
        return []
    plan = plan_without(subject, ())
    usual = tuple(_as_usual(fault) if fault in faults else fault for fault in plan.faults)
    recurs = replayer.fails_again(replace(plan, faults=usual), subject, SAME_TIME_NS)
    if recurs:
        return []
    verb = "may need" if recurs is None or not is_shrunk(subject) else "needs"
    return [f"This run's failure {verb} unusual behaviour of the disk: {'; or '.join(behaviours)}."]


def _as_usual(fault: Fault) -> Fault:
    oddity = oddity_of(fault)
    return oddity.usual if oddity else fault
