"""Guesses why the client's result differs from the specification's."""

import json
from collections.abc import Iterator, Mapping, Sequence, Set
from contextlib import suppress
from typing import Any

from harness.programs.servers.specifications.checking.runner import ISSUED
from harness.programs.servers.specifications.preflight.comparison import Step
from harness.workloads.equality.results import matches
from harness.workloads.specified.calls import show_value
from harness.workloads.specified.values import atoms, error_of, plain, plain_key


def likely_cause(step: Step, steps: Sequence[Step]) -> str:
    """One sentence with advice, or "". ``steps``: those of all keys."""
    actual = step.invocation.result
    causes = (
        _missing_return(step, steps),
        _error_against_value(step),
        _reused_id(step),
        _other_form(step.applied.expected, actual),
        _shared_between_keys(step, steps),
        _out_of_date(step),
        _chosen_by_service(step, steps),
    )
    return next(filter(None, causes), "")


def _missing_return(step: Step, steps: Sequence[Step]) -> str:
    operation = step.invocation.operation
    results = [one.invocation.result for one in steps if one.invocation.operation is operation]
    if all(result is None for result in results) and not error_of(step.applied.expected):
        return f"the client's {operation.name} has only returned None. Does it lack a return?"
    return ""


def _error_against_value(step: Step) -> str:
    expected = error_of(step.applied.expected)
    actual = error_of(step.invocation.result)
    if expected and not actual:
        return f"the client returns a value for an error. Raise {expected} there too, or return a value in both."
    if actual and not expected and not step.changes_state and not step.applied.expected:
        return f"the specification returns a value for an error. Raise {actual} there too."
    return ""


def _reused_id(step: Step) -> str:
    if not step.applied.chosen or not step.changes_before:
        return ""
    instance = step.runner.description.new_instance()
    for change in step.changes_before:
        step.runner.apply(instance, change)
    expected = set(atoms(plain(step.applied.expected)))
    has_unseen_id = any(chosen in expected for chosen in step.applied.chosen)
    reused = [atom for atom in atoms(step.invocation.result) if atom in vars(instance).get(ISSUED, ())]
    if not has_unseen_id or not reused or reused[0] in expected:
        return ""
    return (
        f"the service has issued the id {reused[0]!r} before, and new_id() allows no repeats. SQLite reuses a rowid "
        "unless the column has AUTOINCREMENT. If that is intended, compute the id in the specification."
    )


def _differing_parts(expected: Any, actual: Any) -> Iterator[tuple[Any, Any]]:
    """The pair itself, and then the pairs of its parts that differ."""
    if matches(expected, actual):
        return
    yield expected, actual
    if isinstance(expected, Mapping) and type(actual) is dict:
        for key, item in expected.items():
            if plain_key(key) in actual:
                yield from _differing_parts(item, actual[plain_key(key)])
    elif isinstance(expected, list | tuple | Set) and type(actual) is list and len(expected) == len(actual):
        items = sorted(expected, key=repr) if isinstance(expected, Set) else expected
        for item, other in zip(items, actual, strict=True):
            yield from _differing_parts(item, other)
    elif type(reduced := plain(expected)) in (dict, list) and not isinstance(expected, Mapping | list | tuple | Set):
        yield from _differing_parts(reduced, actual)


def _other_form(expected: Any, actual: Any) -> str:
    if error_of(expected) or error_of(actual):
        return ""
    for part, other in _differing_parts(expected, actual):
        if cause := _other_type(plain(part), other) or _other_structure(plain(part), other):
            return cause
    return ""


def _other_type(expected: Any, actual: Any) -> str:
    if type(actual) is str and type(expected) in (int, float) and actual.strip() == str(expected):
        return f"the client returns the string {actual!r} for the number {expected}. Convert it in the client."
    if type(expected) is str and type(actual) in (int, float) and expected == str(actual):
        return f"the client returns the number {actual} for the string {expected!r}. Convert one of them."
    if type(actual) is str and type(expected) is not str:
        with suppress(ValueError):
            if matches(expected, json.loads(actual)):
                return "the client returns JSON as text. Decode it with json.loads."
    if not expected and not actual:
        return f"one side says {show_value(expected)} for nothing, and the other {show_value(actual)}. Use the same."
    return ""


def _other_structure(expected: Any, actual: Any) -> str:
    if type(expected) is list and type(actual) is list and sorted(map(repr, expected)) == sorted(map(repr, actual)):
        return "only the order differs. If any order is correct, return a set in the specification, or sort both."
    if type(actual) is list and len(actual) == 1 and matches(expected, actual[0]):
        return "the client returns the value inside a list or a row. Return its first item."
    if type(actual) is not dict:
        return ""
    for field, value in actual.items():
        if matches(expected, value):
            return f"the client returns the whole reply. Return only its field {field!r}."
    if type(expected) is not dict or not expected:
        return ""
    extra = [field for field in actual if field not in expected]
    if extra and expected.keys() <= actual.keys():
        return (
            f"the client's result also has {', '.join(map(repr, extra[:5]))}. Leave that out in the client, "
            f"or add it to the specification, as in {extra[0]!r}: ANY."
        )
    return ""


def _shared_between_keys(step: Step, steps: Sequence[Step]) -> str:
    """Whether a single instance for all keys gives the same results, up to and including the first wrong one."""
    answered = sorted((one for one in steps if one.call.type == "ok"), key=lambda one: one.call.index)
    first_wrong = next(position for position, one in enumerate(answered) if not one.applied.is_legal)
    instance = step.runner.description.new_instance()
    is_explained = all(one.runner.apply(instance, one.invocation).is_legal for one in answered[: first_wrong + 1])
    if not is_explained or _chosen_by_service(step, steps):
        return ""
    return (
        "the result depends on calls with other keys, but each key() gets its own instance of the specification. "
        "Choose a key whose objects share nothing, or replace key() by a list of values."
    )


def _out_of_date(step: Step) -> str:
    if step.changes_state or not step.states_before:
        return ""
    runner = step.runner
    if not runner.apply(runner.load(step.states_before[-1]), step.invocation).is_legal:
        return ""
    return (
        f"the result would be right without the last {step.changes_before[-1].operation.name}. Check what that does "
        "on both sides. If this is a query that may lag behind, give it stale=True."
    )


def _chosen_by_service(step: Step, steps: Sequence[Step]) -> str:
    """Whether a change returns a value that no call has mentioned, and a different one each time."""
    invocation = step.invocation
    parts = list(_differing_parts(step.applied.expected, invocation.result))
    if not step.changes_state or not parts or error_of(step.applied.expected) or error_of(invocation.result):
        return ""
    expected, actual = parts[-1]
    if type(actual) is float:
        return f"if the service chooses {actual}, as it does a time, return ANY in its place."
    if type(actual) not in (int, str) or type(expected) is bool:
        return ""
    same = [one for one in steps if one.invocation.operation is invocation.operation and one.changes_state]
    results = [repr(one.invocation.result) for one in same]
    is_argument = any(actual in atoms(one.invocation.arguments) for one in steps)
    if len(set(results)) < len(results) or (type(actual) is str and is_argument):
        return ""
    return (
        f"the service seems to choose {show_value(actual)} itself. Use self.new_id() for an id, "
        "or ANY for a value that no later call needs."
    )
