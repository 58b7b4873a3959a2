"""Decides which of a plan's ``workload.extras`` can be checked soundly on a system."""

from collections.abc import Collection, Sequence

from harness.systems.system import System
from harness.workloads.catalogue import TAKE_EXTRAS
from harness.workloads.extras import NEEDS, PREFIX
from harness.workloads.lease import Leases


def with_extras(workload: str, extras: Sequence[str], system: System, offered: Collection[str]) -> str:
    """Add the usable extras to a workload's name. One that has options stays as the user has chosen it."""
    if workload not in TAKE_EXTRAS or system.consistency != "linearizable":
        return workload
    usable = [name for name in extras if set(NEEDS[name]) <= set(offered)]
    if "lease" in usable and not _has_known_ttl(system):
        usable.remove("lease")
    if "watch" in usable and not system.complete_watches:
        usable[usable.index("watch")] = "coalesced-watch"
    options = ",".join(PREFIX + name for name in usable)
    return f"{workload}@{options}" if options else workload


def _has_known_ttl(system: System) -> bool:
    honoured = system.workload_settings or {}
    return Leases.settings["ttl_ms"] in honoured.get("ttl_ms", ())
