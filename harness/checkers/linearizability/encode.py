"""Encode operations as columns for the zones engine, and find the keys that it cannot check.

A register is encoded as it is. A list becomes a chain of its lengths: an append is a compare-and-set from one length to
the next, and a read of n elements reads length n. An append's position comes from its reply or from a read. The
remaining positions are filled with pending appends, earliest call first, which is optimal because they have no
deadline.

A text whose appended pieces are unique is a chain too: an append leads from the previous text to the new one, and any
read that contains a piece shows its predecessor. An append that nobody read is treated like a write that nobody read.

The search gets the rest: values written twice, a failed compare-and-set that does not report what it found, appends to
registers, and lists longer than the store keeps.
"""

import itertools
from collections.abc import Collection, Iterable
from typing import Any

import msgspec
import numpy as np

from harness.checkers.linearizability.history import UNKNOWN, Op, by_key
from harness.checkers.linearizability.plain_columns import plain_columns
from harness.checkers.linearizability.registers import is_list, tombstone
from harness.checkers.linearizability.zones import CAS, NEVER, READ, WRITE, Columns, ambiguous
from harness.checkers.model import LIST_BOUND

_Row = tuple[int, int, int, int, int]
"""(kind, cluster, source, call, ret), as in ``zones.Columns``. A plain tuple, because there may be millions."""
_NO_SOURCE = -1


class EncodingViolation(msgspec.Struct):
    """A violation found during encoding, which no order can explain."""

    rule: str
    key: Any
    ops: tuple[Op, ...]
    detail: str


class Encoded(msgspec.Struct, eq=False):
    columns: Columns
    ops: list[Op]
    """Position in the columns -> operation."""
    keys: list[Any]
    """Key number -> key."""
    values: list[Any]
    """Cluster -> its value (a length, for lists)."""
    unsuitable: dict[Any, str]
    """Keys left to the search, and why."""
    findings: list[EncodingViolation]
    settled: set[Any]
    """Keys whose unknown initial value has been inferred: it is the value that was read but never written."""


class _Unsuitable(Exception):
    pass


class _Violation(Exception):
    def __init__(self, rule: str, detail: str, *ops: Op) -> None:
        super().__init__(detail)
        self.finding = EncodingViolation(rule, ops[0].key, ops, detail)


