"""Find the pair of operations behind most consistency violations: a read that missed an earlier write.

This only explains a violation that a checker has proved. It needs every value of a key to be written once, as in the
built-in workloads, and finds nothing otherwise.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from typing import Any, ClassVar

import msgspec

from harness.checkers.linearizability.history import freeze
from harness.checkers.recording import Op

APPENDING_FUNCTIONS = ("append", "add", "send")
"""Functions that add one value to a container."""
_KNOWN = frozenset({"read", "write", "cas", "poll", *APPENDING_FUNCTIONS})
_IN_TRANSACTIONS = {"r": "read", "w": "write", "append": "append"}


class Access(msgspec.Struct, frozen=True):
    """An operation that wrote a value to a key, or saw one there. A compare-and-set does both."""

    op: Op
    key: str
    f: str
    value: Any
    """The value written or seen. A read of a list or set sees all its elements."""

    @property
    def writes(self) -> bool:
        return self.f != "read"


class Miss(msgspec.Struct, frozen=True):
    """``read`` began after ``newer`` had ended, and still did not reflect it."""

    read: Access
    newer: Access
    """An acknowledged write; or, if there is none, a read of the newer value."""
    value: Any
    """The value or element that ``read`` missed."""
    write: Access | None
    """The operation that wrote ``value``, acknowledged or not."""
    last_seen: Access | None
    """The last read, at any time, that returned a value that ``read`` missed."""


def accesses(op: Op) -> Iterator[Access]:
    """What the operation saw, if it succeeded, and what it wrote or may have written."""
    if op.type == "fail":
        return
    ok = op.type == "ok"
    if op.f == "txn":
        yield from _transaction_accesses(op)
    elif op.f == "cas" and isinstance(op.value, list | tuple) and len(op.value) == 2:
        yield from _cas_accesses(op)
    elif op.f == "poll":
        if ok and op.value == 0:  # only a poll from offset 0 reads the whole log
            yield Access(op, op.key, "read", freeze([value for _, value in op.result or ()]))
    elif op.f == "read":
        if ok:
            yield Access(op, op.key, "read", freeze(op.result))
    elif op.f not in ("vread", "watch", "final-watch"):  # versioned stores explain their own violations
        yield Access(op, op.key, op.f, freeze(op.value))


def _transaction_accesses(op: Op) -> Iterator[Access]:
    ok = op.type == "ok"
    steps = op.result if ok else op.value
    for step in steps or ():
        if not isinstance(step, list | tuple) or len(step) != 3:
            continue
        function, key, value = step
        f = _IN_TRANSACTIONS.get(str(function))
        if f and (ok or f != "read"):
            yield Access(op, str(key), f, freeze(value))


def _cas_accesses(op: Op) -> Iterator[Access]:
    """A compare-and-set returns whether it was applied, optionally followed by the value that it found."""
    ok = op.type == "ok"
    expected, new = op.value
    result = op.result if isinstance(op.result, list | tuple) and op.result else [op.result]
    applied, *found = result
    if ok and applied:
        yield Access(op, op.key, "read", freeze(expected))
    elif ok and found:
        yield Access(op, op.key, "read", freeze(found[0]))
    if applied or not ok:
        yield Access(op, op.key, "write", freeze(new))


class KeyHistory(ABC):
    """The accesses to one key. They can explain a violation only if ``usable`` is true.

    What it means to miss a value differs between a register and a container; the two subclasses define it.
    """

    is_container: ClassVar[bool]

    def __init__(self, found: Sequence[Access]) -> None:
        self.deletes = [access for access in found if _is_delete(access)]
        writes = [access for access in found if access.writes and not _is_delete(access)]
        self.writes = {write.value: write for write in writes}
        self.reads = [access for access in found if not access.writes]
        self.usable = len(self.writes) == len(writes) and all(write.f in _KNOWN for write in writes)
        self._answered = [access for access in found if access.op.type == "ok"]

    def miss(self, read: Access, write: Op | None = None) -> Miss | None:
        """Find the write that the read missed: the given one, or else the most recent."""
        missed = self._missed_by(read)
        if not missed:
            return None
        acknowledged = [access for access in missed if access.writes and (write is None or access.op == write)]
        newer = max(acknowledged or missed, key=_end_ns)
        value = self._missed_value(read, newer)
        last_seen = max(self._better_informed(value, missed), key=_end_ns, default=None)
        origin = newer if _is_delete(newer) else self.writes.get(value)
        return Miss(read, newer, value, origin, last_seen)

    def caught_up(self, miss: Miss) -> bool:
        """Whether the node that missed the value returned it later."""
        missed = miss.read.op
        later = (read for read in self.reads if read.op.node == missed.node and read.op.start_ns > missed.start_ns)
        return any(self.shows(read, miss.value) or not self._missed_by(read) for read in later)

    def later_misses(self, miss: Miss) -> Iterator[Miss]:
        """Yield a copy of ``miss`` for each read that lacks the value and began after the value was last seen."""
        since_ns = max(miss.newer.op.time_ns, miss.last_seen.op.time_ns if miss.last_seen else 0)
        for read in self.reads:
            if since_ns < read.op.start_ns and self._repeats(read, miss):
                yield msgspec.structs.replace(miss, read=read)

    def _ended_before(self, read: Access) -> list[Access]:
        return [access for access in self._answered if access.op.time_ns < read.op.start_ns]

    @abstractmethod
    def shows(self, read: Access, value: Any) -> bool:
        """Whether the read returned the value."""

    @abstractmethod
    def _missed_by(self, read: Access) -> list[Access]:
        """The accesses that ended before ``read`` began, and prove a newer state than it returned."""

    @abstractmethod
    def _missed_value(self, read: Access, newer: Access) -> Any:
        """A value that ``newer`` wrote or saw, and ``read`` did not return."""

    @abstractmethod
    def _better_informed(self, value: Any, missed: list[Access]) -> list[Access]:
        """The reads, at any time, that returned what was missed."""

    @abstractmethod
    def _repeats(self, read: Access, miss: Miss) -> bool:
        """Whether the read has the same gap as that of ``miss``."""


class RegisterHistory(KeyHistory):
    """Each write replaces the value. A read misses a value if it returns an older one."""

    is_container = False

    def shows(self, read: Access, value: Any) -> bool:
        return bool(read.value == value)

    def _missed_by(self, read: Access) -> list[Access]:
        changed = (access for access in self._ended_before(read) if access.value is not None or _is_delete(access))
        others = [access for access in changed if access.value != read.value]
        if read.value is None:
            may_be_deleted = any(delete.op.start_ns <= read.op.time_ns for delete in self.deletes)
            return [] if may_be_deleted else others
        # Another value is newer if it came after the returned one was established, or replaced it.
        same = (access.op.time_ns for access in self._answered if access.value == read.value)
        established_ns = min(same, default=read.op.time_ns)
        return [other for other in others if other.op.start_ns > established_ns or _replaces(other, read.value)]

    def _missed_value(self, read: Access, newer: Access) -> Any:
        return newer.value

    def _better_informed(self, value: Any, missed: list[Access]) -> list[Access]:
        values = {access.value for access in missed}
        return [read for read in self.reads if read.value in values]

    def _repeats(self, read: Access, miss: Miss) -> bool:
        return bool(read.value == miss.read.value)


class ContainerHistory(KeyHistory):
    """Each write adds an element to a list or set. A read misses an element if it does not contain it."""

    is_container = True

    def __init__(self, found: Sequence[Access]) -> None:
        super().__init__(found)
        self.usable &= not self.deletes
        self.usable &= all(isinstance(read.value, tuple | frozenset | None) for read in self.reads)

    def shows(self, read: Access, value: Any) -> bool:
        return value in (read.value or ())

    def _missed_by(self, read: Access) -> list[Access]:
        before = self._ended_before(read)
        contents = frozenset(read.value or ())
        if writes := [access for access in before if access.writes and access.value not in contents]:
            return writes
        return [access for access in before if not access.writes and not contents.issuperset(access.value or ())]

    def _missed_value(self, read: Access, newer: Access) -> Any:
        if newer.writes:
            return newer.value
        return next(element for element in newer.value if not self.shows(read, element))

    def _better_informed(self, value: Any, missed: list[Access]) -> list[Access]:
        return [read for read in self.reads if self.shows(read, value)]

    def _repeats(self, read: Access, miss: Miss) -> bool:
        return not self.shows(read, miss.value)


def key_history(found: Sequence[Access]) -> KeyHistory:
    """The history of the key to which all these accesses go."""
    is_container = any(access.f in APPENDING_FUNCTIONS for access in found)
    return ContainerHistory(found) if is_container else RegisterHistory(found)


def _is_delete(access: Access) -> bool:
    return access.f == "delete" and access.value is None


def _end_ns(access: Access) -> int:
    return access.op.time_ns


def _replaces(access: Access, value: Any) -> bool:
    """Whether the access is the write of a compare-and-set that expected ``value``."""
    return access.writes and access.op.f == "cas" and freeze(access.op.value[0]) == value
