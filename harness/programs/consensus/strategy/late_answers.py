"""The faults that only a service with clients gets. They make retries, and answers from old knowledge.

A *late client message* takes longer than most clients wait, so the client retries a request that may have taken effect.
A late request may also arrive after its client has gone on to later ones.

A *deposed leader* cannot send, and hears everything late. So the replies to its last requests reach it when its successor
has already acknowledged writes, and the news of that successor comes later still.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.programs.consensus.strategy.program import Program, can_restart
from harness.programs.consensus.strategy.stage_faults import StageFaults, delayed, on_links, one_way
from harness.programs.consensus.strategy.stop_events import DECIDED
from nemesis.draws import Draw, choice
from nemesis.faults import Fault, Parameter
from nemesis.faults.fault import LONGEST_NS
from nemesis.faults.messages import ALL_CLIENTS
from nemesis.faults.partition import HELD, LOST
from nemesis.triggers.printed_steps import STEP

DEPOSED_LEADER = "a deposed leader hears old replies"
LATE_CLIENT_UNITS = 9
"""A takeover includes a client's wait for the old leader, so most of these delays are longer than that wait."""
HEARING_UNITS = (3.0, 7.0)
"""How late a deposed leader hears: from just under one takeover to two."""
SENDING_UNITS = 1.0
"""It still sends for up to so long, so that several replies are on their way."""
BELIEVING_UNITS = 2


def late_client_messages(program: Program, way: str, share: float) -> Iterator[Fault]:
    """``way``: ``in`` for the requests, ``out`` for the replies, or ``both``."""
    model = program.model
    if program.has_clients and not model.is_one_program:
        jitter_ns = min(LONGEST_NS, LATE_CLIENT_UNITS * program.scale.unit_ns)
        yield from on_links(
            model, "reorder", model.nodes, way, probability=share, jitter_ns=jitter_ns, peer=ALL_CLIENTS
        )


def can_depose(program: Program) -> bool:
    model = program.model
    can_delay = "delay" in model.kinds and bool(model.in_flight) and not model.is_one_program
    return program.has_clients and can_delay and bool(program.scale.pace.takeover_ns)


def deposed_leader(program: Program, turn: int, draw: Draw) -> list[Fault]:
    """In every second turn the others restart at once, and forget what was only in their memory, such as a lease."""
    faults = StageFaults(program, draw)
    unit_ns = program.scale.unit_ns
    restarts = can_restart(program.model) and turn % 2 == 1
    least, most = HEARING_UNITS
    late_ns = min(LONGEST_NS, int(unit_ns * (least + draw() * (most - least))))
    sending_ns = 0 if restarts else int(unit_ns * draw() * SENDING_UNITS)
    length_ns = late_ns + BELIEVING_UNITS * unit_ns
    params: dict[str, Parameter] = {"delay_ns": late_ns, "jitter_ns": 0, "way": "in"}
    stage = [Fault("delay", STEP + "proposer", trigger=DECIDED, duration_ns=sending_ns + length_ns, params=params)]
    mute = one_way(faults.cut(DECIDED, "proposer", "", choice(draw, (LOST, HELD)), length_ns), "mute")
    stage += delayed([replace(fault, until=None) for fault in mute], sending_ns)
    if restarts:
        stage += faults.restart(DECIDED, "rivals", after_ns=0)
    return [replace(fault, stage=1, scenario=DEPOSED_LEADER, wait_ns=unit_ns) for fault in stage]
