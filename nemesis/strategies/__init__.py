"""Strategies: ways to make a plan from a seed. No single one finds all bugs, so a portfolio mixes them.

Each strategy is a file with a function ``generate(seed, frame) -> Plan``, plus an entry in the catalogue of a kind
of system. Its module is imported on first use. Equal seeds and frames (fixed settings) give equal plans on every machine
and Python version.
"""

from collections.abc import Collection

import msgspec

from harness.system_kind import core_kinds
from nemesis.draws import Draw, weighted
from nemesis.plan import SHORT_BACKLOG, Plan, validate
from nemesis.strategies.frame import Frame, servable_load, sufficient_limits
from nemesis.strategies.read_modes import with_reads
from nemesis.suggest import did_you_mean

STRATEGIES = {strategy.name: strategy for kind in core_kinds() for strategy in kind.strategies()}
WITH_OWN_LOAD = frozenset({"sizes", "large-values", "malformed", "epochs", "multi_ops"})
"""Strategies that test a specific workload, which a default workload must not replace."""


class UnknownStrategy(ValueError):
    """No strategy has that name. The message lists the known names."""


def choose_by_weight(draw: Draw, left_out: Collection[str] = ()) -> str:
    """Choose a strategy of the portfolio."""
    offered = [strategy for strategy in STRATEGIES.values() if strategy.name not in left_out]
    return weighted(draw, {strategy.name: strategy.weight for strategy in offered})


def generate(name: str, seed: int, frame: Frame | None = None) -> Plan:
    """Generate a plan from the seed, keeping the settings that ``frame`` fixes. Raises UnknownStrategy."""
    strategy = STRATEGIES.get(name)
    if strategy is None:
        hint = did_you_mean(name, STRATEGIES)
        raise UnknownStrategy(f"unknown strategy {name!r}{hint}; the strategies are: {', '.join(STRATEGIES)}")
    frame = frame or Frame()
    plan = strategy.load().generate(seed, frame)
    if frame.reads is not None:
        plan = with_reads(plan, frame.reads)
    if frame.limits is None and not plan.steps:  # a plan with steps promises no progress
        plan = msgspec.structs.replace(plan, limits=sufficient_limits(plan.workload, plan.limits))
    if frame.workload is None and not plan.steps:
        plan = msgspec.structs.replace(plan, workload=servable_load(plan))
    if frame.workload is None and not frame.real_time:
        plan = frame.with_load(plan, max_waiting=SHORT_BACKLOG)
    validate(plan, f"the plan of strategy {name!r}, seed {seed}")
    return plan
