"""Compares the write throughput of systems under the same load, by measuring them alternately in one run.

Alternating (A B B A) cancels slow drift on a shared machine.
A system that is not installed is reported with its install command.
"""

import math
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from statistics import fmean, stdev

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

SECONDS = 2.0
QUICK_SECONDS = 1.0
PAIRS = 16
"""On a shared machine, the ratio within one pair of samples varies by up to 20 %. This many pairs halve that."""
STUDENT_T = 2.131
"""For a 95 % confidence interval from that many pairs."""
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
    samples: int = 2
    """For each system and load."""


Key = tuple[str, Place, int]
"""(system, place, outstanding)"""


def measure(contests: Sequence[Contest], quick: bool, say: Say) -> Report:
    """Measure all contests. ``say`` prints each sample as it is taken."""
    samples: list[Sample] = []
    failures: list[str] = []
    for contest in contests:
        samples.extend(_samples(contest, quick, say, failures))
    tables = [_contest_table(contest, samples) for contest in contests]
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
    rounds = 1 if quick else contest.samples // 2
    for outstanding in contest.outstanding:
        load = Load(contest.place, outstanding, QUICK_SECONDS if quick else SECONDS)
        for system in [*present, *reversed(present)] * rounds:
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


def ratio_cells(first: Sequence[float], other: Sequence[float]) -> tuple[str, str]:
    """The geometric mean of the ratios within the pairs of samples, and its 95 % confidence interval."""
    if len(first) != len(other) or not all([*first, *other]):
        return "–", "–"
    logs = [math.log(one / two) for one, two in zip(first, other, strict=True)]
    ratio = math.exp(fmean(logs))
    if len(logs) != PAIRS:
        return f"{ratio:.2f} ×", "–"
    margin = math.exp(STUDENT_T * stdev(logs) / math.sqrt(PAIRS))
    return f"{ratio:.2f} ×", f"{ratio / margin:.2f} to {ratio * margin:.2f}"


def _rates(samples: Sequence[Sample]) -> list[float]:
    return [sample.outcome.commits_per_s for sample in samples]


def _contest_table(contest: Contest, samples: list[Sample]) -> Table:
    by_key = _by_key(samples)
    rows = []
    for outstanding in contest.outstanding:
        built_in = by_key.get((contest.systems[0].name, contest.place, outstanding), [])
        for system in contest.systems:
            found = by_key.get((system.name, contest.place, outstanding))
            if not found:
                continue
            middle = median_outcome([one.outcome for one in found])
            ratio = ("–", "–") if found is built_in else ratio_cells(_rates(built_in), _rates(found))
            speed = (f"{middle.commits_per_s:,.0f}", _ms(middle.p50_ms), _ms(middle.p99_ms))
            rows.append((str(outstanding), system.name, *ratio, *speed, str(len(found))))
    columns = (
        "outstanding",
        "system",
        "first system / this one",
        "95 % interval",
        "commits/s",
        "p50 ms",
        "p99 ms",
        "samples",
    )
    return Table(contest.title, columns, tuple(rows), tuple(_notes(contest, samples)))


def _notes(contest: Contest, samples: list[Sample]) -> Iterator[str]:
    yield f"A commit is an acknowledged write of {VALUE_BYTES} bytes. Clients run in a closed loop."
    yield "Rates and latencies are medians. A ratio is the geometric mean over pairs of neighbouring samples."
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
