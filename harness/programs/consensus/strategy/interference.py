"""Faults on one thread or one connection, at the steps of a ballot.

A held thread has checked something, and acts on it when that is no longer true. A reset is the only way in which two
running nodes lose a message on TCP, and it makes an answer fail that comes late.
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from harness.programs.consensus.strategy.program import Program, can_restart
from harness.programs.consensus.strategy.stage_faults import Stage, StageFaults, lingering
from harness.programs.consensus.strategy.stop_events import DECIDED, SENT, any_send, nth
from nemesis.draws import Draw, between, choice
from nemesis.faults import Fault, Trait, has_trait
from nemesis.faults.interference import ONLY_NODES
from nemesis.faults.partition import HELD, LOST
from nemesis.triggers.printed_steps import QUORUM, STEP, VOTE

RESET_SHARE = 0.5
"""Of the stages of an episode."""
SENDS = 4
HELD_UNITS = (1, 5)
LINGER_UNITS = 2
"""By then, a deposed leader's other threads have heard of the new ballot."""
_WHILE_DEPOSED = "a thread is held while its node is cut off"
_ALONE = "a thread is held"
_BEFORE_CRASH = "a thread is held until its node crashes"


def steps_of(program: Program) -> tuple[str, ...]:
    """The printed steps that each instance has."""
    return (STEP + VOTE, STEP + QUORUM) if program.printed.votes else (DECIDED,)


def reset_at(trigger: str) -> Fault:
    return Fault("reset", "it", trigger=trigger, params=dict(ONLY_NODES))


def with_resets(program: Program, faults: Sequence[Fault], draw: Draw) -> list[Fault]:
    """Some stages of the episode also reset a connection of the agent that has fired them."""
    stages = {fault.stage: fault for fault in faults}
    chosen = [fault for fault in stages.values() if draw() < RESET_SHARE and "reset" in program.model.kinds]
    return sorted([*map(_reset_beside, chosen), *faults], key=lambda fault: fault.stage)


def _reset_beside(fault: Fault) -> Fault:
    reset = replace(reset_at(str(fault.trigger)), stage=fault.stage, scenario=fault.scenario)
    return replace(reset, wait_ns=fault.wait_ns, within_ns=fault.within_ns)


def lone_reset(program: Program, draw: Draw) -> list[Fault]:
    if "reset" not in program.model.kinds:
        return []
    reset = reset_at(choice(draw, (*steps_of(program), SENT)))
    return [replace(reset, stage=1, wait_ns=program.scale.unit_ns, scenario="a connection is reset")]


def held_thread(program: Program, draw: Draw) -> list[Fault]:
    """An episode that holds the thread which takes a step or sends a message, while the rest of its node goes on."""
    if "stall" not in program.model.kinds:
        return []
    trigger, lead_in = choice(draw, list(_moments(program, draw)))
    scenario, hold = choice(draw, list(_holds(program, trigger, draw)))
    stages = enumerate(filter(None, (lead_in, hold)), 1)
    numbered = (replace(fault, stage=number) for number, stage in stages for fault in stage)
    return [replace(fault, within_ns=program.scale.patience_ns, scenario=scenario) for fault in numbered]


def _moments(program: Program, draw: Draw) -> Iterator[tuple[str, Stage]]:
    """The trigger of a hold, and the stage that must come before it, if any.

    A step is mostly printed under a lock, so a hold there stops the whole node. The next message mostly begins a
    broadcast outside that lock. Other messages are mostly replies and heartbeats.
    """
    steps = steps_of(program)
    yield from ((step, []) for step in steps)
    yield nth(between(draw, 1, SENDS), any_send(program)), []
    if not program.model.is_one_program:
        scale = program.scale
        until_sent = StageFaults(program, draw).slow_links(steps[0], SENT, scale.reaction_ns, scale.patience_ns)
        yield from [(SENT, until_sent)] * 2


def _holds(program: Program, trigger: str, draw: Draw) -> Iterator[tuple[str, Stage]]:
    scale = program.scale
    faults = StageFaults(program, draw)
    held_ns = between(draw, *HELD_UNITS) * scale.unit_ns
    hold = Fault("stall", "it", trigger=trigger, duration_ns=held_ns)
    yield _ALONE, [hold]
    if program.model.is_one_program:
        return
    if can_restart(program.model):
        yield _BEFORE_CRASH, [hold, *faults.restart(trigger, "author", held_ns - scale.reaction_ns)]
    taken_over = nth(2, DECIDED)
    cut = faults.cut(trigger, "author", taken_over, choice(draw, (LOST, HELD)))
    if not any(has_trait(fault.kind, Trait.FREEZES) for fault in cut):
        until_deposed = [replace(hold, until=taken_over, duration_ns=scale.patience_ns)]
        yield from [(_WHILE_DEPOSED, lingering(until_deposed, LINGER_UNITS * scale.unit_ns) + cut)] * 2
