"""Finds the mistakes that show when a specification runs without a service."""

import json
from collections.abc import Iterator, Sequence

from harness.errors import UserError
from harness.programs.servers.specifications.arguments import MISSING, Origin, value_in
from harness.programs.servers.specifications.description import (
    Description,
    Operation,
    Parameter,
    place_of_class,
    reference_of,
)
from harness.programs.servers.specifications.dry_run import (
    UNGUARDED,
    UNPREDICTED,
    DryCall,
    Guard,
    InventingChooser,
    dry_run,
)
from harness.programs.servers.specifications.examples import Examples
from harness.programs.servers.specifications.execution import Crash, execute, plain_result
from harness.programs.servers.specifications.repeatability import NoChance, first_difference, watching_state
from harness.workloads.specified.calls import show_call, show_result
from harness.workloads.specified.declarations import Earlier
from harness.workloads.specified.values import error_of
from nemesis.draws import stream
from nemesis.suggest import did_you_mean

ROUNDS = 4
CALLS_PER_ROUND = 100


def dry_calls(description: Description, examples: Examples, guard: Guard = UNGUARDED) -> Iterator[DryCall]:
    """The same calls every time, if the specification is deterministic. Raises UserError."""
    for seed in range(ROUNDS):
        yield from dry_run(description, examples, seed, CALLS_PER_ROUND, guard)


def check_alone(description: Description, examples: Examples) -> list[DryCall]:
    """Returns the calls that it has tried. Raises UserError."""
    calls: list[DryCall] = []
    with watching_state(description) as changed_outside:
        try:
            for call in dry_calls(description, examples, NoChance(description)):
                calls.append(call)  # noqa: PERF402 (the calls before a crash are needed)
        except Crash, TypeError:
            _check_whole_results(description, calls)  # a dict in the place of an id is the likelier cause
            raise
        shared = changed_outside()
    again = [call.text for call in dry_calls(description, examples)]
    cause = "keep all of its state in attributes that __init__ creates"
    if shared:
        cause = f"all instances share {shared}; create it in __init__, as an attribute of self"
    if difference := first_difference(description, calls, again):
        raise UserError(f"{difference}\n  {cause}")
    _check_whole_results(description, calls)
    _check_queries(description, calls)
    _check_independent_keys(description, examples)
    _check_reached(description, calls)
    return calls


def idle_operations(description: Description, calls: Sequence[DryCall]) -> Iterator[str]:
    """A note on each operation that seems to lack its ``return``."""
    for name, operation in description.operations.items():
        own = [call for call in calls if call.request.f == name]
        has_effect = operation.has_result or any(call.changed_state or call.result for call in own)
        if own and not has_effect and description.linearizable:
            yield f"{operation.place} neither changes the state nor returns a value, so its results are not checked"


def _check_queries(description: Description, calls: Sequence[DryCall]) -> None:
    for call in calls:
        operation = description.operations[call.request.f]
        if operation.query and call.changed_state:
            option = "stale=True" if operation.stale else "query=True"
            if description.is_service:
                option = "@read_only"
            raise UserError(
                f"{operation.place} has {option}, but changed the state when {call.text}; "
                f"leave the state as it is, or remove {option}"
            )


def _check_independent_keys(description: Description, examples: Examples) -> None:
    """The check gives each key its own instance, but a state machine serves all keys with one.

    A ``Specification`` describes a single key, so there is nothing to compare it with.
    """
    if description.key is None or not description.is_service:
        return
    chooser = InventingChooser(stream("unused"))  # a state machine makes no choices
    for seed in range(ROUNDS):
        shared = description.new_instance()
        for call in dry_run(description, examples, seed, CALLS_PER_ROUND):
            operation = description.operations[call.request.f]
            result = plain_result(operation, execute(description, shared, operation, call.request.value, chooser))
            if result != call.result:
                raise _shared_state(description, call, result)


def _shared_state(description: Description, call: DryCall, shared_result: object) -> UserError:
    cure = "give a short list of values instead"
    if description.key and (created := description.key.created):
        field = "" if created.field is None else f", {json.dumps(created.field)}"
        cure = f'write just earlier("{created.operation}"{field})'
    return UserError(
        f"{description.operations[call.request.f].place} depends on state that the keys share, "
        "but key(...) says that they are independent. After calls on other keys,\n"
        f"    {show_call(call.request.f, call.request.value)}\n"
        f"      one instance for all keys  {show_result(shared_result)}\n"
        f"      one instance for each key  {show_result(call.result)}\n"
        f"  Drop key(...) from all operations of {description.name} ({place_of_class(description.class_)}), and {cure}."
    )


def _references(description: Description) -> Iterator[tuple[Operation, Parameter, Earlier]]:
    for operation in description.operations.values():
        for parameter in operation.parameters:
            reference = reference_of(parameter)
            if reference is not None and operation.weight:
                yield operation, parameter, reference


def _origins(reference: Earlier, calls: Sequence[DryCall]) -> list[Origin]:
    return [
        Origin(call.request.value, call.result, item)
        for call in calls
        if call.request.f == reference.operation and not error_of(call.result)
        for item in (call.result if type(call.result) is list and call.result else [call.result])
    ]


def _check_whole_results(description: Description, calls: Sequence[DryCall]) -> None:
    for operation, parameter, reference in _references(description):
        if reference.field is not None or parameter.annotation not in (None, int, str):
            continue
        fields = next((one.item for one in _origins(reference, calls) if type(one.item) is dict and one.item), None)
        if fields is not None:
            field = next((name for name in (parameter.name, "id") if name in fields), next(iter(fields)))
            raise UserError(
                f"{operation.place}: {parameter.name} would be the whole dict that {reference.operation} returns. "
                f'Name a field, as in earlier("{reference.operation}", "{field}"), or annotate {parameter.name} as dict'
            )


def _check_reached(description: Description, calls: Sequence[DryCall]) -> None:
    called = {call.request.f for call in calls}
    unreached = [one for one in description.operations.values() if one.weight and one.name not in called]
    for operation, parameter, reference in _references(description):
        if operation not in unreached or reference.operation not in called:
            continue
        origins = _origins(reference, calls)
        if any(origin.item == UNPREDICTED for origin in origins):
            return  # only the service knows which fields it has
        if all(value_in(origin, reference) is MISSING for origin in origins):
            why = _why_no_value(description.operations[reference.operation], reference, origins)
            raise UserError(f"{operation.place} is never called, because {parameter.name} gets no value: {why}")
    if unreached:
        raise UserError(
            f"{unreached[0].place} was never possible in {len(calls)} calls, because no key had all the earlier "
            "values that it needs; give its parameters other sources, or turn it off with weight=0"
        )


def _why_no_value(origin: Operation, reference: Earlier, origins: Sequence[Origin]) -> str:
    if not origins:
        return f"every call of {origin.name} raised an error; give it arguments with which it can succeed"
    arguments = [parameter.name for parameter in origin.parameters]
    fields = [field for one in origins if type(one.item) is dict for field in one.item]
    names = list(dict.fromkeys([*arguments, *fields]))
    if reference.field is not None and reference.field not in names:
        hint = did_you_mean(str(reference.field), names)
        return f"{origin.name} has no argument or field {reference.field!r}{hint}; it has {', '.join(names) or 'none'}"
    example = next((one.name for one in origin.parameters if one is not origin.key), "NAME")
    return (
        f"{origin.name} {show_result(origins[0].result)}, and never a value to pass on. "
        f'To use one of its arguments, write earlier("{origin.name}", "{example}")'
    )
