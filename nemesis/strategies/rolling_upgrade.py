"""A strategy for ``--system``: the default faults, while the nodes are upgraded one by one."""

from __future__ import annotations

from msgspec.structs import replace

from nemesis.plan import Plan, Storm
from nemesis.strategies import storm
from nemesis.strategies.frame import Frame


def generate(seed: int, frame: Frame) -> Plan:
    plan = replace(storm.generate(seed, frame), strategy="rolling_upgrade")
    return plan if plan.built_in else replace(plan, storm=Storm(rolling_upgrade=True))
