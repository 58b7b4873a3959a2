"""Finds the arguments that came from the result of an earlier call, such as an id that the server has chosen."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from harness.programs.servers.specifications.description import Description, Guessed, Parameter
from harness.programs.servers.specifications.requests import created_key
from harness.programs.servers.specifications.scripting.transcript import RecordedCall
from harness.workloads.specified.declarations import Earlier, Key
from harness.workloads.specified.values import decode, error_of, plain

LOOK_BACK = 1000
"""Only this many earlier calls of a key are searched, which bounds the work for a specification without keys."""
Path = tuple[str | int, ...]


class Origin(NamedTuple):
    call: tuple[int, int]
    """The id of the earlier call."""
    path: Path
    """Where its result has the value."""
    is_certain: bool
    """False if the parameter also takes invented values, so that the match may be a coincidence."""


Origins = dict[tuple[int, int], dict[str, Origin]]
"""The id of a call -> the name of a parameter -> its origin."""


def with_created_keys(description: Description, calls: Sequence[RecordedCall]) -> tuple[RecordedCall, ...]:
    """A call that has created a key belongs to it, although it was recorded without one."""
    keys = (created_key(description, call.operation, call.arguments, call.result) for call in calls)
    return tuple(call if key is None else replace(call, key=str(key)) for call, key in zip(calls, keys, strict=True))


def find_origins(description: Description, queries: frozenset[str], calls: Sequence[RecordedCall]) -> Origins:
    origins: Origins = {}
    by_key: dict[str, list[RecordedCall]] = {}
    for call in calls:
        same_key = by_key.setdefault(call.key, [])
        origins[call.id] = {}
        for parameter in description.operations[call.operation].parameters:
            value = plain(decode(call.arguments[parameter.name], description.class_))
            if origin := _origin(parameter, value, call, same_key[-LOOK_BACK:], queries, origins):
                origins[call.id][parameter.name] = origin
        if not call.is_final:
            same_key.append(call)
    return origins


def _origin(
    parameter: Parameter,
    value: Any,
    call: RecordedCall,
    earlier: list[RecordedCall],
    queries: frozenset[str],
    origins: Origins,
) -> Origin | None:
    source = parameter.source.created if isinstance(parameter.source, Key) else parameter.source
    if not isinstance(source, Earlier | Guessed):
        return None
    argument = call.arguments[parameter.name]
    answered = [
        one for one in earlier if one.outcome == "ok" and one.end_ns <= call.start_ns and not error_of(one.result)
    ]
    # A change's result is the better source: a query lists the same id at another index once other calls are gone.
    changes = [one for one in answered if one.operation not in queries]
    if isinstance(source, Guessed):
        was_invented = type(value) is str and _was_invented(argument, earlier, origins)
        return None if was_invented else _first_with(value, changes, field=None, is_certain=False)
    named = [one for one in earlier if one.operation == source.operation]
    for one in named:
        if isinstance(source.field, str) and one.arguments.get(source.field, one) == argument:
            return origins[one.id].get(source.field)
    if type(value) is str and _was_invented(argument, earlier, origins):
        return None
    candidates = [one for one in answered if one.operation == source.operation]
    if source.operation in queries:
        candidates = changes + candidates
    return _first_with(value, candidates, source.field, is_certain=True)


def _was_invented(argument: Any, earlier: list[RecordedCall], origins: Origins) -> bool:
    """Whether a client has sent the value without having it from the server."""
    sent = ((one.id, name) for one in earlier for name, other in one.arguments.items() if other == argument)
    return any(name not in origins[call_id] for call_id, name in sent)


def _first_with(value: Any, calls: list[RecordedCall], field: str | int | None, *, is_certain: bool) -> Origin | None:
    for call in calls:
        for path in _paths_to(value, call.result):
            if field is None or not path or path[-1] == field or (isinstance(field, int) and field < 0):
                return Origin(call.id, path, is_certain)
    return None


def _paths_to(value: Any, result: Any, path: Path = ()) -> Iterator[Path]:
    is_scalar = type(value) in (str, int) and type(result) in (str, int)
    if (is_scalar and str(value) == str(result)) or (type(value) is type(result) and value == result):
        yield path
    elif type(result) is dict:
        for key, item in result.items():
            yield from _paths_to(value, item, (*path, key))
    elif type(result) is list:
        for index, item in enumerate(result):
            yield from _paths_to(value, item, (*path, index))
