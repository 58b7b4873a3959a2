"""Read throughput of the built-in Paxos: through the log, by read index and by lease, measured alternately in one run.

All clients only read. The log is on disk and synced.
"""

from collections.abc import Callable, Sequence
from typing import get_args

import msgspec

from benchmarks.contests import take
from benchmarks.measure import Load, Outcome, Place, Report, Table, median_outcome
from benchmarks.peers import System, catalogue
from benchmarks.peers.built_in import BuiltInPaxos
from benchmarks.peers.library import PaxosLibrary
from nemesis.plan import Plan, Reads

OUTSTANDING = (1, 16)
ROUNDS = 2
SECONDS = 3.0
QUICK_SECONDS = 0.5

NAMES: dict[Reads, str] = {"log": "through the log", "index": "by index", "lease": "by lease"}


class ReadLoad(BuiltInPaxos):
    """The built-in Paxos under a read-only load, with one of its ways to serve reads."""

    def __init__(self, way: Reads) -> None:
        super().__init__()
        self.way = way
        self.name = NAMES[way]

    def plan(self, place: Place, outstanding: int, seconds: float) -> Plan:
        plan = super().plan(place, outstanding, seconds)
        return msgspec.structs.replace(
            plan,
            cluster=msgspec.structs.replace(plan.cluster, reads=self.way),
            workload=msgspec.structs.replace(plan.workload, mix={"read": 1.0}),
        )


class LibraryReads(PaxosLibrary):
    """The library's servers, with a client that calls one method of a typed machine."""

    machine = (f"{catalogue.__file__}:Catalogue",)

    def __init__(self, way: Reads, method: str) -> None:
        self.name = NAMES[way]
        self.method = method

    def command(self, number: int) -> tuple[str, str]:
        return self.method, f"key{number % catalogue.ITEMS}"


LIBRARY_READS = (LibraryReads("log", "read_through_log"), LibraryReads("index", "read"))


def report(quick: bool, say: Callable[[str], None]) -> Report:
    protocol = compare("Reads", [ReadLoad(way) for way in get_args(Reads)], quick, say)
    library = compare("Reads of the library, over TCP", LIBRARY_READS, quick, say)
    return Report(protocol.tables + library.tables, protocol.numbers | {"library": library.numbers})


def compare(title: str, systems: Sequence[System], quick: bool, say: Callable[[str], None]) -> Report:
    rows: list[tuple[str, ...]] = []
    numbers: dict[str, object] = {}
    for outstanding in OUTSTANDING:
        load = Load("disk", outstanding, QUICK_SECONDS if quick else SECONDS)
        found: dict[str, list[Outcome]] = {system.name: [] for system in systems}
        for system in [*systems, *reversed(systems)] * (1 if quick else ROUNDS):
            sample = take(system, load)
            found[system.name].append(sample.outcome)
            say(f"{outstanding} outstanding, {system.name}: {sample.outcome.commits_per_s:,.0f} reads/s")
        medians = {name: median_outcome(outcomes) for name, outcomes in found.items()}
        base = medians[NAMES["log"]]
        for name, one in medians.items():
            rate = f"{one.commits_per_s / base.commits_per_s:.2f} ×"
            rows.append((str(outstanding), name, rate, f"{one.commits_per_s:,.0f}", _ms(one.p50_ms), _ms(one.p99_ms)))
        numbers[str(outstanding)] = {name: msgspec.to_builtins(one) for name, one in medians.items()}
    columns = ("outstanding", "reads", "rate / through the log", "reads/s", "p50 ms", "p99 ms")
    return Report((Table(title, columns, tuple(rows), ("The figures are medians.",)),), numbers)


def _ms(value: float | None) -> str:
    return "–" if value is None else f"{value:.2f}"
