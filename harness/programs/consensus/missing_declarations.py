"""Says which checks one more declaration would add to a system with a printed log."""

from collections.abc import Iterator

from harness.programs.consensus.fault_model import admits_storms
from harness.systems.loading.from_plan import system_of, system_used
from harness.systems.system import defines_digest
from nemesis.plan import Plan


def missing_declarations(plan: Plan) -> tuple[str, ...]:
    """Without the votes, for which a campaign has advice of its own."""
    return tuple(_missing(plan))


def _missing(plan: Plan) -> Iterator[str]:
    system = system_of(plan)
    if system.single_decree:
        return
    if not system_used(plan).has_clients:
        yield "`connect` for acknowledged writes and reads"
    elif not admits_storms(plan) and system.restarts is not True:
        yield "`restarts = True` for disk errors and torn writes"
    if not defines_digest(system):
        yield "`digest` for equal states"
    if not system.actions:
        yield "`actions` for changes of members"
