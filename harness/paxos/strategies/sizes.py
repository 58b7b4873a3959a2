"""Sizes: a portfolio plan that models CPU and network costs.

It has many keys, large values, many clients or a slow machine.

Without costs, no node is ever busy enough to lose its leadership, and no phase 1 is too long to finish. The portfolio
uses moderate sizes; this strategy on its own also uses large ones. The faults are those of the base plan.
"""

import math

from msgspec.structs import replace

from harness.paxos.strategies.script import base_plan
from nemesis.draws import choice, stream
from nemesis.plan import SECOND, Costs, Plan, Workload
from nemesis.strategies.frame import Frame, settle_share

SHARE = 0.12
"""The share of the portfolio's plans that model costs."""
_VALUES = ((1000, 100), (100, 1000), (30, 4000), (5, 8000))
"""(keys, bytes of a value)"""
_RATES = (60.0, 120.0, 120.0, 400.0)
_LISTS_SHARE = 0.1
"""The largest share of a processor's or link's time for reading lists.

Lists grow, so their reads need a bound of their own.
"""
_BUSY_SHARE = 0.5
"""The largest share of a processor's or link's time for the whole load."""
_MESSAGES = 10
"""The messages that a leader of five nodes sends and receives per operation."""
_SETTLE_TIMEOUTS = 20
"""The shortest settle time, in election timeouts.

Requests are rare then, so leadership must be stable in the first half.
"""
_LARGE = 0.5
"""The share of this strategy's own plans that are large."""
_LARGE_VALUES = ((10_000, 400), (1000, 4000), (200, 16_000))
_LARGE_RATES = (400.0, 1000.0)


def generate(seed: int, frame: Frame) -> Plan:
    plan = base_plan(seed, frame)
    sized = plan if plan.costs is not None else with_sizes(plan, frame)
    draw = stream(f"{seed}/sizes/large")
    if frame.workload is None and draw() < _LARGE:
        keys, value_bytes = choice(draw, _LARGE_VALUES)
        rate = choice(draw, _LARGE_RATES)
        sized = _with_time_to_settle(sized, frame)
        workload = replace(sized.workload, clients=64, rate=rate, keys=keys, value_bytes=value_bytes)
        sized = replace(sized, workload=within_capacity(workload, sized.costs or Costs(), sized))
    return replace(sized, strategy="sizes")


def draws_sizes(seed: int, frame: Frame) -> bool:
    """Whether the portfolio's plan of this seed has costs.

    It never does if the caller fixed the workload or the limits.
    """
    return frame.workload is None and frame.limits is None and stream(f"{seed}/sized")() < SHARE


def with_sizes(plan: Plan, frame: Frame) -> Plan:
    draw = stream(f"{plan.seed}/sizes")
    plan = _with_time_to_settle(plan, frame)
    costs = Costs(
        slower=choice(draw, (1.0, 1.0, 2.0, 4.0)),
        link_bytes_per_second=choice(draw, (125_000_000, 125_000_000, 12_500_000)),
    )
    plan = _with_client_timeout_for(costs, plan, frame)
    keys, value_bytes = choice(draw, _VALUES)
    rate = choice(draw, _RATES)
    clients = choice(draw, (8, 16, 64))
    every = choice(draw, (30, 100, 100))
    workload = replace(
        plan.workload, clients=clients, rate=rate, settle_rate=settle_share(rate), keys=keys, value_bytes=value_bytes
    )
    limits = replace(
        plan.limits, window=16, batch_commands=64, batch_bytes=65_536, snapshot_every=every, page_bytes=65_536,
        queue_commands=4096, max_sessions=4096, checksum_every=plan.limits.checksum_every and every,
    )  # fmt: skip
    workload = within_capacity(workload, costs, plan)
    return replace(plan, costs=costs, workload=frame.workload or workload, limits=frame.limits or limits)


def _with_time_to_settle(plan: Plan, frame: Frame) -> Plan:
    settle_ns = max(plan.settle_ns, _SETTLE_TIMEOUTS * plan.timing.election_timeout_ns)
    return replace(plan, settle_ns=frame.settle_ns or settle_ns)


def _with_client_timeout_for(costs: Costs, plan: Plan, frame: Frame) -> Plan:
    """Lengthen short client timeouts.

    A slow machine can exceed them without any fault during a snapshot or a checksum.
    """
    least_ns = int(costs.slower * plan.timing.election_timeout_ns)
    timeout_ns = max(plan.timing.operation_timeout_ns, min(least_ns, frame.base.timing.operation_timeout_ns))
    return replace(plan, timing=replace(plan.timing, operation_timeout_ns=timeout_ns))


def within_capacity(workload: Workload, costs: Costs, plan: Plan) -> Workload:
    """Limit the load so that the cluster can catch up after a fault, and so that retries cannot fill a link."""
    each_ns = operation_ns(workload, costs)
    rate = min(workload.rate, _BUSY_SHARE * SECOND / each_ns, rate_for_lists(workload, costs, plan))
    clients = max(1, min(workload.clients, int(plan.timing.client_retry_ns / each_ns)))
    return replace(workload, rate=rate, clients=clients)


def operation_ns(workload: Workload, costs: Costs) -> float:
    """A write's time on the leader's processor, or on a link if that is longer."""
    # A compare-and-set carries two values.
    size = workload.value_bytes * (1 + workload.mix.get("cas", 0.0) / sum(workload.mix.values()))
    ns_per_kb = 2 * costs.coding_ns_per_kb + 2 * costs.log_ns_per_kb + costs.state_ns_per_kb
    work_ns = costs.slower * (costs.command_ns + _MESSAGES * costs.message_ns + ns_per_kb * size / 1000)
    return max(work_ns, size * SECOND / costs.link_bytes_per_second)


def rate_for_lists(workload: Workload, costs: Costs, plan: Plan) -> float:
    """The highest rate at which reading the lists, at their longest, stays within ``_LISTS_SHARE``."""
    # Both the number of reads and the length of the lists grow with the rate, so the cost grows with its square.
    total = sum(workload.mix.values())
    reads = workload.mix.get("read", 0.0) / total
    appends = workload.mix.get("append", 0.0) / total
    load_s = (plan.duration_ns + plan.settle_ns) / SECOND
    list_kb_per_rate = appends * load_s * workload.value_bytes / workload.keys / 1000
    seconds_per_kb = max(costs.coding_ns_per_kb * costs.slower / SECOND, 1000 / costs.link_bytes_per_second)
    busy_per_rate_squared = reads * list_kb_per_rate * seconds_per_kb
    if busy_per_rate_squared:
        return math.sqrt(_LISTS_SHARE / busy_per_rate_squared)
    return math.inf
