"""The *first pass* gives each known step one kill or power cut, before any step gets its other faults.

Crash tests do that for the steps on the disk (``harness/programs/servers/crash_images/scheduling``), and runs for an
application's requests. A step leaves the pass once its crash has been tried, even if that has missed.
"""

from collections.abc import Iterable, Iterator

from nemesis.search_memory.table.cells import REQUESTS, Entry, entries
from nemesis.search_memory.table.counts import Table, Tested
from nemesis.search_memory.table.situations import REPLAYED
from nemesis.triggers.request_steps import BACKGROUND, RequestStep
from nemesis.triggers.single_call import KILL_AFTER, KILL_BEFORE


def progress(table: Table) -> tuple[int, int]:
    """How many steps have had their turn, and how many are known."""
    on_disk = {tested.step for tested in _crashes(table) if tested.results or tested.waiting}
    kills = list(_first_kills(entries(table)))
    done = len(crashed_steps(table)) + len(kills) - len(due_kills(kills))
    return done, len(on_disk) + len(kills)


def crashed_steps(table: Table) -> set[str]:
    """The steps on the disk that have had their turn."""
    return {tested.step for tested in _crashes(table) if tested.results}


def due_kills(cells: Iterable[Entry]) -> list[Entry]:
    """One cell for each request that has yet to have its turn."""
    return [entry for entry in _first_kills(cells) if entry.is_due and not _has_had_kill(entry)]


def _crashes(table: Table) -> Iterator[Tested]:
    return (tested for tested in table.situations.values() if tested.context != REPLAYED)


def _first_kills(cells: Iterable[Entry]) -> Iterator[Entry]:
    """A request that needs another fault first, or has no known route, is not part of the pass."""
    for entry in cells:
        context = entry.context
        is_plain_request = context.route == REQUESTS and not context.causes and not context.variant
        if is_plain_request and entry.cell.way == _first_way(entry.cell.step):
            yield entry


def _first_way(step: str) -> str:
    """A worker's poll may return nothing, but before its next request it holds a job. An operation has then acted."""
    return KILL_BEFORE if RequestStep.parse(step).operation == BACKGROUND else KILL_AFTER


def _has_had_kill(entry: Entry) -> bool:
    kills = (counts for way, counts in entry.row.ways.items() if way in (KILL_BEFORE, KILL_AFTER))
    return any(counts.strikes or counts.missed for counts in kills)
