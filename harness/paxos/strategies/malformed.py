"""Malformed: a portfolio plan whose clients also send requests that must be refused."""

from msgspec.structs import replace

from harness.paxos.strategies.script import base_plan
from nemesis.draws import stream
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame

SHARE = 0.04
"""The share of the portfolio's plans that include malformed requests."""


def generate(seed: int, frame: Frame) -> Plan:
    plan = base_plan(seed, frame)
    return replace(with_malformed(plan) if frame.workload is None else plan, strategy="malformed")


def draws_malformed(plan: Plan, frame: Frame) -> bool:
    """Whether the portfolio's plan of this seed has such requests. It never does if the caller fixed the workload."""
    return frame.workload is None and stream(f"{plan.seed}/malformed")() < SHARE


def with_malformed(plan: Plan) -> Plan:
    """Add malformed requests. Use a lower rate if the plan models processing costs, because some of them are long."""
    return replace(plan, workload=replace(plan.workload, malformed=0.5 if plan.costs is None else 0.02))
