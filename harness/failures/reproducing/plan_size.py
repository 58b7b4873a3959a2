"""What shrinking counts in a plan: its faults, or its steps if it has no clock."""

from nemesis.faults.verify import count_faults
from nemesis.plan import Plan


def size_of(plan: Plan) -> int:
    return len(plan.steps) or count_faults(plan.faults)


def unit_of(plan: Plan) -> str:
    return "step" if plan.steps else "fault"
