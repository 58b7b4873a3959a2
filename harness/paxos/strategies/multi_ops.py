"""MultiOps: a portfolio plan with multi-key operations: transactions, transfers and random conditional commands."""

from msgspec.structs import replace

from harness.paxos.strategies.script import base_plan
from nemesis.draws import stream
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame

MIX = {"txn": 0.25, "bank": 0.25, "guarded": 0.5}
SHARE = 0.05
"""The share of the portfolio's plans that include multi-key operations."""


def generate(seed: int, frame: Frame) -> Plan:
    plan = base_plan(seed, frame)
    return replace(with_multi_ops(plan) if frame.workload is None else plan, strategy="multi_ops")


def draws_multi_ops(plan: Plan, frame: Frame) -> bool:
    """Whether the portfolio's plan of this seed has such operations. It never does if the caller fixed the workload."""
    return frame.workload is None and stream(f"{plan.seed}/at once")() < SHARE


def with_multi_ops(plan: Plan) -> Plan:
    """Make about half of the operations multi-key."""
    return replace(plan, workload=replace(plan.workload, mix=plan.workload.mix | MIX))
