"""Which isolation levels a history satisfies. An anomaly that violates one level violates all stronger ones.

====================  =========================================================================================
level                 forbids
====================  =========================================================================================
read uncommitted      values that nobody wrote, cycles of ``ww`` (see ``uncommitted``)
read committed        also aborted reads (G1a), intermediate reads (G1b), cycles of ``ww`` and ``wr``
snapshot isolation    also a transaction that contradicts itself, lost updates, cycles in which no ``rw``
                      follows another
serializable          also every other cycle
strict serializable   also cycles that involve real-time order
====================  =========================================================================================

The cycles are in the graph of dependencies: B overwrote A's write (``ww``), read it (``wr``), or overwrote what A had
read (``rw``). A history reveals only some of these edges. So a forbidden cycle refutes a level, but proving the level
may take a search for the unknown order of the writes (``witness.py``).
"""

from collections.abc import Sequence
from enum import Enum
from itertools import takewhile
from typing import Any

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, Op
from harness.checkers.linearizability.search import DEFAULT_STEPS
from harness.checkers.transactions.cycles import DATA, SERIAL, SESSION, STRICT, Cycle, shortest, shortest_nonadjacent
from harness.checkers.transactions.dependencies import Dependencies, dependencies
from harness.checkers.transactions.graph import Graph, nodes_behind_cycles
from harness.checkers.transactions.observed import MIXED, Anomaly
from harness.checkers.transactions.witness import order_writes


class Level(Enum):
    """From the weakest to the strongest."""

    READ_COMMITTED = "read-committed"
    SNAPSHOT_ISOLATION = "snapshot-isolation"
    SERIALIZABLE = "serializable"
    STRICT_SERIALIZABLE = "strict-serializable"

    def __str__(self) -> str:
        return self.value.replace("-", " ")


LEVELS = tuple(Level)
WEAKEST_VIOLATED = {"internal": Level.SNAPSHOT_ISOLATION, "lost-update": Level.SNAPSHOT_ISOLATION}
"""The weakest level that an anomaly violates. The default is read committed."""

READ_UNCOMMITTED = "read-uncommitted"
"""The weakest level. It is checked separately, and only on request."""


class LevelResults(msgspec.Struct):
    """``holds[level]``: True, False, or None if it could not be decided."""

    holds: dict[Level, bool | None]
    broken_by: dict[Level, Cycle | Anomaly]
    """The proof for each violated level. Stronger levels reuse the weakest one's, unless a shorter one is known."""
    found: Dependencies

    @property
    def weakest_broken(self) -> Level | None:
        return next((level for level in LEVELS if self.holds[level] is False), None)


