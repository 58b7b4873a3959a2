"""Loads the black-box system that a plan names."""

from pathlib import Path

import msgspec

from harness.plugins.registry import plugin_for
from harness.systems.find import load, located
from harness.systems.system import System
from nemesis.plan import Plan, SystemUsed


def system_used(plan: Plan) -> SystemUsed:
    """Return the plan's system. If its workload file is missing, look in the directory where the plan was made."""
    used = plugin_for(plan).system(plan)
    file, suffix, rest = used.workload.partition(".py")
    if not suffix or Path(file + suffix).exists():
        return used
    return msgspec.structs.replace(used, workload=f"{located(Path(file + suffix), used)}{rest}")


def system_of(plan: Plan) -> System:
    """The system of a black-box plan. Raises SystemMistake."""
    return load(system_used(plan))