class _Encoder(msgspec.Struct):
    """Collects the rows of the columns key by key. A *cluster* is the number of a (key, value) pair."""

    init: Any
    lists: bool
    texts: bool
    list_bound: int
    rows: list[_Row] = []
    ops: list[Op] = []
    keys: list[Any] = []
    key_of: list[int] = []
    initial: list[bool] = []
    values: list[Any] = []
    settled: set[Any] = set()
    clusters: dict[Any, int] = {}
    """Value -> cluster, for the key that is being added."""

    def cluster(self, value: Any, *, initial: bool = False) -> int:
        """The cluster of a value of the current key. A new value gets the next number."""
        number = self.clusters.get(value)
        if number is None:
            number = self.clusters[value] = len(self.key_of)
            self.key_of.append(len(self.keys) - 1)
            self.initial.append(initial)
            self.values.append(value)
        return number

    def emit(self, op: Op, kind: int, cluster: int, source: int = _NO_SOURCE) -> None:
        self.rows.append((kind, cluster, source, op.call, op.ret))
        self.ops.append(op)

    def add(self, key: Any, ops: list[Op]) -> None:
        """Encode all of a key's operations, or raise _Unsuitable or _Violation and encode none."""
        first_row = len(self.rows)
        first_cluster = len(self.key_of)
        self.keys.append(key)
        self.clusters = {}
        try:
            if self.texts:
                self.add_text(ops)
            elif self.lists or any(op.f == "append" for op in ops):
                self.add_list(ops)
            else:
                self.add_register(ops)
        except _Unsuitable, _Violation:
            self.keys.pop()
            del self.rows[first_row:], self.ops[first_row:]
            del self.key_of[first_cluster:], self.initial[first_cluster:], self.values[first_cluster:]
            raise

    def add_register(self, ops: list[Op]) -> None:
        cluster = self.cluster
        rows = self.rows
        if any(op.result == () for op in ops) and (self.init in (UNKNOWN, ()) or () in _produced_values(ops)):
            raise _Unsuitable("an empty list that was read may be a stored value, or mean that there is none")
        if self.init is not UNKNOWN:
            cluster(self.init, initial=True)
        for op in ops:
            f = op.f
            value = op.value
            if f == "read":
                if op.result is UNKNOWN:
                    continue
                result = None if op.result == () else op.result  # an empty list, where nothing was appended
                row = (READ, cluster(result), _NO_SOURCE, op.call, op.ret)
            elif f == "write":
                row = (WRITE, cluster(value), _NO_SOURCE, op.call, op.ret)
            elif f == "delete":
                row = (WRITE, cluster(tombstone(value)), _NO_SOURCE, op.call, op.ret)
            elif f == "cas":
                row = self.compare_and_set(op)
            else:
                raise _Unsuitable(f"the zones engine does not support {f!r}")
            rows.append(row)
            self.ops.append(op)
        if self.init is UNKNOWN:
            self.guess_initial(ops)

    def compare_and_set(self, op: Op) -> _Row:
        expected, new = op.value
        if op.result is UNKNOWN or op.result[0]:
            return CAS, self.cluster(new), self.cluster(expected), op.call, op.ret
        found = op.result[1]
        if found is UNKNOWN:
            raise _Unsuitable("a failed compare-and-set does not report what it found")
        if found == expected:
            raise _Violation("failed-on-a-match", "the compare-and-set failed although it found the expected value", op)
        return READ, self.cluster(found), _NO_SOURCE, op.call, op.ret

    def guess_initial(self, ops: list[Op]) -> None:
        """An unknown initial value is the one value that was seen but never written."""
        produced = _produced_values(ops)
        observers = [op for op in ops if op.f in ("read", "cas") and not op.pending]
        for op in sorted(observers, key=lambda op: op.ret):
            value = observed_value(op)
            if value is not UNKNOWN and value not in produced:
                self.initial[self.clusters[value]] = True
                self.settled.add(self.keys[-1])
                return

    def add_list(self, ops: list[Op]) -> None:
        reads: list[tuple[Op, tuple[Any, ...]]] = []
        appends: dict[Any, Op] = {}
        for op in ops:
            if op.f == "append":
                if appends.setdefault(op.value, op) is not op:
                    raise _Unsuitable("a value is appended twice")
            elif op.f != "read" or not (op.result in (None, UNKNOWN) or is_list(op.result)):
                raise _Unsuitable("a key is used as a register and as a list")
            elif op.result is not UNKNOWN:
                reads.append((op, op.result or ()))
        if self.init not in (None, ()):
            raise _Unsuitable("the list is not initially empty")
        if len(appends) > self.list_bound:
            raise _Unsuitable(f"a list may have grown beyond the {self.list_bound} values that are kept")
        positions = self.list_positions(reads, appends)
        self.cluster(0, initial=True)
        for op, content in reads:
            self.emit(op, READ, self.cluster(len(content)))
        for value, at in positions.items():
            self.emit(appends[value], CAS, self.cluster(at), self.cluster(at - 1))

    def add_text(self, ops: list[Op]) -> None:
        """The pieces are unique, so the last piece of a text stands for the whole text."""
        if self.init != "":
            raise _Unsuitable("the string is not initially empty")
        pieces: dict[str, Op] = {}
        for op in ops:
            if op.f != "read":
                if not isinstance(op.value, str) or not op.value or op.value in pieces:
                    raise _Unsuitable("a written or appended value is repeated, empty or not a string")
                pieces[op.value] = op
        ordered = sorted(pieces)
        if any(longer.startswith(piece) for piece, longer in itertools.pairwise(ordered)):
            raise _Unsuitable("one written or appended string is a prefix of another")
        lengths = sorted({len(piece) for piece in pieces})
        before: dict[str, str] = {}  # appended piece -> the piece before it
        self.cluster("", initial=True)
        last_piece: dict[str, str] = {"": ""}  # by text
        for op in ops:
            if op.f != "read" or op.result is UNKNOWN:
                continue
            text = op.result or ""
            if text not in last_piece:
                last_piece[text] = split_text(op, text, pieces, lengths, before)
            self.emit(op, READ, self.cluster(last_piece[text]))
        for piece, op in pieces.items():
            if op.f == "append" and piece in before:
                self.emit(op, CAS, self.cluster(piece), self.cluster(before[piece]))
            else:
                self.emit(op, WRITE, self.cluster(piece))

    def list_positions(self, reads: list[tuple[Op, tuple[Any, ...]]], appends: dict[Any, Op]) -> dict[Any, int]:
        """Value -> its position in the list, from 1. An append's result, if any, is the list's new length."""
        longest_read, longest = max(reads, key=lambda read: len(read[1]), default=(None, ()))
        positions = {} if longest_read is None else _read_positions(reads, longest_read, longest, appends)
        value_at = {at: value for value, at in positions.items()}
        unplaced: list[Op] = []
        for value, op in appends.items():
            if op.result in (UNKNOWN, None):
                if value not in positions:
                    if not op.pending:
                        raise _Unsuitable("an append does not report the length, and nobody read its value")
                    unplaced.append(op)
                continue
            if positions.get(value, op.result) != op.result:
                assert longest_read is not None
                raise _Violation("append-place", f"it appears at position {positions[value]}", op, longest_read)
            if value_at.setdefault(op.result, value) != value:
                raise _Violation("append-place", "another value is at that position", op, appends[value_at[op.result]])
            positions[value] = op.result
        # Fill the gaps with pending appends, the earliest call first.
        unplaced.sort(key=lambda op: op.call, reverse=True)
        gaps = (at for at in range(1, max(value_at, default=0)) if at not in value_at)
        for at in gaps:
            if not unplaced:
                last = appends[value_at[max(value_at)]]
                raise _Violation("missing-append", f"no append can account for position {at}", last)
            positions[unplaced.pop().value] = at
        return positions


