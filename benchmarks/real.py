"""Write throughput of the built-in Paxos and other systems under the same load, measured alternately in one run.

Alternating (A B B A) cancels slow drift on a shared machine.
A system that is not installed is reported with its install command.
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec

from benchmarks.measure import (
    VALUE_BYTES,
    BusyMeter,
    Load,
    Place,
    Report,
    Sample,
    Table,
    busy_share,
    median_outcome,
)
from benchmarks.peers import PeerFailed, System
from benchmarks.peers.built_in import BuiltInPaxos
from benchmarks.peers.etcd import Etcd
from benchmarks.peers.library import PaxosLibrary
from benchmarks.peers.paxos_package import PaxosPackage
from benchmarks.peers.pysyncobj_cluster import PySyncObjCluster

SECONDS = 3.0
QUICK_SECONDS = 1.0
ROUNDS = {1: 4}
"""Outstanding requests -> the number of A B B A rounds (default: 1).

A single client waits for every process to wake up in turn, so on a shared machine its samples differ by 20 % or more.
"""
PROBE_S = 0.2
CONTENDED = 0.15
"""A sample counts as contended if other processes used more than this share of the CPUs."""

Say = Callable[[str], None]


class Contest(msgspec.Struct, frozen=True):
    """Systems that are compared at the same loads. The first is the built-in Paxos."""

    title: str
    systems: tuple[System, ...]
    place: Place
    outstanding: tuple[int, ...]


LIBRARY = PaxosLibrary()
BUILT_IN = BuiltInPaxos()
PYSYNCOBJ = PySyncObjCluster()
ETCD = Etcd()
PAXOS = PaxosPackage()

CLASSIC = BuiltInPaxos("classic")
CLASSIC_SINGLE = BuiltInPaxos("classic", batch=1)
CONTESTS = (
    Contest("Logs in memory", (LIBRARY, BUILT_IN, PYSYNCOBJ), "memory", (1, 16, 64)),
    Contest("Logs on disk", (LIBRARY, BUILT_IN, ETCD, PYSYNCOBJ), "disk", (1, 16, 64)),
    Contest("Separate roles, logs in memory", (CLASSIC, CLASSIC_SINGLE, PAXOS), "memory", (64,)),
)

Key = tuple[str, Place, int]
"""(system, place, outstanding)"""


def report(quick: bool, say: Say) -> Report:
    """Measure all contests. ``say`` prints each sample as it is taken."""
    samples: list[Sample] = []
    failures: list[str] = []
    for contest in CONTESTS:
        samples.extend(_samples(contest, quick, say, failures))
    tables = [_contest_table(contest, samples) for contest in CONTESTS]
    if failures:
        tables.append(Table("Not measured", ("reason",), tuple((failure,) for failure in failures)))
    return Report(tuple(tables), {"samples": samples, "failures": failures})


def _samples(contest: Contest, quick: bool, say: Say, failures: list[str]) -> Iterator[Sample]:
    present: list[System] = []
    for system in contest.systems:
        missing = system.missing()
        if missing:
            _add(failures, f"{system.name} is not installed; run: {missing}")
        else:
            present.append(system)
    for outstanding in contest.outstanding:
        load = Load(contest.place, outstanding, QUICK_SECONDS if quick else SECONDS)
        for system in [*present, *reversed(present)] * ROUNDS.get(outstanding, 1):
            try:
                sample = take(system, load)
            except PeerFailed as error:
                _add(failures, f"{contest.title}, {outstanding} outstanding: {error}")
                continue
            say(
                f"{contest.title}, {outstanding} outstanding, {system.name}: "
                f"{sample.outcome.commits_per_s:,.0f} commits/s, CPUs {sample.busy_before:.0%} busy before"
            )
            yield sample


def take(system: System, load: Load) -> Sample:
    """Take one sample, in a temporary directory."""
    busy_before = busy_share(PROBE_S)
    with (
        tempfile.TemporaryDirectory(prefix="paxos-benchmark-", ignore_cleanup_errors=True) as directory,
        BusyMeter() as meter,
    ):
        outcome = system.measure(load, Path(directory))
    return Sample(system.name, load, outcome, busy_before, meter.share)


def _by_key(samples: list[Sample]) -> dict[Key, list[Sample]]:
    found: dict[Key, list[Sample]] = {}
    for sample in samples:
        found.setdefault((sample.system, sample.load.place, sample.load.outstanding), []).append(sample)
    return found


def _contest_table(contest: Contest, samples: list[Sample]) -> Table:
    by_key = _by_key(samples)
    rows = []
    for outstanding in contest.outstanding:
        built_in = by_key.get((contest.systems[0].name, contest.place, outstanding))
        for system in contest.systems:
            found = by_key.get((system.name, contest.place, outstanding))
            if not found:
                continue
            middle = median_outcome([one.outcome for one in found])
            ratio = (
                median_outcome([one.outcome for one in built_in]).commits_per_s / middle.commits_per_s
                if built_in
                else None
            )
            rows.append(
                (
                    str(outstanding),
                    system.name,
                    "–" if ratio is None else f"{ratio:.2f} ×",
                    f"{middle.commits_per_s:,.0f}",
                    _ms(middle.p50_ms),
                    _ms(middle.p99_ms),
                    " ".join(f"{one.outcome.commits_per_s:,.0f}" for one in found),
                    f"{max(one.busy_before for one in found):.0%}",
                    f"{max(one.busy_during for one in found):.0%}",
                )
            )
    columns = (
        "outstanding",
        "system",
        "first system / this one",
        "commits/s",
        "p50 ms",
        "p99 ms",
        "each sample",
        "CPUs busy before",
        "during",
    )
    return Table(contest.title, columns, tuple(rows), tuple(_notes(contest, samples)))


def _notes(contest: Contest, samples: list[Sample]) -> Iterator[str]:
    yield (
        f"A commit is an acknowledged write of {VALUE_BYTES} bytes; clients run in a closed loop; figures are medians."
    )
    load = Load(contest.place, 1, SECONDS)
    remarks = (system.remark(load) for system in contest.systems)
    yield from dict.fromkeys(filter(None, remarks))
    seen = [one for one in samples if one.load.place == contest.place]
    contended = sum(one.busy_before > CONTENDED for one in seen)
    if contended:
        yield (
            f"Contended: in {contended} of {len(seen)} samples, other processes used more than {CONTENDED:.0%} of the "
            "CPUs just before; trust the ratios, not the rates."
        )


def _ms(value: float | None) -> str:
    return "–" if value is None else f"{value:.2f}"


def _add(failures: list[str], text: str) -> None:
    if text not in failures:
        failures.append(text)
