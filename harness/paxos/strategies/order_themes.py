"""The themes of the strategy message-orders: each says which features, limits and moves a plan uses.

A plan that used everything would rarely do the same thing twice, and most bugs need that: three partial leaders, or two
crashes of one node. So a plan has one theme, or a blend of two (swarm testing, Groce et al. 2012).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from typing import Any

from nemesis.draws import Draw, choice, weighted
from nemesis.plan.clockless_steps import POWER_CUTS

BLENDED = 0.2
"""The share of plans that have two themes."""


@dataclass(frozen=True)
class Theme:
    """A plan picks one entry of each tuple."""

    weight: float
    moves: Mapping[str, float]
    """The relative frequency of each move of ``order_moves.py``."""
    steps: tuple[int, int] = (18, 30)
    """The fewest and the most steps."""
    completed: tuple[float, ...] = (0.7, 0.9)
    """The share of steps in which a quorum talks until it has nothing more to say."""
    rounds: tuple[int, ...] = (1, 1, 2, 2, 3, 4)
    """After how many rounds the other steps end. A proposal needs one to be accepted, and two to be chosen."""
    election_rounds: tuple[int, ...] = (1, 2, 3, 4, 4, 4)
    """The same for elections. After two a candidate leads, and after four it has closed the slots that it inherited."""
    at_old_leader: float = 0.1
    """The share of requests and heartbeats at the previous leader, which may not know that it was replaced."""
    victim: tuple[tuple[str, ...], ...] = (("ordinary",),)
    """The conditions between which one node changes: ``ordinary``, ``present`` in every step, ``away``, or ``slow`` to sync."""
    crashes: tuple[tuple[str, ...], ...] = (("kill", "lost"),)
    answered: tuple[float, ...] = (0.9,)
    """The share of steps whose replies reach the clients."""
    stragglers: tuple[float, ...] = (0.0, 0.3, 0.7)
    """The share of steps in which old messages arrive among the new."""
    voters: tuple[int, ...] = (3, 3, 3, 3, 3, 3, 3, 3, 4, 5)
    """Three nodes show most bugs, at half the cost of five."""
    deployment: tuple[str, ...] = ("collapsed", "collapsed", "collapsed", "classic")
    spares: tuple[int, ...] = (0,)
    reads: tuple[str, ...] = ("log", "log", "log", "index")
    limits: Mapping[str, tuple[int, ...]] = field(default_factory=dict)
    """Replaces entries of ``LIMITS``."""


LIMITS = {
    "window": (2, 3, 4, 8),
    "batch_commands": (1, 1, 1, 4),
    "snapshot_every": (0, 0, 0, 2, 4),
    "keep_slots": (0, 2, 8),
    "page_bytes": (128, 4096, 4096),
    "max_sessions": (4096,),
}

THEMES = {
    "leaders": Theme(
        weight=2.4,
        moves={"term": 3.0, "elect": 0.7, "duel": 0.5, "request": 1.5, "tick": 0.2, "late": 0.5, "repeat": 0.2},
        completed=(0.0, 0.0, 0.25),
        rounds=(1, 1, 1, 2),
        election_rounds=(1, 2, 2, 2, 3, 3, 3, 4),
        answered=(0.0, 0.5),
        limits={
            "window": (3, 8, 8, 8),
            "batch_commands": (1,),
            "snapshot_every": (0, 0, 0, 0, 2),
            "keep_slots": (8,),
            "page_bytes": (64, 4096, 4096, 4096, 4096),
        },
    ),
    # Only with more than three voters can a leader and a follower vote for a value that is never chosen.
    "minorities": Theme(
        weight=1.8,
        moves={"term": 1.5, "request": 5.0, "tick": 0.2, "late": 0.2, "repeat": 0.6},
        completed=(0.5, 0.8),
        rounds=(2,),
        election_rounds=(2, 4, 4, 4),
        answered=(0.0, 0.5),
        at_old_leader=0.25,
        stragglers=(0.5, 1.0),
        voters=(4, 5, 5, 5),
        deployment=("collapsed",) * 5 + ("classic",),
        limits={"window": (4, 8), "snapshot_every": (0, 0, 0, 3), "keep_slots": (8,), "page_bytes": (4096,)},
    ),
    "power cuts": Theme(
        weight=1.0,
        moves={"elect": 0.7, "request": 3.0, "tick": 0.5, "crash": 3.0, "repeat": 1.0},
        completed=(0.2, 0.5),
        victim=(("slow",), ("slow", "slow", "present"), ("slow", "present", "ordinary")),
        limits={"window": (4, 8)},
        crashes=(("scattered",), POWER_CUTS, ("kill", "lost"), ("kill", *POWER_CUTS)),
    ),
    "catch-up": Theme(
        weight=1.3,
        moves={"elect": 0.5, "request": 3.0, "visit": 2.5, "late": 0.5, "crash": 0.8},
        victim=(("away",), ("away", "away", "present"), ("away", "slow")),
        limits={"snapshot_every": (1, 2, 3), "keep_slots": (0, 0, 1), "page_bytes": (16, 32, 64, 4096)},
    ),
    "failing disks": Theme(
        weight=1.6,
        moves={"elect": 0.5, "request": 4.0, "disk_error": 1.0, "crash": 1.0},
        steps=(10, 18),
        victim=(("present",),),
        crashes=(("corrupt",), ("corrupt", "kill"), ("lost",)),
    ),
    "lost disks": Theme(
        weight=1.8,
        moves={"elect": 1.0, "request": 1.5, "tick": 3.0, "late": 1.0, "crash": 1.5},
        steps=(15, 24),
        victim=(("present",), ("present", "present", "slow", "away")),
        crashes=(("wipe",), ("wipe", "lost"), ("corrupt-newest", "wipe", "kill")),
        deployment=("collapsed",) * 7 + ("classic",),
        limits={"window": (1, 2, 3)},
    ),
    "members": Theme(
        weight=0.8,
        moves={"elect": 1.0, "request": 1.5, "tick": 1.0, "late": 0.5, "members": 2.0, "crash": 0.2},
        deployment=("collapsed",),
        steps=(9, 15),
        answered=(1.0,),
        at_old_leader=0.35,
        victim=(("ordinary",), ("away", "away", "ordinary")),
        spares=(0, 1),
        limits={"window": (1, 2, 3)},
    ),
    "clients": Theme(
        weight=0.8,
        moves={"elect": 1.0, "request": 4.0, "retry": 3.0, "give_up": 0.5, "tick": 0.3, "late": 0.5, "repeat": 0.5},
        completed=(0.4, 0.8),
        answered=(0.6, 0.8),
        rounds=(1, 2, 2, 5, 6, 6),
        at_old_leader=0.2,
        victim=(("ordinary",), ("away", "away", "ordinary")),
        reads=("log", "index"),
        limits={"max_sessions": (1, 2, 4096)},
    ),
}
DEPOSED_LEADERS = Theme(
    weight=0.0,
    moves={"deposed": 3.0, "request": 1.0, "late": 0.3},
    completed=(0.9, 1.0),
    at_old_leader=0.0,
    stragglers=(0.0, 0.0, 0.3),
    deployment=("collapsed",) * 7 + ("classic",),
    limits={"window": (4, 8), "keep_slots": (0, 8, 8)},
)
DEPOSED_SHARE = 0.06
"""The share of plans with that theme. It is chosen apart from the others, so that their seeds keep their plans."""


def choose_theme(draw: Draw) -> Theme:
    weights = {name: theme.weight for name, theme in THEMES.items()}
    first = THEMES[weighted(draw, weights)]
    second = THEMES[weighted(draw, weights)]
    return _blend(first, second, draw) if draw() < BLENDED else first


def _blend(first: Theme, second: Theme, draw: Draw) -> Theme:
    """The moves of both themes, and each setting from one of them."""
    settings: dict[str, Any] = {one.name: getattr(choice(draw, (first, second)), one.name) for one in fields(Theme)}
    settings["moves"] = {**second.moves, **first.moves}
    settings["limits"] = {**second.limits, **first.limits}
    return Theme(**settings)
