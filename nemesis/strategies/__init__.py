"""Strategies: ways to make a plan from a seed. No single one finds all bugs, so a portfolio mixes them.

Each strategy is a file with a function ``generate(seed, frame) -> Plan``, plus an entry in the table here or in a
plug-in. Its module is imported on first use. Equal seeds and frames (fixed settings) give equal plans on every machine
and Python version.
"""

from collections.abc import Collection, Iterator
from importlib import import_module
from pathlib import Path

import msgspec

from harness.plugins.registry import PLUGINS
from nemesis.draws import Draw, weighted
from nemesis.plan import SHORT_BACKLOG, Plan, validate
from nemesis.strategies.frame import Frame, servable_load, sufficient_limits
from nemesis.strategies.read_modes import with_reads
from nemesis.suggest import did_you_mean


class Strategy(msgspec.Struct, frozen=True):
    name: str
    about: str
    module: str
    weight: float
    """Its weight in the portfolio. With 0 it runs only when requested by name."""


def _module_of(name: str, package: str) -> str:
    """A strategy's module. Its file has the strategy's name, and is in this package or in the plug-in's."""
    file = name.replace("-", "_")
    if Path(__file__).with_name(f"{file}.py").exists():
        return f"{__name__}.{file}"
    return f"{package}.{file}"


FOR_ANY_SYSTEM = {
    "storm": "the default with --system: overlapping and chained faults, sized by the measured failover time. For "
    "the built-in Paxos, the same as fixed-scenarios",
    "fixed-scenarios": "for a system file: a fixed sequence of crashes, pauses, lossy links, partitions and power cuts",
    "crash-at-each-write": "for a system file: all nodes lose power at the 1st write after a start, at the 2nd write "
    "after a later start, and so on; odd seeds count syncs instead of writes",
    "rolling_upgrade": "for a system file: the default faults, while one node after the other is upgraded. The "
    "built-in Paxos has one version, and gets only the faults",
    "lost_disks": "for a system file: one node after the other loses its disk, and a new one takes its place",
}
"""The strategies that need no knowledge of a protocol or its timing, with their descriptions."""


def _all_strategies() -> Iterator[Strategy]:
    for plugin in PLUGINS:
        for name, entry in plugin.strategies.items():
            module = _module_of(name, plugin.strategy_package)
            yield Strategy(name, entry.about, module, entry.weight)
    for name, about in FOR_ANY_SYSTEM.items():
        yield Strategy(name, about, _module_of(name, __name__), weight=0.0)


STRATEGIES: dict[str, Strategy] = {strategy.name: strategy for strategy in _all_strategies()}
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
    plan: Plan = import_module(strategy.module).generate(seed, frame)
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
