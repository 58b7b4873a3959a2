"""Turns the calls of a plan's script (``nemesis/plan/client_script.py``) into requests of a specification."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from harness.programs.servers.specifications.arguments import MISSING
from harness.programs.servers.specifications.description import Description
from harness.programs.servers.specifications.requests import request_for
from harness.workloads.specified.values import as_annotated, decode, encode, error_of, plain
from harness.workloads.workload import Request
from nemesis.plan.client_script import Call, Reference, reference_in
from nemesis.suggest import unknown_name


def mismatches(description: Description, calls: Sequence[Call]) -> Iterator[str]:
    """Where the calls do not fit the specification."""
    for index, call in enumerate(calls):
        operation = description.operations.get(call.operation)
        if operation is None:
            yield f"calls[{index}].operation: {unknown_name('operation', call.operation, description.operations)}"
            continue
        expected = [parameter.name for parameter in operation.parameters]
        if set(expected) != set(call.arguments):
            takes = ", ".join(expected) or "no arguments"
            given = ", ".join(call.arguments) or "none"
            yield f"calls[{index}].arguments: {description.name}.{call.operation} takes {takes}, but the call has {given}"
        for name, argument in call.arguments.items():
            try:
                decode(argument, description.class_)
            except (ArithmeticError, AttributeError, ImportError, LookupError, TypeError, ValueError) as error:
                yield f"calls[{index}].arguments.{name}: cannot read {argument!r:.60} ({error}); write it as a history does"


def request_of(description: Description, call: Call, results: Mapping[str, Any]) -> Request | None:
    """``results``: those of the earlier calls, by name. None if the call refers to something that they lack."""
    operation = description.operations[call.operation]
    arguments = {}
    for parameter in operation.parameters:
        argument = call.arguments[parameter.name]
        if reference := reference_in(argument):
            part = _part_of(results, reference)
            if part is MISSING:
                return None
            argument = encode(as_annotated(part, parameter.annotation))
        arguments[parameter.name] = argument
    key = None if operation.key is None else plain(decode(arguments[operation.key.name], description.class_))
    return request_for(call.operation, key, arguments)


def _part_of(results: Mapping[str, Any], reference: Reference) -> Any:
    part = results.get(reference.name)
    if error_of(part):
        return MISSING
    for step in reference.path:
        if not isinstance(part, dict | list):
            return MISSING
        try:
            part = part[step]  # type: ignore[index]
        except LookupError, TypeError:
            return MISSING
    return MISSING if part is None or part is False else part
