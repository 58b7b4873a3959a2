"""How well a run served its clients: the operations that were due, the outages, and who is to blame for them."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from harness.runs.record.availability import (
    READS,
    Attempt,
    Availability,
    availability,
    by_kind,
    kind_of,
    window_width_ns,
)
from harness.runs.record.periods import Period, split, total_ns
from harness.runs.record.rows import Operation


class ServiceLevel(msgspec.Struct, frozen=True):
    """The operations are those that were due by the final heal. Times are in ns since the run began."""

    started: int
    unstarted: int
    served: int
    overall: Availability
    by_kind: dict[str, Availability]
    """The availability of ``reads`` and of ``writes``, if there were any."""
    without_majority: tuple[Period, ...] = ()
    """When no majority could communicate, whether or not that caused an outage."""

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

    def blame(self, measured: Availability) -> tuple[list[Period], list[Period]]:
        """The parts of the outages in which no majority could communicate, and the rest, which was *avoidable*."""
        return split(measured.outages, self.without_majority)

    def blame_ns(self, measured: Availability) -> tuple[int, int]:
        forced, avoidable = self.blame(measured)
        return total_ns(forced), total_ns(avoidable)

    def outage_figures(self, measured: Availability) -> dict[str, Any]:
        """The JSON keys that the whole run, the reads and the writes have in common."""
        no_majority_ns, avoidable_ns = self.blame_ns(measured)
        outages = []
        for begin, end in measured.outages:
            forced, _ = split([(begin, end)], self.without_majority)
            outages.append({"begin_ns": begin, "length_ns": end - begin, "no_majority_ns": total_ns(forced)})
        return {
            "outages": outages,
            "longest_outage_ns": measured.longest_outage_ns,
            "outage_ns": measured.outage_ns,
            "no_majority_outage_ns": no_majority_ns,
            "avoidable_outage_ns": avoidable_ns,
            "outage_threshold_ns": measured.threshold_ns,
        }


def service_level(
    attempts: Sequence[Attempt],
    duration_ns: int,
    healed_ns: int | None,
    unstarted: int = 0,
    without_majority: Iterable[Period] = (),
) -> ServiceLevel:
    outcomes = Counter(ok for due_ns, _, ok, _ in attempts if healed_ns is None or due_ns <= healed_ns)
    of_any_kind = ((due_ns, ended_ns, ok) for due_ns, ended_ns, ok, _ in attempts)
    return ServiceLevel(
        started=outcomes.total(),
        unstarted=unstarted,
        served=outcomes[True],
        overall=availability(of_any_kind, duration_ns, window_width_ns(duration_ns), healed_ns),
        by_kind=by_kind(attempts, duration_ns, healed_ns),
        without_majority=tuple(without_majority),
    )


def attempts_in(history: Iterable[Operation], zero_ns: int, end_ns: int) -> list[Attempt]:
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
        attempts.append((due_ns - zero_ns, ended_ns - zero_ns, ok, kind_of(invocation.f, invocation.value) in READS))
    return attempts
