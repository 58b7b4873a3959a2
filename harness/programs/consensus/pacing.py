"""Fits a stored plan to the pace of a program that has been edited since.

A plan does not say which of its times stand for a timeout, and which for a message. So if either has changed, the plan
is tried with all times scaled by that change, and also as it is. A plan without delays is also tried with late messages.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from harness.failures.reproducing.variations import Paced
from harness.failures.reproducing.waits import when_it_came
from harness.programs.consensus.fault_model import planned_fault_model
from harness.programs.consensus.planning import with_patience
from harness.programs.consensus.strategy.time_scale import TimeScale
from harness.systems.loading.from_plan import system_of
from harness.text.times import planned_span
from nemesis.faults import Fault, Parameter, Trait, has_trait, only_delays
from nemesis.faults.fault import LONGEST_NS, UNTIL_THE_END
from nemesis.faults.messages import ALL_CLIENTS, WITHIN
from nemesis.plan import Pace, Plan, scaled
from nemesis.plan.reproducer import NEVER, Wait

NOTABLE = 1.5
"""Random timeouts make two measurements of one program differ by up to this factor."""
TAKEOVERS_PER_ABSENCE = 2
LATENCIES_PER_JITTER = 2


def at_pace(plan: Plan, pace: Pace, waits: Sequence[Wait]) -> Paced:
    factors = [1.0]
    for factor in _changes(plan, pace):
        if all(max(factor / other, other / factor) > NOTABLE for other in factors):
            factors.append(factor)
    scale = TimeScale(pace)
    plans = [_with_limits(_with_times(plan, factor, pace), scale, waits) for factor in factors]
    if len(factors) == 1 and plan.pace is not None:
        plans = [plan]
    additions = [f"its times × {factor:.2g}" for factor in factors[1:]]
    if late := _late_messages(plan, scale):
        plans.append(replace(plans[0], faults=(*plans[0].faults, late)))
        additions.append(f"messages up to {planned_span(int(late.params['jitter_ns']))} late")
    note = f"To fit this build's pace, the plan also ran with {', and with '.join(additions)}." if additions else ""
    return Paced(tuple(plans), note, _objection(plan.pace or Pace(), pace))


def _late_messages(plan: Plan, scale: TimeScale) -> Fault | None:
    """A fault for a plan that delays no messages. It may fail by a close race between them, which any edit can shift."""
    model = planned_fault_model(plan)
    if "delay" not in model.kinds or any(
        only_delays(fault.kind) for fault in plan.faults if not _is_for_clients(fault)
    ):
        return None
    jitter_ns = min(LONGEST_NS, max(scale.spread_ns, LATENCIES_PER_JITTER * scale.pace.latency_ns))
    way = WITHIN if model.is_one_program else "both"
    params: dict[str, Parameter] = {"delay_ns": 0, "jitter_ns": jitter_ns, "way": way}
    return Fault("delay", "all", at_ns=0, duration_ns=UNTIL_THE_END, params=params, scenario="retest")


def _is_for_clients(fault: Fault) -> bool:
    return fault.params.get("peer") == ALL_CLIENTS


def _changes(plan: Plan, pace: Pace) -> list[float]:
    """How many times as long the timeouts and the reactions take now."""
    if plan.pace is not None:
        before, now = TimeScale(plan.pace), TimeScale(pace)
        return [now.unit_ns / before.unit_ns, now.reaction_ns / before.reaction_ns]
    # The earlier pace is unknown, but an absence may have been long enough for a takeover.
    longest_ns = max((fault.duration_ns for fault in plan.faults if _is_timed_absence(fault)), default=0)
    return [max(1, TAKEOVERS_PER_ABSENCE * pace.takeover_ns / longest_ns)] if longest_ns > 0 else []


def _is_timed_absence(fault: Fault) -> bool:
    return has_trait(fault.kind, Trait.ISOLATES | Trait.RESTARTS) and fault.until is None and not fault.episode


def _with_times(plan: Plan, factor: float, pace: Pace) -> Plan:
    if factor == 1:
        return plan
    slowed = scaled(plan, factor)
    load = replace(plan.workload, rate=min(slowed.workload.rate, system_of(plan).max_rate))
    virtual = replace(plan.virtual, poll_ns=plan.virtual.poll_ns and TimeScale(pace).poll_ns)
    return replace(
        plan, faults=slowed.faults, duration_ns=slowed.duration_ns, workload=load, virtual=virtual, pace=pace
    )


def _with_limits(plan: Plan, scale: TimeScale, waits: Sequence[Wait]) -> Plan:
    """A wait for an event gets at least the time that a new search would give it, and the load is longer by that."""
    faults = []
    added_ns = {}
    for fault in plan.faults:
        is_awaited = fault.episode and fault.until is not None and when_it_came(fault, waits) != NEVER
        if is_awaited and 0 < fault.duration_ns < scale.patience_ns:
            added_ns[fault.episode, fault.stage] = scale.patience_ns
            faults.append(replace(fault, duration_ns=scale.patience_ns))
        else:
            faults.append(fault)
    duration_ns = plan.duration_ns + sum(added_ns.values())
    virtual = replace(plan.virtual, closing_ns=0, usual_end_ns=0)
    return with_patience(replace(plan, faults=tuple(faults), duration_ns=duration_ns, virtual=virtual), scale)


def _objection(before: Pace, now: Pace) -> str:
    if not before.takeover_ns or now.takeover_ns or not now.waited_ns:
        return ""
    return (
        f"the plan's times cannot be fitted to this build: without one agent, the others decided nothing for "
        f"{planned_span(now.waited_ns)}, and on the failing build they took {planned_span(before.takeover_ns)}"
    )
