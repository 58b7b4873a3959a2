"""Indexes transactions by key: who wrote which value, and who read which version.

A key is a *list* if values are appended to it, and otherwise a *register*. Versions can be told apart only if no value
is written to a key twice; otherwise the key is *ambiguous* and contributes no dependencies.
"""

from collections.abc import Iterable, Sequence
from itertools import takewhile
from typing import Any

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, Op, show_value
from harness.checkers.linearizability.registers import APPENDS, READS, WRITES, steps_of

READ, WRITE, APPEND = range(3)
KINDS = dict.fromkeys(READS, READ) | dict.fromkeys(WRITES, WRITE) | dict.fromkeys(APPENDS, APPEND)
MIXED = "it is both written and appended to"


class Anomaly(msgspec.Struct):
    """An anomaly that is not a single cycle of dependencies."""

    name: str
    transactions: tuple[int, ...]
    """The transaction that observed the anomaly, and the one whose write it read."""
    key: Any
    because: str


class Key(msgspec.Struct, gc=False):
    name: Any
    first: Any
    """The initial version: a list or a value."""
    is_list: bool | None = None
    """None if the key was only read, and never as a list."""
    writer: dict[Any, int] = {}
    """Value -> the transaction that wrote it."""
    final: dict[int, Any] = {}
    """Transaction -> the last value that it wrote here."""
    reads: list[tuple[int, Any]] = []
    """(transaction, version that it read, without its own earlier writes)"""
    shown: list[tuple[int, Any]] = []
    """(transaction, list that it saw with its own appends at the end)"""
    earlier: dict[Any, Any] = {}
    """Value -> the value that the same transaction appended just before."""
    ambiguous: str = ""
    overwritten: list[tuple[int, Any]] = []
    """(transaction, version of a register that it read and then overwrote)"""


class Observed(msgspec.Struct):
    """The transactions of a history, by number, and their keys."""

    ops: list[Op]
    keys: dict[Any, Key]
    aborted: dict[tuple[Any, Any], Op]
    """(key, value) pairs that only a failed transaction wrote."""
    internal: list[Anomaly]
    """The anomalies of transactions that contradict themselves."""


def observe(ops: Sequence[Op], failed: Sequence[Op], first: dict[Any, Any]) -> Observed:
    """Go through all steps once. ``first``: the initial values of keys."""
    keys: dict[Any, Key] = {}
    internal: list[Anomaly] = []
    for number, op in enumerate(ops):
        answered = not op.pending and op.result is not UNKNOWN
        views: dict[Any, _View] = {}
        for step in steps_of(op):
            # A step is (function, key, value). An unanswered read may lack the value.
            name = step[1]
            key = keys.get(name) or keys.setdefault(name, Key(name, first.get(name)))
            view = views.get(name) or views.setdefault(name, _View())
            kind = KINDS[step[0]]
            if kind != READ:
                _write(number, key, view, step[2], kind == APPEND)
            elif answered and len(step) > 2 and step[2] is not UNKNOWN:
                why = _read(number, key, view, step[2])
                if why:
                    internal.append(Anomaly("internal", (number,), name, why))
    return Observed(list(ops), keys, _aborted(failed, keys), internal)


def initial_values(ops: Sequence[Op], failed: Sequence[Op]) -> dict[Any, Any]:
    """Infer the initial values: what was read but never written. UNKNOWN for a register where no read reveals it."""
    observed = observe(ops, failed, {})
    first: dict[Any, Any] = {}
    for name, key in observed.keys.items():
        versions = [version for _, version in key.reads]

        def unwritten(value: Any, key: Key = key) -> bool:
            return value not in key.writer and (key.name, value) not in observed.aborted

        if key.is_list:
            longest = max((version for version in versions if isinstance(version, tuple)), key=len, default=())
            first[name] = tuple(takewhile(unwritten, longest))
        elif versions:
            first[name] = next(filter(unwritten, versions), UNKNOWN)
    return first


class _View(msgspec.Struct, gc=False):
    """One transaction's reads and writes of one key so far."""

    own: tuple[Any, ...] = ()
    """The values that the transaction wrote or appended."""
    expected: Any = UNKNOWN
    """The version that the transaction's next read must return under snapshot isolation."""
    external: Any = UNKNOWN
    """The last version that the transaction read, without its own writes."""


def _write(number: int, key: Key, view: _View, value: Any, append: bool) -> None:
    if key.is_list is None:
        key.is_list = append
    elif key.is_list is not append:
        key.ambiguous = MIXED
    if value in key.writer:
        key.ambiguous = key.ambiguous or "a value was written to it twice"
    key.writer[value] = number
    key.final[number] = value
    if append:
        if view.own:
            key.earlier[value] = view.own[-1]
        if view.expected is None or isinstance(view.expected, tuple):
            view.expected = (*(view.expected or ()), value)
    else:
        view.expected = value
        if view.external is not UNKNOWN:
            key.overwritten.append((number, view.external))
    view.own += (value,)


def _read(number: int, key: Key, view: _View, version: Any) -> str:
    """Record every read, since a later one can be dirty too.

    Returns any conflict with the transaction's earlier steps.
    """
    if version == () and version not in key.writer:
        version = None
    own = view.own
    expected = view.expected
    external = version
    because = ""
    if expected is not UNKNOWN and version != expected and (version, expected) != (None, ()):
        because = f"it read {show_value(version)} from {key.name}, but its earlier steps imply {show_value(expected)}"
    if own and key.is_list:
        elements = version if isinstance(version, tuple) else ()
        if expected is UNKNOWN and elements[-len(own) :] != own:
            because = f"it read {show_value(version)} from {key.name} after appending {show_value(own)}"
        end = len(elements)
        while end and elements[end - 1] in own:
            end -= 1
        if end < len(elements):
            key.shown.append((number, version))
            external = elements[:end] or None
    view.expected = version
    if external != view.external and (key.is_list or version not in own):
        view.external = external
        key.reads.append((number, external))
    return because


def _aborted(failed: Iterable[Op], keys: dict[Any, Key]) -> dict[tuple[Any, Any], Op]:
    aborted: dict[tuple[Any, Any], Op] = {}
    for op in failed:
        for step in op.value or ():
            if KINDS.get(step[0], READ) == READ or step[1] not in keys:
                continue
            name, value = step[1:3]
            if value not in keys[name].writer:
                aborted[name, value] = op
    return aborted