def _produced_values(ops: list[Op]) -> set[Any]:
    """The values that the operations may have left in a register."""
    produced = set()
    for op in ops:
        if op.f == "write":
            produced.add(op.value)
        elif op.f == "delete":
            produced.add(tombstone(op.value))
        elif op.f == "cas":
            may_have_applied = op.result is UNKNOWN or op.result[0]
            if may_have_applied:
                produced.add(op.value[1])
    return produced


def observed_value(op: Op) -> Any:
    """The value that a read or compare-and-set found. One of the latter without an answer is taken as applied."""
    if op.f != "cas":
        return op.result
    expected = op.value[0]
    if op.result is UNKNOWN:
        return expected
    applied, seen = op.result
    return expected if applied else seen


def _read_positions(
    reads: list[tuple[Op, tuple[Any, ...]]], longest_read: Op, longest: tuple[Any, ...], appends: dict[Any, Op]
) -> dict[Any, int]:
    """Value -> its position in the longest list that was read, of which every other one must be a prefix."""
    for op, content in reads:
        if content != longest[: len(content)]:
            raise _Violation("forked-lists", "neither list is a prefix of the other", op, longest_read)
    positions: dict[Any, int] = {}
    for at, value in enumerate(longest, 1):
        if value not in appends:
            raise _Violation("phantom-read", f"nobody appended {value!r}", longest_read)
        if value in positions:
            raise _Violation("appended-twice", f"{value!r} appears twice in the list", appends[value], longest_read)
        positions[value] = at
    return positions


