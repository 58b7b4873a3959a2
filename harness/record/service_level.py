"""How well a run served its clients: the operations that were due, the outages, and their causes."""

from collections import Counter
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from typing import Any

import msgspec

from harness.record.availability import (
    READS,
    Attempt,
    Availability,
    by_kind,
    kind_of,
    quorum_availability,
    without_weak_reads,
)
from harness.record.outage_causes import LABELS, Cause, Phase
from harness.record.periods import Period, merged, split, total_ns
from harness.record.recovery import Recovery
from harness.record.rows import NO_NODE, FaultEvent, Operation
from harness.record.unstarted import count_unstarted


class ServiceLevel(msgspec.Struct, frozen=True):
    """The operations are those that were due by the final heal. Times are in ns since the run began."""

    started: int
    unstarted: int
    served: int
    overall: Availability
    by_kind: dict[str, Availability]
    """The availability of ``reads`` and of ``writes``, if there were any."""
    recovery: Recovery
    without_majority: tuple[Period, ...] = ()
    """When no majority could communicate, whether or not that caused an outage."""
    causes: dict[Cause, list[Period]] = {}
    """Cause -> the parts of outages that it explains. What they do not cover is ``unknown``, if there was a majority."""

    @property
    def due(self) -> int:
        return self.started + self.unstarted

    @property
    def served_share(self) -> float | None:
        return self.served / self.due if self.due else None

    def rows(self) -> dict[str, Availability]:
        """What a chart shows: all operations, and reads and writes if the run has both."""
        if len(self.by_kind) < 2:
            return self.by_kind
        return {"all": self.overall} | self.by_kind

    def all_outages(self) -> list[Period]:
        """When there was an outage of any kind of operation."""
        return merged(outage for measured in (self.overall, *self.by_kind.values()) for outage in measured.outages)

    def blame(self, measured: Availability) -> tuple[list[Period], list[Period]]:
        """The parts of the outages in which no majority could communicate, and those that were *avoidable*.

        The host's stalls are in neither.
        """
        forced, with_majority = split(measured.outages, self.without_majority)
        _, avoidable = split(with_majority, self.causes.get("host", ()))
        return forced, avoidable

    def blame_ns(self, measured: Availability) -> tuple[int, int]:
        forced, avoidable = self.blame(measured)
        return total_ns(forced), total_ns(avoidable)

    def by_cause(self, outages: Iterable[Period]) -> dict[Cause, list[Period]]:
        """The parts of these outages that have each cause. Every cause is listed."""
        parts: dict[Cause, list[Period]] = {}
        parts["no_majority"], rest = split(outages, self.without_majority)
        for cause in LABELS:
            if cause not in ("no_majority", "unknown"):
                parts[cause], rest = split(rest, self.causes[cause]) if rest and cause in self.causes else ([], rest)
        return parts | {"unknown": rest}

    def totals_ns(self, measured: Availability) -> dict[str, int]:
        return {cause: total_ns(periods) for cause, periods in self.by_cause(measured.outages).items()}

    def phases(self, outage: Period) -> list[Phase]:
        parts = self.by_cause([outage])
        phases = (Phase(cause, begin, end - begin) for cause, periods in parts.items() for begin, end in periods)
        return sorted(phases, key=lambda phase: phase.begin_ns)

    def outage_figures(self, measured: Availability) -> dict[str, Any]:
        """The JSON keys that the whole run, the reads and the writes have in common."""
        no_majority_ns, avoidable_ns = self.blame_ns(measured)
        totals_ns = self.totals_ns(measured)
        return {
            "outages": [self._figures_of(outage) for outage in measured.outages],
            "longest_outage_ns": measured.longest_outage_ns,
            "longest_stop_ns": measured.longest_stop_ns,
            "measured_from_ns": measured.period[0],
            "measured_ns": total_ns([measured.period]),
            "outage_ns": measured.outage_ns,
            "no_majority_outage_ns": no_majority_ns,
            "avoidable_outage_ns": avoidable_ns,
            "outage_threshold_ns": measured.threshold_ns,
            "shortest_stop_ns": measured.shortest_stop_ns,
            "host_outage_ns": totals_ns["host"],
            "outage_causes_ns": totals_ns,
        }

    def _figures_of(self, outage: Period) -> dict[str, Any]:
        begin, end = outage
        parts = self.by_cause([outage])
        return {
            "begin_ns": begin,
            "length_ns": end - begin,
            "no_majority_ns": total_ns(parts["no_majority"]),
            "host_ns": total_ns(parts["host"]),
            "causes": msgspec.to_builtins(self.phases(outage)),
        }


