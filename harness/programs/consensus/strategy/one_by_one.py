"""Generates faults that come one at a time, as they do in real time."""

from collections.abc import Sequence
from itertools import cycle, product

from msgspec.structs import replace

from nemesis.draws import sample, stream
from nemesis.faults import KINDS, KINDS_ON_CHILD, Fault, Trait, has_trait
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import MILLISECOND, SECOND
from nemesis.targets.child_processes import ANY, CHILD
from nemesis.tolerance.fault_model import FaultModel

LEAST_SLOTS = 5
SLOT_NS = 2500 * MILLISECOND
"""The usual time for one fault and its aftermath, if they come one by one."""


def one_by_one(model: FaultModel, kinds: Sequence[str], seed: int, duration_ns: int) -> tuple[Fault, ...]:
    """Each kind hits each role at least once, with calm in between. The crashes that last come at the end."""
    draw = stream(f"{seed}/one by one")
    turns = {role: cycle(sample(draw, nodes, len(nodes))) for role, nodes in model.roles.items()}
    crashable = model.crashable(seed)
    pairs = [(kind, role) for kind, role in product(kinds, model.roles) if _heals(model, kind, role)]
    victims = crash_stop_victims(model, crashable, draw()) if "kill" in kinds else []
    repeats = max(1, (max(LEAST_SLOTS, duration_ns // SLOT_NS) - len(victims)) // max(1, len(pairs)))
    passing = []
    for kind, role in sample(draw, pairs, len(pairs)) * repeats:
        allowed = crashable if has_trait(kind, Trait.RESTARTS) else model.nodes
        passing.append((kind, next(node for node in turns[role] if node in allowed)))
    hits = passing + [("kill", node) for node in victims]
    slot_ns = duration_ns // max(1, len(hits))
    faults = []
    for number, (kind, node) in enumerate(hits):
        length_ns = slot_ns // 2 if number < len(passing) else UNTIL_THE_END
        at_ns = number * slot_ns + min(slot_ns // 4, SECOND)
        faults.append(replace(on_agent(model, kind, node, at_ns, length_ns), scenario="one by one"))
    return tuple(faults)


def _heals(model: FaultModel, kind: str, role: str) -> bool:
    if has_trait(kind, Trait.RESTARTS):
        return model.roles[role][0] in model.restarting and model.max_down.get(role) != 0
    return not (model.is_one_program and KINDS[kind].device == "link")


def crash_stop_victims(model: FaultModel, crashable: Sequence[str], seed: float) -> list[str]:
    """As many as may die together, in random order."""
    if model.is_one_program:
        return [] if model.restarting else list(crashable)
    draw = stream(f"{seed}/victims")
    victims = []
    for role, nodes in model.roles.items():
        victims += sample(draw, [node for node in nodes if node in crashable], model.spare(role))
    return [node for node in sample(draw, victims, len(victims)) if node not in model.restarting]


def on_agent(model: FaultModel, kind: str, node: str, at_ns: int, length_ns: int) -> Fault:
    fault = Fault(kind, f"agent:{node}", at_ns, duration_ns=length_ns)
    if model.is_one_program and kind in KINDS_ON_CHILD:
        return replace(fault, process=CHILD + ANY)
    return fault
