"""Loads the black-box system that a plan names."""

from collections.abc import Callable, Iterable

import msgspec

from harness.system_kind import kind_for
from harness.systems.loading.find import load, located
from harness.systems.own_code.own_files import file_of, is_own_file
from harness.systems.planned_load import PlannedLoad
from harness.systems.system import System, defines_leader, set_planned_load
from harness.systems.validation.ignored_members import ignored_members
from harness.systems.validation.member_checks import misspelt_hooks
from nemesis.plan import Plan, SystemUsed
from nemesis.tolerance.excluded_faults import ruled_out
from nemesis.triggers.election_events import winner_events


def named_system(plan: Plan) -> SystemUsed:
    """Return the system as the user would name it."""
    return plan.system or SystemUsed(kind_for(plan).name)


def system_title(plan: Plan) -> str:
    """Return the system's name in results.json. A plan that names no system goes by its deployment."""
    return plan.system.name if plan.system else plan.cluster.deployment


def system_used(plan: Plan) -> SystemUsed:
    """Return the plan's system. If its workload file is missing, look in the directory where the plan was made."""
    used = named_system(plan)
    name, at, options = used.workload.partition("@")
    return msgspec.structs.replace(used, workload=located_name(name, plan) + at + options)


def located_name(name: str, plan: Plan) -> str:
    """The name of a workload or a model. A file that is missing here gets its path from where the plan was made."""
    if not is_own_file(name) or file_of(name).exists():
        return name
    _, _, class_name = name.rpartition(".py")  # with its colon, or empty
    return f"{located(file_of(name), named_system(plan))}{class_name}"


def system_of(plan: Plan, load: Callable[[SystemUsed], System] = load) -> System:
    """The system of a black-box plan. Raises SystemMistake."""
    used = system_used(plan)
    system = load(used)
    timeout_s = plan.timing.operation_timeout_ns / 1e9
    set_planned_load(system, PlannedLoad(used.workload, plan.workload.extras, timeout_s))
    return system


def is_bundled(plan: Plan) -> bool:
    """Whether the system of a black-box plan comes with the harness."""
    used = named_system(plan)
    return used.text is None and not used.pickled


def names_its_leader(plan: Plan) -> bool:
    """Whether the system has ``leader()``, or declares how a node logs its election."""
    system = system_of(plan)
    return defines_leader(system) or bool(winner_events(system.log_events))


def tolerates(plan: Plan, kind: str) -> bool:
    return kind not in ruled_out(system_of(plan).excluded_faults)


def likely_mistakes(plan: Plan) -> Iterable[str]:
    system = system_of(plan)
    yield from misspelt_hooks(system)
    if not is_bundled(plan):
        yield from ignored_members(system)
