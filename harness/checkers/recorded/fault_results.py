"""What each fault of a plan did, according to the run's record."""

from bisect import bisect_left, bisect_right
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recorded.missed_targets import MissedTargets
from harness.record.results import FaultResult
from harness.record.rows import FaultEvent, joint_evidence
from nemesis.faults import KINDS, Fault, Trait, kinds_with
from nemesis.faults.evidence import MISSED, NOT_LANDED, took_effect
from nemesis.faults.verify import VERIFY
from nemesis.wording.injected_faults import agents_hit
from nemesis.wording.planned_faults import describe, has_only_delayed

MIN_WINDOW_NS = 50_000_000
"""The shortest period in which operations count as during a fault.

It applies even if the fault is undone at once (kill, then restart).
"""
DISABLING_KINDS = kinds_with(Trait.RESTARTS | Trait.FREEZES)


class Facts(msgspec.Struct, frozen=True):
    """The part of a fault's evidence that can decide a verdict. Each field is a key that a backend may record."""

    unsupported: str | None = None
    """Why the backend cannot inject this fault."""
    error: str | None = None
    """Why injecting it failed."""
    nobody: str | None = None
    """Why it had no target."""
    not_begun: str | None = None
    """Why it never began."""
    messages: int | None = None
    """How many messages a link fault touched."""
    untouched: str = "the record does not show its effect"
    """Why a link fault touched none."""
    taken_by: list[int] | None = None
    """The other faults that had dropped its messages."""
    overshadowed_by: list[int] | None = None
    """The other faults that left it nothing to affect. ``fault_results`` adds this key."""
    weakened: str | None = None
    """Why a fault that was injected could not test what it is meant to."""
    given_up: dict[str, str] | None = None
    """A membership change that was not made -> why."""
    raised: dict[str, str] = {}
    """A node -> the exception that an action raised there."""
    leader: str | None = None
    """The node that was known to lead, if the targets depended on that."""
    missed: str | None = None
    """Why it may not have hit the nodes that the plan names. ``fault_results`` adds this key too."""
    contradicted: str | None = None
    """What was observed instead of its effect."""
    not_observed: str | None = None
    """Why its effect could not be observed."""

    @property
    def not_injected(self) -> str:
        """The first reason, after its key; empty if the fault was injected."""
        reasons = (f"{key}: {getattr(self, key)}" for key in NOT_LANDED if getattr(self, key) is not None)
        return next(reasons, "")


_FACT_KEYS = frozenset(Facts.__struct_fields__)


def facts_of(fault: FaultResult) -> Facts:
    return Facts(**{key: value for key, value in fault.evidence.items() if key in _FACT_KEYS})


def fault_results(case: Case) -> tuple[FaultResult, ...]:
    """What each fault of the plan did. ``FaultResult.landed`` is the stored name for "took effect"."""
    events: dict[int, list[FaultEvent]] = {}
    for event in case.faults:
        events.setdefault(event.fault, []).append(event)
    successes_ns = sorted(call.ret_ns for call in case.calls if call.type == "ok" and call.ret_ns is not None)
    unknown_ns = sorted(call.call_ns for call in case.calls if call.type == "info")
    results = [
        _result(case, index, fault, events.get(index, []), successes_ns, unknown_ns)
        for index, fault in enumerate(case.plan.faults)
    ]
    missed = MissedTargets(case)
    results = [_mark_missed(result, missed.why(result)) for result in results]
    return tuple(_mark_overshadowed(result, results) if not result.landed else result for result in results)


def _mark_missed(result: FaultResult, why: str) -> FaultResult:
    return replace(result, evidence=result.evidence | {MISSED: why}) if why else result


def _mark_overshadowed(result: FaultResult, results: list[FaultResult]) -> FaultResult:
    """Add ``overshadowed_by`` if other faults had disabled all the fault's targets or dropped all its messages."""
    facts = facts_of(result)
    if result.begin_ns is None or facts.not_injected:
        return result
    if facts.taken_by and facts.messages == 0:
        return replace(result, evidence=result.evidence | {"overshadowed_by": facts.taken_by})
    if not result.targets:
        return result
    by: set[int] = set()
    for target in result.targets:
        others = [
            other.index for other in results if other.landed and target in other.targets and _covers(other, result)
        ]
        if not others:
            return result
        by.update(others)
    return replace(result, evidence=result.evidence | {"overshadowed_by": sorted(by)})


def _covers(other: FaultResult, result: FaultResult) -> bool:
    """Whether ``other`` had disabled its targets when ``result`` began or, for a link fault, as long as it lasted."""
    if other.kind not in DISABLING_KINDS or other.begin_ns is None or result.begin_ns is None:
        return False
    end_ns = result.end_ns if KINDS[result.kind].device == "link" else result.begin_ns
    outlasts = other.end_ns is None or (end_ns is not None and end_ns <= other.end_ns)
    return other.begin_ns <= result.begin_ns and outlasts


def _result(
    case: Case, index: int, fault: Fault, events: list[FaultEvent], successes_ns: list[int], unknown_ns: list[int]
) -> FaultResult:
    """The two lists are sorted: when operations succeeded, and when those with an unknown outcome began."""
    begin = next((event for event in events if event.edge == "begin"), None)
    end = next((event for event in reversed(events) if event.edge == "end"), None)
    if fault.kind == VERIFY and events and "not_begun" not in events[0].evidence:
        begin = events[0]
        end = events[-1]
    evidence = joint_evidence(events)
    targets = begin.targets if begin is not None else ()
    begin_ns = None if begin is None else begin.time_ns
    end_ns = None if end is None else end.time_ns
    if not events:
        evidence["not_begun"] = "the record has no event of this fault"
    window = None if begin_ns is None else (begin_ns, max(end_ns or case.ended_ns, begin_ns + MIN_WINDOW_NS))
    recovery = case.service_level.recovery
    return FaultResult(
        index=index,
        kind=fault.kind,
        targets=targets,
        describe=describe_as_injected(fault, index, targets, evidence),
        begin_ns=begin_ns,
        end_ns=end_ns,
        evidence=evidence,
        landed=begin is not None and took_effect(fault.kind, targets, evidence),
        operations_ok_inside=_count_inside(successes_ns, window),
        operations_unknown_inside=_count_inside(unknown_ns, window),
        first_ok_after_begin_ns=recovery.after_start_ns(_run_time_ns(case, begin_ns), _run_time_ns(case, end_ns)),
        first_ok_after_heal_ns=recovery.after_ns(_run_time_ns(case, end_ns)),
    )


def describe_as_injected(fault: Fault, index: int, targets: Sequence[str], evidence: Mapping[str, Any]) -> str:
    agents = () if fault.process else agents_hit(targets, evidence)
    return describe(fault, index, agents or targets, only_delayed=has_only_delayed(fault.kind, evidence))


def _count_inside(times: list[int], window: tuple[int, int] | None) -> int:
    if window is None:
        return 0
    begin_ns, end_ns = window
    return bisect_right(times, end_ns) - bisect_left(times, begin_ns)


def _run_time_ns(case: Case, moment_ns: int | None) -> int | None:
    return None if moment_ns is None else moment_ns - case.started_ns
