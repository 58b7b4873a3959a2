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
_FUNCTION, _KEY, _VALUE = range(3)
"""The fields of a step such as ``("append", "x", 3)``. An unanswered read may lack the value."""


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
    """Why the key is ambiguous, if it is."""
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
            name = step[_KEY]
            key = keys.get(name) or keys.setdefault(name, Key(name, first.get(name)))
            view = views.get(name) or views.setdefault(name, _View())
            kind = KINDS[step[_FUNCTION]]
            if kind != READ:
                _write(number, key, view, step[_VALUE], kind == APPEND)
            elif answered and len(step) > _VALUE and step[_VALUE] is not UNKNOWN:
                why = _read(number, key, view, step[_VALUE])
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
    """Record a write or append of transaction ``number`` in ``key`` and ``view``."""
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
    """Record a read in ``key`` and ``view``. Returns its conflict with the transaction's earlier steps, or "".

    A repeated read is recorded too if it shows something new, since that may be dirty.
    """
    if version == () and version not in key.writer:
        version = None  # an empty list and a missing key are the same version
    conflict = ""
    if view.expected is not UNKNOWN:
        if version != view.expected and (version, view.expected) != (None, ()):
            implied = show_value(view.expected)
            conflict = f"it read {show_value(version)} from {key.name}, but its earlier steps imply {implied}"
    elif view.own and key.is_list and not _ends_with(version, view.own):
        conflict = f"it read {show_value(version)} from {key.name} after appending {show_value(view.own)}"
    view.expected = version

    # Only what others wrote yields dependencies. After appending 3, a read of [1 2 3] has seen the version [1 2].
    external = version
    if view.own and key.is_list and isinstance(version, tuple):
        before_own = _without_trailing(version, view.own)
        if len(before_own) < len(version):
            key.shown.append((number, version))
            external = before_own or None
    reads_own_write = not key.is_list and version in view.own
    if external != view.external and not reads_own_write:
        view.external = external
        key.reads.append((number, external))
    return conflict


def _ends_with(version: Any, own: tuple[Any, ...]) -> bool:
    return isinstance(version, tuple) and version[-len(own) :] == own


def _without_trailing(version: tuple[Any, ...], own: tuple[Any, ...]) -> tuple[Any, ...]:
    end = len(version)
    while end and version[end - 1] in own:
        end -= 1
    return version[:end]


def _aborted(failed: Iterable[Op], keys: dict[Any, Key]) -> dict[tuple[Any, Any], Op]:
    aborted: dict[tuple[Any, Any], Op] = {}
    for op in failed:
        for step in op.value or ():
            if KINDS.get(step[_FUNCTION], READ) == READ or step[_KEY] not in keys:
                continue
            _, name, value, *_ = step
            if value not in keys[name].writer:
                aborted[name, value] = op
    return aborted
