"""Decide the rule ``liveness/stays-degraded``: after a short fault, the service returns to its earlier level.

A worse service alone proves nothing: the cluster may have no capacity to spare, or a growing state may slow it down.
So a suspicion is confirmed by a *control run*, which has the same limits, more load and no short fault.
"""

from collections.abc import Callable
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.outages.service_return import (
    HIGHEST_UTILIZATION,
    Comparison,
    Demand,
    Goal,
    compare_service,
    conclusion,
    goal_for,
)
from nemesis.faults import Fault
from nemesis.plan import Plan

RULE = "liveness/stays-degraded"
WINDOWS = 2
"""So many windows at the end of a phase must miss the goal. A snapshot can spoil a single one."""
LATENCY_FACTOR = 2.0
_LIMITS = ("throttle", "delay", "slow_sync")


class Judgement(NamedTuple):
    sentence: str
    is_violation: bool = False


def applies_to(plan: Plan) -> bool:
    """Plans with fixed timeouts are exempt, so that the stored ones keep their results."""
    goal = _goal(plan)
    return plan.timing.adaptive and plan.duration_ns >= goal.grace_ns + (1 + WINDOWS) * goal.window_ns


def judge(case: Case, run_load: Callable[[Plan], Case]) -> Judgement:
    """``case`` is the record up to the final heal. ``run_load`` returns that record for another plan."""
    plan = case.plan
    comparisons, why_none = compare_service(case, _goal(plan), (0, plan.duration_ns))
    doubt = why_none
    for comparison in comparisons:
        if not all(comparison.shortfalls[-WINDOWS:]):
            continue
        limits = tuple(plan.faults[index] for index in sorted(comparison.phase.active))
        if not all(map(_is_uniform_limit, limits)):
            doubt = "it is worse, but a lasting fault may hit the new leader harder than the old one"
        elif not _has_spare_capacity(replace(plan, faults=limits), comparison, run_load):
            doubt = "it is worse, but the load may use over 80 % of the capacity"
        else:
            return Judgement(comparison.describe_failure(), is_violation=True)
    return Judgement(conclusion(doubt))


def _goal(plan: Plan) -> Goal:
    goal = goal_for(plan.timing.election_timeout_ns)
    return goal._replace(
        latency_factor=LATENCY_FACTOR, latency_slack_ns=plan.timing.heartbeat_ns, fewest_windows=WINDOWS
    )


def _is_uniform_limit(fault: Fault) -> bool:
    """Whether the fault slows all nodes alike, so that it does not matter which of them leads."""
    return fault.kind in _LIMITS and fault.target == "all" and fault.trigger is None and not fault.params.get("peer")


def _has_spare_capacity(undisturbed: Plan, comparison: Comparison, run_load: Callable[[Plan], Case]) -> bool:
    """Either kind of timeout may show it, since the first election can trigger the very failure that is suspected."""
    workload = replace(undisturbed.workload, rate=undisturbed.workload.rate / HIGHEST_UTILIZATION, operations=0)
    for adaptive in (False, True):
        control = replace(undisturbed, workload=workload, timing=replace(undisturbed.timing, adaptive=adaptive))
        demand = Demand(run_load(control))
        windows = [demand.service(window.period) for window in comparison.after[-WINDOWS:]]
        if not any(window.shortfall(comparison.before, comparison.goal) for window in windows):
            return True
    return False
