"""Epochs: a plan of the portfolio whose clients want no operation that waited for another leader.

They ask for several operations at once (transactions, transfers), and bind most of these to the epoch that they know. So an
operation must be refused if its leader was replaced before it was executed.
"""

from __future__ import annotations

import msgspec

from harness.paxos.strategies.multi_ops import MIX
from nemesis.draws import choice, stream
from nemesis.plan import Plan
from nemesis.strategies import generate as generate_by_name
from nemesis.strategies.frame import Frame

SHARE = 0.02
"""Of the plans of the portfolio."""


def generate(seed: int, frame: Frame) -> Plan:
    plan = generate_by_name("portfolio", seed, frame)
    if frame.workload is None:
        plan = with_epochs(plan)
    return msgspec.structs.replace(plan, strategy="epochs")


def draws_epochs(plan: Plan, frame: Frame) -> bool:
    """Whether the portfolio's plan of this seed has epochs. Never if its load is given."""
    return frame.workload is None and plan.costs is None and stream(f"{plan.seed}/binds")() < SHARE


def with_epochs(plan: Plan) -> Plan:
    bound = choice(stream(f"{plan.seed}/epochs"), (0.5, 1.0, 1.0))
    return msgspec.structs.replace(plan, workload=msgspec.structs.replace(plan.workload, mix=dict(MIX), bound=bound))
