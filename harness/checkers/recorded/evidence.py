"""Evidence: did each planned fault take effect, and did operations succeed while faults were active?

A pass means something only if they did. The run is INCONCLUSIVE if a planned fault did not begin, is unsupported,
failed or affected nothing, or if no operation succeeded during any fault. A link fault took effect if it touched a
message; any other fault, if its target was running.

A fault without effect is excused in three cases: other faults had already taken down all its targets or dropped all its
messages; it belongs to a generated scenario, which includes faults that may have no effect; or its trigger can fire
only if there is a bug (``triggers.SIMULATOR_ONLY``).
"""

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.plugins.registry import plugin_for
from harness.record.excuses import Excuse, in_one_run
from harness.record.results import CheckResult, Coverage, FaultResult, Verdict
from harness.record.rows import UNPLANNED, FaultEvent, joint_evidence
from nemesis.describe import describe
from nemesis.evidence import NOT_LANDED, took_effect
from nemesis.faults import KINDS, Fault
from nemesis.faults.interference import WEAKENED
from nemesis.faults.verify import VERIFY
from nemesis.triggers import SIMULATOR_ONLY, parse_trigger

NAME = "evidence"
ABOUT = "Every planned fault took effect, and operations succeeded while faults were active."

MIN_WINDOW_NS = 50_000_000
"""The shortest period in which operations count as during a fault.

It applies even if the fault is undone at once (kill, then restart).
"""
DISABLING_KINDS = frozenset(kind.name for kind in KINDS.values() if kind.leaves != "running")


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
    return tuple(_mark_overshadowed(result, results) if not result.landed else result for result in results)


def _mark_overshadowed(result: FaultResult, results: list[FaultResult]) -> FaultResult:
    """Add ``overshadowed_by`` if other faults had disabled all the fault's targets or dropped all its messages."""
    if result.begin_ns is None or any(key in result.evidence for key in NOT_LANDED):
        return result
    dropped_by = result.evidence.get("taken_by")
    if dropped_by and result.evidence.get("messages") == 0:
        return replace(result, evidence=result.evidence | {"overshadowed_by": dropped_by})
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
    return FaultResult(
        index=index,
        kind=fault.kind,
        targets=targets,
        describe=describe(fault, index, targets),
        begin_ns=begin_ns,
        end_ns=end_ns,
        evidence=evidence,
        landed=begin is not None and took_effect(fault.kind, targets, evidence),
        operations_ok_inside=_count_inside(successes_ns, window),
        operations_unknown_inside=_count_inside(unknown_ns, window),
        first_ok_after_begin_ns=_delay_until_next(successes_ns, begin_ns),
        first_ok_after_heal_ns=_delay_until_next(successes_ns, end_ns),
    )


def _count_inside(times: list[int], window: tuple[int, int] | None) -> int:
    if window is None:
        return 0
    begin_ns, end_ns = window
    return bisect_right(times, end_ns) - bisect_left(times, begin_ns)


def _delay_until_next(times: list[int], at: int | None) -> int | None:
    if at is None:
        return None
    position = bisect_left(times, at)
    return times[position] - at if position < len(times) else None


def _why_no_effect(fault: FaultResult) -> str:
    known = next((f"{key}: {fault.evidence[key]}" for key in NOT_LANDED if key in fault.evidence), "")
    if not known and KINDS[fault.kind].device == "link":
        return str(fault.evidence.get("untouched", "the record does not show its effect"))
    if "given_up" in fault.evidence:
        return "; ".join(f"{change}: {why}" for change, why in fault.evidence["given_up"].items())
    return known or "touched nothing"


def _needs_a_bug(fault: Fault) -> bool:
    return fault.trigger is not None and parse_trigger(fault.trigger).kind in SIMULATOR_ONLY


def _may_have_no_effect(fault: Fault, result: FaultResult) -> bool:
    """A generated scenario includes faults that may not hit: a trigger may never fire, and a link may be idle."""
    return bool(fault.scenario) and not {"unsupported", "error"} & result.evidence.keys()


