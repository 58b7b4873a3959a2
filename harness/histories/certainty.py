"""The rule for fields whose meaning is unknown: refuse the file if one of them could change the verdict.

An unknown field is harmless only if it can be neither the value nor the outcome of an operation that is about to count as
successful. It could be the *value* if it is filled where the operation lacks one. It could be the *outcome* if it divides the
successful operations into a few groups. Identifiers, measurements and constants do neither.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import show_value
from harness.histories.events import FormatError, frozen
from harness.histories.fields import Fields, is_context
from harness.histories.outcomes import is_flag, present
from harness.histories.task import Task

WRITES = frozenset({"write", "append", "add", "enqueue"})
"""Functions that need a value."""
FEW = 12
"""A field with more distinct values than this is not a status."""
_MEANINGS = {
    "value": "the value written",
    "expected": "the value that a compare-and-set expects",
    "result": "the value read",
    "ok": "whether the operation succeeded",
    "error": "set if the operation may have failed",
    "applied": "whether a compare-and-set swapped",
    "seen": "the value that a compare-and-set found",
    "key": "the key",
    "ignore": "irrelevant",
}


class Success(NamedTuple):
    """An operation that the known fields describe as successful."""

    f: str
    asked: Any
    answer: Any
    invocation: Mapping[str, Any]
    """Empty if one record holds the whole operation."""
    completion: Mapping[str, Any]
    line: int

    @property
    def lacks_value(self) -> bool:
        return (self.answer if self.f == "read" else self.asked[0] if self.f == "cas" else self.asked) is None

    def get(self, name: str) -> Any:
        value = present(self.completion.get(name))
        return frozen(present(self.invocation.get(name)) if value is None else value)


def expect_certain(successes: Sequence[Success], unknown: Sequence[str], fields: Fields, task: Task) -> None:
    """Raise FormatError, with the ``--fields`` mapping that settles it, if an unknown field could change the verdict."""
    names = [name for name in unknown if not is_context(name)]
    if names:
        written = {one.asked for one in successes if one.f in WRITES} - {None}
        doubts = [(name, *doubt) for name in names for doubt in _as_value(name, successes, written)]
        doubts += [(name, *doubt) for name in names for doubt in _as_outcome(name, successes, fields)]
        if doubts:
            name, example, roles = doubts[0]
            others = [other for other in dict.fromkeys(doubt[0] for doubt in doubts) if other != name]
            also = f"\nThe same applies to: {', '.join(others[:8])}" if others else ""
            raise FormatError(task.path, example.line, question(name, example.get(name), roles) + also)
    writes = [one for one in successes if one.f == "write"]
    if writes and all(one.asked is None for one in writes):
        listed = f" The unused fields are: {', '.join(unknown[:8])}." if unknown else ""
        raise FormatError(
            task.path, writes[0].line, f"no write has a value.{listed} Name its field: --fields value=FIELD"
        )


def question(name: str, example: Any, roles: Sequence[str], *, keep: bool = False) -> str:
    """Ask what a field means, the most likely role first. ``keep``: it cannot be ignored."""
    roles = roles if keep else [*roles, "ignore"]
    options = [(f"--fields {shlex.quote(f'{role}={name}')}", _MEANINGS[role]) for role in roles]
    width = max(len(option) for option, _ in options)
    lines = "".join(f"\n  {option:{width}}  if it is {meaning}" for option, meaning in options)
    return f"the field {name!r} (here: {show_value(example)}) could change the verdict. Say what it means:{lines}"


def _as_value(name: str, successes: Sequence[Success], written: set[Any]) -> Iterator[tuple[Success, list[str]]]:
    filled = [one for one in successes if one.get(name) is not None]
    for role, functions in (("value", WRITES), ("expected", {"cas"}), ("result", {"read"})):
        lacking = [one for one in filled if one.f in functions and one.lacks_value]
        if role == "result" and any(one.f != "read" for one in filled):
            lacking = [one for one in lacking if one.get(name) in written]
        if lacking and all(one.lacks_value for one in successes if one.f in functions):
            yield lacking[0], [role]


def _as_outcome(name: str, successes: Sequence[Success], fields: Fields) -> Iterator[tuple[Success, list[str]]]:
    keyed = "key" in fields.names
    if keyed and all(one.completion.get(name) in (None, one.invocation.get(name)) for one in successes):
        return  # it was known before the operation ran
    groups: dict[Any, list[Success]] = {}
    for one in successes:
        groups.setdefault(one.get(name), []).append(one)
    if len(groups) < 2:
        return
    words = all(is_flag(value) or not re.search(r"\d", str(value)) for value in groups)
    if None not in groups and (len(groups) > FEW or (len(groups) == len(successes) and not words)):
        return
    sparse = groups.pop(None, None) is not None
    rarest = min(reversed(groups.values()), key=len)[0]
    functions = {one.f for group in groups.values() for one in group}
    flags = all(map(is_flag, groups))
    if functions == {"cas"}:
        roles = ["applied", "error"] if flags else ["seen", "applied", "error"]
    elif functions == {"read"} and sparse and not flags:
        roles = ["result", "error"]
    else:
        negative = bool(rarest.get(name)) and (flags or sparse or 0 in groups)
        roles = ["error", "ok"] if negative else ["ok", "error"]
    yield rarest, roles if keyed or flags or sparse else [*roles, "key"]
