"""Checks a user's workload and its model before a run starts."""

from contextlib import suppress

from harness.checkers.linearizability.choice import make_model
from harness.checkers.linearizability.models import Register
from harness.checkers.linearizability.own.adapter import is_bundled, is_own
from harness.checkers.linearizability.own.mistakes import check_definition, why_vacuous
from harness.checkers.linearizability.own.reachable_code import ReachableCode
from harness.errors import UserError
from harness.systems.own_code.own_files import file_of
from harness.workloads.workload import Workload
from nemesis.draws import stream

REQUESTS_TRIED = 50


def check_workload(name: str, workload: type[Workload]) -> None:
    """Raises UserError."""
    place = f"{file_of(name)}: {workload.__name__}"
    if workload.next is Workload.next:
        raise UserError(f"{place} sends no requests; add a method next(self, client) that returns a Request")
    if isinstance(workload.needs, str):
        raise UserError(f"{place}.needs must be a tuple: needs = ({workload.needs!r},)")
    bases = [base for base in workload.__mro__ if base not in Workload.__mro__]
    has_model = any("model" in vars(base) or base.__module__.startswith("harness.") for base in bases)
    if not has_model and _unsupported(workload, Register.functions):
        raise UserError(
            f"{place} has no model, and its operations are not those of a register. Set model to your Model class or "
            'to a name from `torture list models`, or set model = "" if your checkers check the results'
        )
    if workload.model:
        _check_model(place, workload)


def _unsupported(workload: type[Workload], functions: frozenset[str]) -> list[str]:
    """The functions in the first requests that the model does not know. The check of the run finds later ones."""
    if not functions:
        return []
    sent = set()
    with suppress(Exception):  # the run reports it, if it happens there too
        instance = workload(stream("first requests"))
        for _ in range(REQUESTS_TRIED):
            if request := instance.next(0):
                sent.add(request.function)
    return sorted(sent - functions)


def _check_model(place: str, workload: type[Workload]) -> None:
    try:
        model = make_model(workload.model, workload.init)
    except ValueError as error:
        raise UserError(f"{place}.model: {error}") from error
    if is_bundled(model) and (unsupported := _unsupported(workload, model.functions)):
        raise UserError(
            f"{place}: the model {model.name} does not support {', '.join(unsupported)}; it supports "
            f"{', '.join(sorted(model.functions))}. Choose another model, or give each Request the model's name "
            "for it with recorded="
        )
    if not is_own(model):
        return
    check_definition(model)
    if why := why_vacuous(model, ReachableCode(model)):
        raise UserError(why)