def _by_role(run: Recording) -> dict[str, int]:
    """Number of effective faults, keyed by "<fault kind> <role of the target when the fault began>"."""
    counts: Counter[str] = Counter()
    for fault in run.faults:
        leader = run.leader_at(fault.start_ns)
        hit = [node for node in run.nodes if fault.hit(node)]
        if len(hit) == len(run.nodes):
            role = "all"
        elif leader is None:
            role = "node"
        else:
            role = "leader" if leader in hit else "follower"
        if fault.index != UNPLANNED:
            counts[f"{fault.kind} {role}"] += 1
    return dict(counts)


def check(case: Case, faults: tuple[FaultResult, ...]) -> CheckResult:
    stats: dict[str, Any] = {
        "planned": len(faults),
        "landed": sum(fault.landed for fault in faults),
        "ok_inside": sum(fault.operations_ok_inside for fault in faults),
    }
    if not plugin_for(case.plan).traces_protocol:
        stats["by_role"] = _by_role(Recording(case))
    never_triggered = [one for one in faults if one.begin_ns is None and _needs_a_bug(case.plan.faults[one.index])]
    faults = tuple(fault for fault in faults if fault not in never_triggered)
    if not faults:
        text = "the plan has no faults"
        if never_triggered:
            text = "the plan's only faults wait for a trigger that needs a bug in the system to fire"
        return CheckResult(NAME, Verdict.PASS, text, (), stats, ABOUT, coverage=Coverage(0, 0, "faults", why=text))
    missing = [fault for fault in faults if not fault.landed and "overshadowed_by" not in fault.evidence]
    if stats["landed"]:
        missing = [fault for fault in missing if not _may_have_no_effect(case.plan.faults[fault.index], fault)]
    if missing:
        first = missing[0]
        text = f"{len(missing)} of {len(faults)} planned faults had no effect; fault {first.index} ({first.kind})"
        return CheckResult(
            NAME,
            Verdict.INCONCLUSIVE,
            summary=f"{text}: {_why_no_effect(first)}",
            violations=(),
            stats=stats,
            about=ABOUT,
        )
    for fault in faults:
        if WEAKENED in fault.evidence and not case.plan.faults[fault.index].scenario:
            text = f"fault {fault.index} ({fault.kind}): {fault.evidence[WEAKENED]}"
            return CheckResult(NAME, Verdict.INCONCLUSIVE, text, (), stats, ABOUT)
    if not stats["ok_inside"] and len(case.roster.names) > 1:  # a single node cannot serve while it is down
        text = "no operation succeeded while a fault was active"
        return CheckResult(NAME, Verdict.INCONCLUSIVE, text, (), stats, ABOUT)
    operations = "1 operation" if stats["ok_inside"] == 1 else f"{stats['ok_inside']:,} operations"
    summary = f"{_describe_effects(faults)}; {operations} succeeded during faults (summed per fault)"
    coverage = Coverage(stats["landed"], len(faults), "faults")
    excused = in_one_run(_excuses(faults))
    return CheckResult(NAME, Verdict.PASS, summary, (), stats, ABOUT, coverage=coverage, excused=excused)


def _excuses(faults: tuple[FaultResult, ...]) -> Iterator[Excuse]:
    for fault in faults:
        if not fault.landed:
            why = "other faults masked it" if "overshadowed_by" in fault.evidence else _why_no_effect(fault)
            why = why.removeprefix("not_begun: ")
            yield Excuse("fault/no-effect", f"fault {fault.index} ({fault.kind}): {why}")
        for node, error in fault.evidence.get("raised", {}).items():
            yield Excuse("unknown/action", f"fault {fault.index} on {node} raised `{error}`")


def _describe_effects(faults: tuple[FaultResult, ...]) -> str:
    effective = [fault for fault in faults if fault.landed]
    excused = len(faults) - len(effective)
    text = f"all {len(faults)} faults took effect" if len(faults) > 1 else "the fault took effect"
    if excused:
        text = f"{len(effective)} of {len(faults)} faults took effect; {excused} had nothing to affect"
        if any(fault.begin_ns is None for fault in faults):
            text += " or waited for an event that never happened"
    raised = [fault.evidence["raised"] for fault in effective if "raised" in fault.evidence]
    if raised:
        actions = "1 action" if len(raised) == 1 else f"{len(raised)} actions"
        first_error = next(iter(raised[0].values()))
        text += f" ({actions} with an unknown outcome: {first_error})"
    return text