def split_text(read: Op, text: str, pieces: dict[str, Op], lengths: list[int], before: dict[str, str]) -> str:
    """Split a text into its pieces, and return the last. Records each appended piece's predecessor in ``before``."""
    last = ""
    at = 0
    while at < len(text):
        piece = next((text[at : at + length] for length in lengths if text[at : at + length] in pieces), None)
        if piece is None:
            detail = f"nobody wrote or appended the part that starts with {text[at : at + 40]!r}"
            raise _Violation("phantom-read", detail, read)
        op = pieces[piece]
        if op.f == "append":
            if before.setdefault(piece, last) != last:
                detail = f"{piece!r}, appended once, follows {last!r} here but {before[piece]!r} elsewhere"
                raise _Violation("forked-lists", detail, read, op)
        elif at:
            detail = f"{piece!r} follows {last!r} in a read, but it came from a write, which replaces the whole value"
            raise _Violation("forked-lists", detail, read, op)
        last = piece
        at += len(piece)
    return last


def encode(
    ops: Iterable[Op],
    init: Any,
    *,
    lists: bool = False,
    texts: bool = False,
    list_bound: int = LIST_BOUND,
    doubtful: Collection[Any] = (),
) -> Encoded:
    """The columns of all keys that the zones can check.

    ``init``: every key's initial value; UNKNOWN allows any per key. ``lists``: all keys are lists, not just those
    appended to. ``texts``: all keys are texts. ``doubtful``: keys to omit, because their initial value may also have
    been written later.
    """
    encoder = _Encoder(init, lists, texts, list_bound)
    unsuitable: dict[Any, str] = {}
    if not (lists or texts or doubtful or init is UNKNOWN):
        ops = list(ops)
        plain = plain_columns(ops, init)
        if plain is not None and not len(ambiguous(plain.columns)):
            return Encoded(*plain, unsuitable={}, findings=[], settled=set())
    findings: list[EncodingViolation] = []
    for key, part in by_key(ops).items():
        if key in doubtful:
            unsuitable[key] = "its initial value may equal one that was written later"
            continue
        try:
            encoder.add(key, part)
        except _Unsuitable as reason:
            unsuitable[key] = str(reason)
        except _Violation as violation:
            findings.append(violation.finding)
    columns = _columns(encoder)
    encoded = Encoded(columns, encoder.ops, encoder.keys, encoder.values, unsuitable, findings, encoder.settled)
    return _without_ambiguous_keys(encoded)


def _without_ambiguous_keys(encoded: Encoded) -> Encoded:
    """Leave the keys in which a value is produced twice to the search. Keys and clusters keep their numbers."""
    columns = encoded.columns
    key_numbers = ambiguous(columns)
    if not len(key_numbers):
        return encoded
    unsuitable = {encoded.keys[number]: "a value was produced more than once" for number in key_numbers}
    kept = np.flatnonzero(~np.isin(columns.key_of[columns.cluster], key_numbers))
    per_operation = {name: getattr(columns, name)[kept] for name in ("kind", "cluster", "source", "call", "ret")}
    return msgspec.structs.replace(
        encoded,
        columns=msgspec.structs.replace(columns, **per_operation),
        ops=[encoded.ops[at] for at in kept.tolist()],
        unsuitable=encoded.unsuitable | unsuitable,
    )


def _columns(encoder: _Encoder) -> Columns:
    """Transpose the rows, and let the times start at 0, since the engine needs them non-negative."""
    table = np.array(encoder.rows, dtype=np.int64).reshape(-1, 5)
    kind, cluster, source, call, ret = (column.copy() for column in table.T)
    base = int(call.min()) if len(table) else 0
    ret[ret < NEVER] -= base
    return Columns(
        kind=kind.astype(np.int8),
        cluster=cluster,
        source=source,
        call=call - base,
        ret=ret,
        key_of=np.array(encoder.key_of, dtype=np.int64),
        initial=np.array(encoder.initial, dtype=np.bool_),
    )