def stored_causes(metrics: Mapping[str, Any]) -> dict[Cause, list[Period]]:
    """Recover ``ServiceLevel.causes`` from the ``metrics`` of results.json."""
    causes: dict[Cause, list[Period]] = {}
    for figures in (metrics, *metrics["availability_by_kind"].values()):
        for outage in figures["outages"]:
            for phase in msgspec.convert(outage["causes"], list[Phase]):
                causes.setdefault(phase.cause, []).append((phase.begin_ns, phase.end_ns))
    return {cause: merged(periods) for cause, periods in causes.items()}


def service_level(
    attempts: Sequence[Attempt],
    duration_ns: int,
    healed_ns: int | None,
    unstarted: int = 0,
    without_majority: Iterable[Period] = (),
    starts_ns: Sequence[int] = (),
    measured: Availability | None = None,
) -> ServiceLevel:
    """``starts_ns``: when the faults began. ``measured``: the outages of a load of writes, if its kind finds them."""
    outcomes = Counter(attempt.ok for attempt in attempts if healed_ns is None or attempt.due_ns <= healed_ns)
    first_fault_ns = min(starts_ns, default=None)
    overall = measured or quorum_availability(attempts, duration_ns, healed_ns, first_fault_ns=first_fault_ns)
    if measured:
        kinds = {"writes": measured}
    else:
        kinds = by_kind(attempts, duration_ns, healed_ns, overall.shortest_stop_ns, first_fault_ns)
    return ServiceLevel(
        started=outcomes.total(),
        unstarted=unstarted,
        served=outcomes[True],
        overall=overall,
        recovery=Recovery(without_weak_reads(attempts, healed_ns), overall, starts_ns),
        by_kind=kinds,
        without_majority=tuple(without_majority),
    )


def due_and_served(history: Iterable[Operation], notes: Iterable[FaultEvent], healed_ns: int | None) -> tuple[int, int]:
    """Only these two counts of the service level, which take one pass. ``healed_ns`` is on the record's clock."""
    due = set()
    served = 0
    for row in history:
        if row.type == "invoke" and (healed_ns is None or (row.intended_ns or row.time_ns) <= healed_ns):
            due.add((row.process, row.seq))
        elif row.type == "ok" and (row.process, row.seq) in due:
            served += 1
    return len(due) + count_unstarted(notes, healed_ns), served


def side_loads_in(faults: Iterable[FaultEvent]) -> dict[str, dict[str, Any]]:
    """Key -> the ``model`` and ``init`` of the watches or the lease that ran beside the workload.

    They say nothing about availability: a node may serve a watch without a quorum, and must refuse a taken lease.
    """
    notes = (row for row in faults if row.kind == "workload" and not row.is_planned)
    return next((dict(row.evidence.get("side_loads", {})) for row in notes), {})


def attempts_in(
    history: Iterable[Operation],
    zero_ns: int,
    end_ns: int,
    reads: Container[str] = READS,
    weak_reads: Container[str] = (),
    asked_node: Callable[[int], int] | None = None,
) -> list[Attempt]:
    """The operations of a history, with times since ``zero_ns``. One without a completion waits until ``end_ns``."""
    invocations = {}
    completions = {}
    for row in history:
        if row.type == "invoke":
            invocations[row.process, row.seq] = row
        else:
            completions[row.process, row.seq] = row
    attempts = []
    for name, invocation in invocations.items():
        completion = completions.get(name)
        due_ns = min(invocation.intended_ns or invocation.time_ns, invocation.time_ns)
        ended_ns = end_ns if completion is None else completion.time_ns
        ok = completion is not None and completion.type == "ok"
        kind = kind_of(invocation.f, invocation.value)
        times_ns = (due_ns - zero_ns, invocation.time_ns - zero_ns, ended_ns - zero_ns)
        node = asked_node(completion.node) if asked_node and completion else NO_NODE
        attempts.append(Attempt(*times_ns, ok, is_read=kind in reads, is_weak=kind in weak_reads, node=node))
    return attempts
