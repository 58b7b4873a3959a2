"""Epochs: a portfolio plan whose clients bind most of their multi-key operations to an epoch.

Each new leader begins a new epoch. A bound operation must be refused if the leader changes before it is executed.
"""

from msgspec.structs import replace

from harness.paxos.strategies.multi_ops import MIX
from harness.paxos.strategies.script import base_plan
from nemesis.draws import choice, stream
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame

SHARE = 0.02
"""The share of the portfolio's plans that bind operations to epochs."""


def generate(seed: int, frame: Frame) -> Plan:
    plan = base_plan(seed, frame)
    if frame.workload is None:
        plan = with_epochs(plan)
    return replace(plan, strategy="epochs")


def draws_epochs(plan: Plan, frame: Frame) -> bool:
    """Whether the portfolio's plan of this seed has epochs. It never does if the caller fixed the workload."""
    return frame.workload is None and plan.costs is None and stream(f"{plan.seed}/binds")() < SHARE


def with_epochs(plan: Plan) -> Plan:
    bound = choice(stream(f"{plan.seed}/epochs"), (0.5, 1.0, 1.0))
    return replace(plan, workload=replace(plan.workload, mix=dict(MIX), bound=bound))
