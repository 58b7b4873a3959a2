"""Makes small changes to a plan that has reached a rare line.

The seed stays, so the run is the same up to the first change, and often reaches the line again in another situation.
No disk is damaged and no clock is wrong beyond what the plan had, because the protocol tolerates only so much of that.
"""

from random import Random

from msgspec.structs import replace

from nemesis.plan import Plan, members
lazy from nemesis.faults import Fault
lazy from nemesis.plan.clockless_steps import Step

MAX_CHANGES = 3
MAX_STEPS = 80
MAX_ROUNDS = 6
_EXCHANGES = ("elect", "request", "retry", "tick", "late", "repeat")
"""The steps that only decide who hears what."""


def varied(plan: Plan, seed: int) -> Plan:
    random = Random(seed)
    for _ in range(random.randint(1, MAX_CHANGES)):
        if getattr(plan, "steps", ()):
            plan = replace(plan, steps=_varied_steps(plan, random))
        elif plan.faults:
            plan = replace(plan, faults=_varied_faults(plan, random))
        else:
            plan = replace(plan, seed=random.randrange(1 << 30))
    return plan


def _varied_steps(plan: Plan, random: Random) -> tuple[Step, ...]:
    steps = list(plan.steps)
    names = [name for name, _ in members(plan.cluster)]
    exchanges = [step for step in steps if step.do in _EXCHANGES]
    index = random.randrange(len(steps))
    change = random.choice(("delete", "insert", "insert", "edit", "edit"))
    if change == "delete" and len(steps) > 1:
        del steps[index]
    elif change == "insert" and exchanges and len(steps) < MAX_STEPS:
        steps.insert(index + 1, _edited(random.choice(exchanges), names, random))
    else:
        steps[index] = _edited(steps[index], names, random)
    return tuple(steps)


def _edited(step: Step, names: list[str], random: Random) -> Step:
    step = replace(step, seed=random.randrange(1 << 30))
    if step.do not in _EXCHANGES:
        return step
    if random.random() < 0.5:
        step = replace(step, peers=tuple(sorted(set(step.peers) ^ {random.choice(names)})))
    if random.random() < 0.5:
        step = replace(step, rounds=random.randint(0, MAX_ROUNDS))
    return step


def _varied_faults(plan: Plan, random: Random) -> tuple[Fault, ...]:
    """Move one fault's start or its end, by up to an election timeout."""
    faults = list(plan.faults)
    index = random.randrange(len(faults))
    fault = faults[index]
    shift_ns = round(random.uniform(-1, 1) ** 3 * plan.timing.election_timeout_ns)
    if fault.duration_ns > 0 and random.random() < 0.5:
        faults[index] = replace(fault, duration_ns=max(1, fault.duration_ns + shift_ns))
    elif fault.at_ns is None:
        faults[index] = replace(fault, after_ns=abs(fault.after_ns + shift_ns))
    else:
        faults[index] = replace(fault, at_ns=min(abs(fault.at_ns + shift_ns), plan.duration_ns - 1))
    return tuple(faults)
