"""Strategies: ways to make a plan from a seed. None is best for all bugs, so there is a portfolio of them.

Each strategy is one file with a function ``generate(seed, frame) -> Plan`` and one row, here or in a plug-in's table. Its
module is imported when first used. Equal seeds and frames give equal plans, on every machine and Python version.
"""

from __future__ import annotations

from importlib import import_module
from pathlib import Path

import msgspec

from harness.plugins.registry import PLUGINS
from nemesis.plan import Plan, validate
from nemesis.strategies.frame import Frame, as_can_be_served, room_for
from nemesis.strategies.names import released
from nemesis.strategies.ways_of_reads import with_reads
from nemesis.suggest import did_you_mean


class Strategy(msgspec.Struct, frozen=True):
    name: str
    about: str
    module: str
    weight: float
    """Share in the portfolio; 0: only when asked for by name."""


def _module_of(name: str, package: str) -> str:
    return f"{__name__ if Path(__file__).with_name(f'{name}.py').exists() else package}.{name}"


_FOR_ANY_SYSTEM = {
    "storm": "the default with --system: overlapping and chained faults, sized by the measured failover time. For "
    "the built-in Paxos, the same as outside",
    "outside": "for a system file: a fixed sequence of crashes, pauses, lossy links, partitions and power cuts",
    "boundaries": "for a system file: all nodes lose power at the 1st write after a start, at the 2nd write after a "
    "later start, and so on; odd seeds count syncs instead of writes",
    "rolling_upgrade": "for a system file: the default faults, while one node after the other is upgraded. The built-in "
    "Paxos has one version, and gets only the faults",
    "lost_disks": "for a system file: one node after the other loses its disk, and a new one takes its place",
}
STRATEGIES: dict[str, Strategy] = {
    name: Strategy(name, about, _module_of(name, plugin.strategy_package), weight)
    for plugin in PLUGINS
    for name, about, weight in plugin.strategies
} | {name: Strategy(name, about, f"{__name__}.{name}", 0.0) for name, about in _FOR_ANY_SYSTEM.items()}
WITH_OWN_LOAD = frozenset({"sizes", "heavy", "malformed", "epochs", "multi_ops"})
"""Strategies that are about what clients ask for, so no default load may take the place of theirs."""


class UnknownStrategy(ValueError):
    """No strategy has that name. The text lists the names there are."""


def generate(name: str, seed: int, frame: Frame | None = None) -> Plan:
    """The plan that the strategy makes from the seed. What ``frame`` gives is kept. Raises UnknownStrategy."""
    strategy = STRATEGIES.get(released(name))
    if strategy is None:
        raise UnknownStrategy(
            f"unknown strategy {name!r}{did_you_mean(name, STRATEGIES)}; the strategies are: {', '.join(STRATEGIES)}"
        )
    frame = frame or Frame()
    plan: Plan = import_module(strategy.module).generate(seed, frame)
    if frame.reads is not None:
        plan = with_reads(plan, frame.reads)
    if frame.limits is None:
        plan = msgspec.structs.replace(plan, limits=room_for(plan.workload, plan.limits))
    if frame.workload is None:
        plan = msgspec.structs.replace(plan, workload=as_can_be_served(plan))
    validate(plan, f"the plan of strategy {name!r}, seed {seed}")
    return plan
