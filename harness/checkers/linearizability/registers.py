"""Models of registers: a single value, a text, and several registers in transactions.

If the initial value is unknown (``init`` is UNKNOWN), the state records what is known about it until a read or write
settles it: nothing (``UNKNOWN``), or the values that it cannot be (``Not``).
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, ClassVar

import msgspec

from harness.checkers.linearizability import shapes
from harness.checkers.linearizability.history import UNKNOWN, Op, freeze, show_value
from harness.checkers.linearizability.sequential import Illegal, Model
from harness.checkers.model import LIST_BOUND


class Not(msgspec.Struct, frozen=True):
    """An unknown initial value that is known to differ from all of ``values``."""

    values: frozenset[Any]


def may_be(state: Any, value: Any) -> bool:
    """Whether an unknown initial value may have been this one."""
    return state is UNKNOWN or (isinstance(state, Not) and value not in state.values)


class CasRegister(Model):
    """A register with read, write and compare-and-set. A delete writes the tombstone that it carries, or nil."""

    name = "cas-register"
    about = "a register: read, write, cas [expected new]; delete writes a tombstone"
    keyed = True
    overwrites = frozenset({"write", "delete"})
    uses_process = False
    functions = frozenset({"read", "write", "cas", "delete"})
    arguments: ClassVar = {"cas": shapes.SWAP}
    results: ClassVar = {"cas": shapes.SWAP_OUTCOME}
    allows_unknown_init = True

    def __init__(self, init: Any = None) -> None:
        self.init = freeze(init)

    def is_query(self, op: Op) -> bool:
        return op.f == "read" or (op.f == "cas" and op.result is not UNKNOWN and not op.result[0])

    def step(self, state: Any, op: Op) -> Any:
        if op.f == "read":
            if op.result is UNKNOWN or op.result == state or (op.result == () and state is None):
                return state
            if may_be(state, op.result):
                return op.result
            return Illegal(f"cannot read {op.result!r} from a register that holds {state!r}")
        if op.f == "write":
            return op.value
        if op.f == "delete":
            return tombstone(op.value)
        if op.f == "cas":
            return self._compare_and_set(state, op)
        return Illegal(f"a register does not support the function {op.f!r}")

    def _compare_and_set(self, state: Any, op: Op) -> Any:
        expected, new = op.value
        fits = state == expected or may_be(state, expected)
        if op.result is UNKNOWN:
            return new if fits else state
        applied, found = op.result
        if applied:
            if fits:
                return new
            return Illegal(f"cannot set from {expected!r} to {new!r}: the register holds {state!r}")
        if state == expected or found == expected:
            return Illegal(f"a compare-and-set from {expected!r} cannot fail: the register holds that value")
        if found is UNKNOWN:
            if isinstance(state, Not):
                return Not(state.values | {expected})
            return Not(frozenset({expected})) if state is UNKNOWN else state
        if found == state or may_be(state, found):
            return found
        return Illegal(f"cannot fail on finding {found!r}: the register holds {state!r}")


class Register(CasRegister):
    """A register without compare-and-set."""

    name = "register"
    about = "a register: read, write"
    functions = frozenset({"read", "write"})


class KeyValue(CasRegister):
    """The key-value store of the built-in Paxos: one register per key, which also supports appends."""

    name = "kv"
    about = "key-value store: read, write, cas, delete; append on separate keys"
    functions = frozenset({"read", "write", "cas", "delete", "append"})
    results: ClassVar = {"cas": shapes.SWAP_OUTCOME, "append": shapes.optional(shapes.LENGTH)}

    def step(self, state: Any, op: Op) -> Any:
        if op.f == "append":
            if state is UNKNOWN or isinstance(state, Not):
                return UNKNOWN  # an unknown list: any result fits
            items = (state if is_list(state) else ()) + (op.value,)
            items = items[-LIST_BOUND:]
            if op.result is UNKNOWN or op.result is None or op.result == len(items):
                return items
            return Illegal(f"the append cannot return length {op.result}: the list then has {len(items)} values")
        return super().step(state, op)


class VersionedRegister(Model):
    """A register that counts its changes.

    Values are ``(version, value)``, or ``(version, (expected, new))`` for a compare-and-set. A change carries the
    version that it created, or None if that is unknown.
    """

    name = "versioned-register"
    about = "a register with a version: read [version value], write [version value], cas [version [expected new]]"
    keyed = True
    uses_process = False
    functions = frozenset({"read", "write", "cas"})
    arguments: ClassVar = {"write": shapes.VERSIONED, "cas": shapes.VERSIONED_SWAP}
    results: ClassVar = {"read": shapes.optional(shapes.VERSIONED)}
    init = (0, None)

    def __init__(self, init: Any = None) -> None:
        if init is not None:
            self.init = (0, freeze(init))

    def step(self, state: Any, op: Op) -> Any:
        version, value = state
        if op.f == "read":
            if op.result is UNKNOWN or op.result is None:
                return state
            seen, found = op.result
            if seen in (None, version) and found in (None, value):
                return state
            return Illegal(f"cannot read {op.result!r} from a register that holds {state!r}")
        written_version, new = op.value
        if written_version not in (None, version + 1):
            return Illegal(f"cannot write version {written_version}: the register is at version {version}")
        if op.f == "write":
            return version + 1, new
        if op.f != "cas":
            return Illegal(f"a register does not support the function {op.f!r}")
        expected, new = new
        if value == expected:
            return version + 1, new
        if op.result is UNKNOWN:
            return state
        return Illegal(f"cannot set from {expected!r}: the register holds {value!r}")

    def hopeless(self, state: Any, op: Op) -> bool:
        """Versions only grow, so an operation can never fit once the register has passed its version."""
        current, _ = state
        if op.f == "read":
            read_version = op.result[0] if isinstance(op.result, tuple) else None
            return read_version is not None and bool(current > read_version)
        created_version, _ = op.value
        return created_version is not None and bool(current >= created_version)


class Text(Model):
    """A string per key: a write replaces it, an append extends it, and a read returns all of it."""

    name = "text"
    about = "a text: read (all of it), write, append; initially empty"
    keyed = True
    overwrites = frozenset({"write"})
    uses_process = False
    functions = frozenset({"read", "write", "append"})
    results: ClassVar = {"read": shapes.optional(shapes.TEXT), "append": shapes.optional(shapes.LENGTH)}

    def __init__(self, init: Any = None) -> None:
        self.init = "" if init is None else str(init)

    def step(self, state: Any, op: Op) -> Any:
        if op.f == "read":
            if op.result is UNKNOWN or (op.result or "") == state:
                return state
            return Illegal(f"cannot read {op.result!r} from the text {state!r}")
        if op.f == "write":
            return str(op.value)
        if op.f == "append":
            return state + str(op.value)
        return Illegal(f"a text does not support the function {op.f!r}")


class MultiRegister(Model):
    """Registers that transactions read, write and append to. An operation's value is ``[[f, key, value], …]``.

    The operation's own ``f`` is ``read``, ``write`` or ``txn``. In its result, the read steps carry the values read.
    """

    name = "multi-register"
    about = "transactions over several registers: txn [[r x 1] [w y 2] [append z 3]]"
    uses_process = False
    functions = frozenset({"read", "write", "txn"})
    allows_unknown_init = True
    init: frozenset[tuple[Any, Any]]
    level = "strict-serializable"
    """The requested isolation level. Weaker ones ignore real time (``transactions.levels``)."""

    def __init__(self, init: Any = None) -> None:
        """``init``: a map of initial values. Other registers begin as None."""
        self.init_unknown = init is UNKNOWN
        items = init.items() if isinstance(init, dict) else ()
        self.init = frozenset((freeze(k), freeze(v)) for k, v in items if v is not None)

    def describe(self, state: Any) -> str:
        shown = (f"{key} = {show_value(value)}" for key, value in sorted(state, key=repr))
        return ", ".join(shown) or "nothing in any register"

    def is_query(self, op: Op) -> bool:
        if self.init_unknown:
            return False  # a read may reveal the initial value
        return all(step[0] in READS for step in steps_of(op))

    def dead_ends(self, ops: Sequence[Op]) -> Callable[[Any], bool] | None:
        """An append-only register must be a prefix or an extension of its longest read."""
        if self.init_unknown:
            return None
        longest: dict[Any, tuple[Any, ...]] = {}
        overwritten: set[Any] = set()
        for op in ops:
            for f, key, *value in steps_of(op):
                if f not in READS and f not in APPENDS:
                    overwritten.add(key)
                elif f in READS and op.result not in (None, UNKNOWN) and value and isinstance(value[0], tuple):
                    longest[key] = max(longest.get(key, ()), value[0], key=len)
        append_only = {key: values for key, values in longest.items() if values and key not in overwritten}
        if not append_only:
            return None

        checked: set[Any] = set()

        def dead(state: Any) -> bool:
            fresh = state - checked
            for key, held in fresh:
                if key in append_only and isinstance(held, tuple) and diverge(held, append_only[key]):
                    return True
            checked.update(fresh)
            return False

        return dead

    def step(self, state: Any, op: Op) -> Any:
        answered = op.result not in (None, UNKNOWN)
        before = dict(state)
        registers = before.copy()
        changed: set[Any] = set()
        steps = op.result if answered else op.value
        for f, key, *values in steps:
            value = values[0] if values else UNKNOWN
            if f in READS:
                if not answered or value is UNKNOWN:
                    continue
                if self.init_unknown and key not in registers:
                    registers[key] = value
                    changed.add(key)
                elif registers.get(key) != value and not (value == () and registers.get(key) is None):
                    return Illegal(f"cannot read {value!r} from register {key}: it holds {registers.get(key)!r}")
            elif f in WRITES:
                registers[key] = value
                changed.add(key)
            elif f in APPENDS:
                if self.init_unknown and key not in registers:
                    return Illegal(f"cannot append to register {key}: its initial value is unknown")
                held = registers.get(key) or ()
                if not isinstance(held, tuple):
                    return Illegal(f"cannot append to register {key}: it holds {held!r}, which is not a list")
                registers[key] = (*held, value)
                changed.add(key)
            else:
                return Illegal(f"a transaction does not support the micro-operation {f!r}")
        if not changed:
            return state
        # Do not hash the unchanged lists again: they may be long and many.
        old = {(key, before[key]) for key in changed if key in before}
        new = {(key, registers[key]) for key in changed if registers[key] is not None or self.init_unknown}
        return (state - old) | new


READS = frozenset({":read", ":r", "read", "r"})
WRITES = frozenset({":write", ":w", "write", "w"})
APPENDS = frozenset({":append", "append"})
STEPS = READS | WRITES | APPENDS
"""The functions of a transaction's steps, with and without a keyword's colon."""


def is_transaction(value: Any) -> bool:
    """Whether this is ``[[f key value], …]``; a read may leave its value out."""
    return isinstance(value, tuple) and all(map(_is_step, value))


def _is_step(step: Any) -> bool:
    if not isinstance(step, tuple) or len(step) not in (2, 3):
        return False
    f = step[0]
    allowed = STEPS if len(step) == 3 else READS
    return isinstance(f, str) and f in allowed


def steps_of(op: Op) -> Iterable[tuple[Any, ...]]:
    """The completed steps of a transaction, or the requested ones if it is pending."""
    if op.result is None or op.result is UNKNOWN:
        return op.value or ()
    return op.result or ()


def has_append(op: Op) -> bool:
    return any(step[0] in APPENDS for step in steps_of(op))


def diverge(one: Sequence[Any], other: Sequence[Any]) -> bool:
    """Whether neither list is a prefix of the other."""
    return one[: len(other)] != other[: len(one)]


def written_value(op: Op) -> Any:
    return op.value[1] if op.f == "cas" else op.value


def is_list(state: Any) -> bool:
    """Whether a frozen value is a list of values, not a tombstone or another map."""
    return isinstance(state, tuple) and not (state and isinstance(state[0], tuple))


def tombstone(identity: Any) -> Any:
    """The frozen value that a delete leaves; None for a delete without an identity."""
    return None if identity is None else freeze({"tombstone": identity})
