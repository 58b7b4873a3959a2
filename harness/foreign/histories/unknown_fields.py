"""The rule for fields whose meaning is unknown: refuse the file if one of them could change the verdict.

An unknown field is harmless only if it cannot be the value or the outcome of an operation that would count as
successful. It could be the *value* if it is set in operations that have no value. It could be the *outcome* (or the
key) if successful operations share a few distinct values of it, or if it mentions a failure. Identifiers, measurements
and constants are harmless. For example, ``rv`` could be the value here, and ``rc`` the outcome::

    {"op": "read", "rv": 5, "rc": "E_BUSY", "host": "n1", …}

``host`` is a *context* field: its name alone suggests metadata. ``fields`` defines those, and the *roles* of fields.
"""

import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import Truth, show_value
from harness.checkers.linearizability.registers import is_transaction
from harness.foreign.histories.events import AmbiguousField, frozen
from harness.foreign.histories.fields import Fields, is_context
from harness.foreign.histories.outcomes import is_flag, none_if_blank, outcome_of
from harness.foreign.histories.task import ReadTask

WRITES = frozenset({"write", "append", "add", "enqueue"})
"""Functions that need a value."""
MAX_STATUS_VALUES = 12
"""A field with more distinct values than this is not a status."""
_FAILURE = re.compile(r"time[d _-]*out|fail|error|refus|reject|abort|unavailable|exception|deadline", re.IGNORECASE)
_MEANINGS = {
    "value": "the value written",
    "expected": "the value that a compare-and-set expects",
    "result": "the value read",
    "ok": "the status, or a flag for success",
    "error": "an error or a flag for failure",
    "applied": "true when a compare-and-set swapped",
    "seen": "the value that a compare-and-set found",
    "key": "the key",
    "ignore": "irrelevant",
}


class Success(NamedTuple):
    """An operation that the known fields describe as successful."""

    f: str
    argument: Any
    result: Any
    invocation: Mapping[str, Any]
    """Empty if one record holds the whole operation."""
    completion: Mapping[str, Any]
    line: int

    @property
    def lacks_value(self) -> bool:
        if self.f == "read":
            return self.result is None
        if self.f == "cas":
            expected = self.argument[0]
            return expected is None
        return self.argument is None

    def get(self, name: str) -> Any:
        """The field's value in the completion, or else in the invocation."""
        value = none_if_blank(self.completion.get(name))
        if value is None:
            value = none_if_blank(self.invocation.get(name))
        return frozen(value)


class _Suspect(NamedTuple):
    """An unknown field that could change the verdict."""

    name: str
    example: Success
    roles: list[str]
    """Its possible meanings, the likeliest first."""


def reject_ambiguous_fields(
    successes: Sequence[Success], unknown: Sequence[str], fields: Fields, task: ReadTask
) -> None:
    """Raise FormatError, with ``--fields`` options to try, if an unknown field could change the verdict."""
    written = set()
    if unknown:
        written = {op.argument for op in successes if op.f in WRITES} - {None}
    suspects: list[_Suspect] = []
    for name in unknown:
        suspects += _could_be_value(name, successes, written)
        suspects += _could_be_missing_result(name, successes)
        suspects += _could_be_transaction_result(name, successes)
    for name in unknown:
        suspects += _could_be_outcome(name, successes, fields)
    if suspects:
        name, example, roles = suspects[0]
        _, *others = dict.fromkeys(suspect.name for suspect in suspects)
        also = f"\nThe same applies to: {', '.join(others[:8])}" if others else ""
        raise AmbiguousField(task.path, example.line, ask_for_role(name, example.get(name), roles) + also, name)
    writes = [op for op in successes if op.f in WRITES and op.f != "add"]  # a counter's add needs no amount
    if writes and all(op.argument is None for op in writes):
        listed = f" The unused fields are: {', '.join(unknown[:8])}." if unknown else ""
        raise task.error(writes[0].line, f"no write has a value.{listed} Name its field: --fields value=FIELD")


def ask_for_role(name: str, example: Any, roles: Sequence[str], *, required: bool = False) -> str:
    """Build the message that asks the user to pick one of ``roles`` (likeliest first).

    ``required``: do not offer "ignore".
    """
    roles = roles if required else [*roles, "ignore"]
    options = [(f"--fields {shlex.quote(f'{role}={name}')}", _MEANINGS[role]) for role in roles]
    width = max(len(option) for option, _ in options)
    lines = "".join(f"\n  {option:{width}}  if it is {meaning}" for option, meaning in options)
    return f"the field {name!r} (here: {show_value(example)}) could change the verdict. Say what it means:{lines}"


def _could_be_value(name: str, successes: Sequence[Success], written: set[Any]) -> Iterator[_Suspect]:
    """Suspect a field that is set in writes, compare-and-sets or reads, if no known field gives them any value."""
    filled = [op for op in successes if op.get(name) is not None]
    only_in_reads = all(op.f == "read" for op in filled)
    with_data = [op for op in filled if not is_flag(op.get(name))]
    with_written_value = [op for op in with_data if op.get(name) in written]

    def suspect(role: str, functions: Collection[str], evidence: list[Success]) -> Iterator[_Suspect]:
        example = next((op for op in evidence if op.f in functions), None)
        if example is not None and all(op.lacks_value for op in successes if op.f in functions):
            yield _Suspect(name, example, [role])

    # Reads may really all be empty. So if the field could well be something else, it must hold a written value.
    if not is_context(name):
        yield from suspect("value", WRITES, with_data)
        yield from suspect("expected", {"cas"}, with_data)
        yield from suspect("result", {"read"}, with_data if only_in_reads else with_written_value)
    elif only_in_reads:
        yield from suspect("result", {"read"}, with_written_value)


