"""Chooses the next cell to test.

A restart is cheap, but a state transfer needs thousands of writes. So that neither takes all the time, the route
(``routes.py``) that has cost least so far comes next. Among its cells, each step gets one fault before any gets a
second.
"""

from collections import Counter
from collections.abc import Sequence
from zlib import crc32

from harness.programs.servers.storm.knowledge import Knowledge
from nemesis.draws import Draw
from nemesis.search_memory.table.cells import ANY_CALL, Entry
from nemesis.search_memory.table.counts import Context

SCENARIOS = "scenarios"
"""The account of all episodes outside the table. Each route has its own."""
_SPENT = "spent on: "
"""The prefix of keys in ``Memory.tried``."""


def spent(knowledge: Knowledge, account: str) -> int:
    """The cost of its episodes in the whole campaign."""
    return knowledge.count(_SPENT + account)


def charge(knowledge: Knowledge, account: str, cost: int) -> None:
    knowledge.note(_SPENT + account, cost)


def is_in_lane(entry: Entry, lane: tuple[int, int]) -> bool:
    """Whether the cell belongs to this run's share; see ``Table.lane``."""
    own, lanes = lane
    return lanes == 1 or crc32(" ".join(entry.cell).encode()) % lanes == own


def in_turn(due: Sequence[Entry], listed: Sequence[Entry], draw: Draw) -> list[Entry]:
    """Sort the cells, so that each call gets one fault before any gets another. Retries come last."""
    strikes: Counter[tuple[Context, str]] = Counter()
    for entry in listed:
        strikes[entry.context, entry.cell.step] += entry.counts.strikes

    def rank(entry: Entry) -> tuple[int, int, bool, float]:
        tries = entry.misses + entry.counts.strikes + entry.counts.earlier
        return tries, strikes[entry.context, entry.cell.step], entry.cell.way != ANY_CALL, draw()

    return sorted(due, key=rank)