def check_levels(
    ops: Sequence[Op],
    failed: Sequence[Op] = (),
    first: dict[Any, Any] | None = None,
    *,
    wanted: Level | None = None,
    steps: int = DEFAULT_STEPS,
) -> LevelResults:
    """Check transactions (``txn``, ``read`` or ``write`` with steps) at every level.

    ``first``: the initial values of keys.

    The search budget is ``steps`` for the level ``wanted``, and a twentieth of that for the other levels.
    """
    known = dependencies(ops, failed, first or {})
    broken: dict[Level, Cycle | Anomaly] = {}
    for anomaly in known.oddities:
        broken.setdefault(WEAKEST_VIOLATED.get(anomaly.name, Level.READ_COMMITTED), anomaly)
    cyclic = nodes_behind_cycles(known.graph, STRICT)
    if cyclic:
        _add_cycles(known.graph, cyclic, broken)

    # Decide the other levels, the strongest first. If one holds, so do all weaker ones.
    holds: dict[Level, bool | None] = dict.fromkeys(LEVELS)
    unbroken = list(takewhile(lambda level: level not in broken, LEVELS))
    while unbroken:
        level = unbroken[-1]
        outcome = _decide(level, known, steps if wanted in (None, level) else steps // 20)
        if isinstance(outcome, Anomaly):
            broken[level] = outcome
        elif outcome:
            holds |= dict.fromkeys(unbroken, True)
            break
        unbroken.pop()

    # A violation also breaks all stronger levels.
    reason: Cycle | Anomaly | None = None
    for level in LEVELS:
        reason = broken.get(level, reason)
        if reason is not None:
            broken[level] = reason
            holds[level] = False
    return LevelResults(holds, broken, known)


def _add_cycles(graph: Graph, cyclic: Sequence[int], broken: dict[Level, Cycle | Anomaly]) -> None:
    """Add the shortest cycle that refutes the weakest level without a proof. Stronger levels will inherit it."""
    for level, search, edge_kinds in (
        (Level.READ_COMMITTED, shortest, DATA),  # ww and wr
        (Level.SNAPSHOT_ISOLATION, shortest_nonadjacent, SERIAL),  # also rw, but never two in a row
        (Level.SERIALIZABLE, shortest, SERIAL),  # any rw
        (Level.STRICT_SERIALIZABLE, shortest, SESSION),  # also each client's own order, which needs no clock
        (Level.STRICT_SERIALIZABLE, shortest, STRICT),  # also real-time order
    ):
        if level in broken:
            continue
        cycle = search(graph, edge_kinds, cyclic)
        if not cycle:
            continue
        broken[level] = cycle
        if level is not Level.SNAPSHOT_ISOLATION:  # after that level, the same edges may have a shorter cycle
            return


def _decide(level: Level, known: Dependencies, steps: int) -> bool | Anomaly | None:
    """Decide a level that no known dependency violates: True if it holds, the anomaly if not, None if undecided."""
    # A key gives no edges if its reads do not identify their writes, for example because a value was written twice.
    graph_covers_all_keys = not known.unsuitable
    if level is Level.READ_COMMITTED:
        return True if graph_covers_all_keys else _reads_have_sources(known)

    # In a ``complete`` graph, only the order of writes that nobody read is open, so any topological order is a serial
    # one. Snapshot isolation allows some cycles, so there may be no such order, and each way to order those writes
    # may close a forbidden cycle.
    snapshots = level is Level.SNAPSHOT_ISOLATION
    if known.complete and not snapshots:
        return True

    if not steps:
        return None
    edge_kinds = STRICT if level is Level.STRICT_SERIALIZABLE else SERIAL
    outcome = order_writes(known, edge_kinds, snapshots=snapshots, steps=steps)
    if outcome is True and not graph_covers_all_keys:
        return None  # the order that was found may be illegal for the other keys
    return outcome


def _reads_have_sources(known: Dependencies) -> bool | Anomaly | None:
    """Decide read committed for registers with repeated values. None if there are other keys.

    Commit each transaction as soon as every value that it read has a committed writer. A commit never hinders another,
    so the transactions that remain cannot commit in any order.
    """
    keys = known.observed.keys.values()
    if any(key.is_list or key.ambiguous == MIXED or key.first is UNKNOWN for key in keys):
        return None
    uncommitted_reads = [0] * len(known.observed.ops)
    readers: dict[tuple[Any, Any], list[int]] = {}
    writes: dict[int, list[tuple[Any, Any]]] = {}
    for key in keys:
        for reader, version in key.reads:
            if version != key.first:
                uncommitted_reads[reader] += 1
                readers.setdefault((key.name, version), []).append(reader)
        for writer, value in key.final.items():
            writes.setdefault(writer, []).append((key.name, value))
    committed = [number for number, count in enumerate(uncommitted_reads) if not count]
    for number in committed:  # the list grows during the loop
        for write in writes.get(number, ()):
            for reader in readers.pop(write, ()):
                uncommitted_reads[reader] -= 1
                if not uncommitted_reads[reader]:
                    committed.append(reader)
    stuck = tuple(number for number, count in enumerate(uncommitted_reads) if count)
    if not stuck:
        return True
    key_name, _ = next(iter(readers))
    because = "each transaction read a value whose writer could only have committed after that transaction"
    return Anomaly("G1c", stuck[:6], key_name, because)