def _could_be_missing_result(name: str, successes: Sequence[Success]) -> Iterator[_Suspect]:
    """Suspect a field that is set in a read without a value, and repeats the value of all other reads and writes."""
    if is_context(name):
        return
    filled = [op for op in successes if (op.f == "read" or op.f in WRITES) and op.get(name) is not None]
    empty_reads = [op for op in filled if op.f == "read" and op.lacks_value]
    with_value = [op for op in filled if not op.lacks_value]
    if empty_reads and with_value and all(op.get(name) in (op.argument, op.result) for op in with_value):
        yield _Suspect(name, empty_reads[0], ["result"])


def _could_be_transaction_result(name: str, successes: Sequence[Success]) -> Iterator[_Suspect]:
    for op in successes:
        if fills_empty_read(op.completion.get(name), op.argument if op.result is None else op.result):
            yield _Suspect(name, op, ["result"])
            return


def fills_empty_read(other: Any, transaction: Any) -> bool:
    """Whether ``other`` is a transaction with more values than ``transaction``: ``[[r x 9]]`` for ``[[r x nil]]``."""
    if not isinstance(other, list | tuple):
        return False
    steps = _steps(transaction)
    return bool(steps) and _count_values(_steps(frozen(other))) > _count_values(steps)


def _steps(value: Any) -> Sequence[Any]:
    """The steps of a transaction or of ``[key transaction]``. Any other value has none."""
    if isinstance(value, tuple) and len(value) == 2 and not is_transaction(value):
        _, value = value
    return value if is_transaction(value) else ()


def _count_values(steps: Sequence[Any]) -> int:
    """Each step is ``[f key value]`` or ``[f key]``."""
    return sum(len(step) == 3 and step[-1] not in (None, ()) for step in steps)


def _could_be_outcome(name: str, successes: Sequence[Success], fields: Fields) -> Iterator[_Suspect]:
    """Suspect the field if it mentions a failure, or if it divides the successful operations into groups."""
    has_key_field = "key" in fields.names
    if has_key_field and all(op.completion.get(name) in (None, op.invocation.get(name)) for op in successes):
        return  # the field was set before the operation ran, so it is not an outcome
    groups: dict[Any, list[Success]] = {}
    for op in successes:
        groups.setdefault(op.get(name), []).append(op)
    failure_word = next((value for value in groups if isinstance(value, str) and _FAILURE.search(value)), None)
    if failure_word is not None and len(groups) > 1:
        is_status = outcome_of(failure_word, {}) and None not in groups
        roles = ["ok", "error"] if is_status else ["error", "ok"]
        yield _Suspect(name, groups[failure_word][0], roles)
    elif not is_context(name) and _forms_groups(groups, len(successes), has_key_field):
        sparse = None in groups
        groups.pop(None, None)
        # Failures are usually rare, so the smallest group gives the most telling example.
        smallest_group = min(reversed(groups.values()), key=len)
        rarest = smallest_group[0]
        yield _Suspect(
            name, rarest, _likely_roles(name, groups, rarest.get(name), sparse=sparse, has_key_field=has_key_field)
        )


def _forms_groups(groups: dict[Any, list[Success]], count: int, has_key_field: bool) -> bool:
    """Whether a field sorts the operations into groups, as a status or a key would."""
    if len(groups) < 2:
        # A constant is harmless, except for a false that may say that no compare-and-set swapped.
        return any(op.f == "cas" for op in groups.get(Truth.FALSE, ()))
    could_be_key = not has_key_field and 2 * len(groups) <= count  # each value occurs twice on average
    could_be_error = None in groups  # it is set only in some operations
    if could_be_error or could_be_key:
        return True
    some_repeat = len(groups) < count
    are_words = all(not re.search(r"\d", str(value)) for value in groups)
    return len(groups) <= MAX_STATUS_VALUES and (some_repeat or are_words)


def _likely_roles(
    name: str, groups: dict[Any, list[Success]], rarest: Any, *, sparse: bool, has_key_field: bool
) -> list[str]:
    """The roles to suggest. This guess affects only the message, and not whether the file is refused.

    ``groups``: the operations by the field's value. ``rarest``: its least frequent value. ``sparse``: some operations
    lack the field. ``has_key_field``: another field holds the key.
    """
    functions = {op.f for group in groups.values() for op in group}
    flags = all(map(is_flag, groups))
    is_constant_flag = flags and len(groups) == 1
    if functions == {"cas"} or ("cas" in functions and is_constant_flag):
        return ["applied", "error"] if flags else ["seen", "applied", "error"]
    if functions == {"read"} and sparse and not flags:
        return ["result", "error"]
    # An error field is usually empty or 0, and is set only now and then.
    otherwise_empty_or_zero = (sparse and len(groups) == 1) or 0 in groups
    signals_failure = _FAILURE.search(name) or (rarest and otherwise_empty_or_zero)
    roles = ["error", "ok"] if signals_failure else ["ok", "error"]
    if has_key_field or flags or sparse:
        return roles
    like_status = len(groups) <= MAX_STATUS_VALUES and any(outcome_of(value, {}) for value in groups)
    return [*roles, "key"] if like_status else ["key", *roles]
