"""A strategy for ``--system``: the default faults, while the nodes are upgraded one by one."""

from msgspec.structs import replace

from harness.programs.servers import storm
from nemesis.plan import Plan, Storm
from nemesis.strategies.frame import Frame


def generate(seed: int, frame: Frame) -> Plan:
    plan = replace(storm.generate(seed, frame), strategy="rolling_upgrade")
    if plan.storm is not None:
        return replace(plan, storm=Storm(rolling_upgrade=True))
    return plan
