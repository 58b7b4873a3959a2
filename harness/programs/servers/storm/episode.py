"""An episode as data: one fault scenario.

Its *stimulus* pushes the system out of its steady state, for example by cutting off the leader. Its *strike* is a fault
at one step of the system's reaction, and its *follow-up* exposes the damage. *Backgrounds* hold meanwhile.
"""

from typing import NamedTuple

import msgspec

from nemesis.faults import Fault
from nemesis.triggers import ENDED, FAULT, SAID, event_of
from nemesis.triggers.sites import PREFIXES

# The ``name`` of a fault says which part of its episode it belongs to.
BACKGROUND = "background"
STIMULUS = "stimulus"
STRIKE = "strike"
FOLLOW_UP = "follow-up"
LOAD = "load"

LATE_STRIKE = "late-strike"
"""A strike that stays armed during the verification, which is when nodes finish their recovery."""
AIMED = "aimed"
"""A cell of the table, or a crash of a new member. It stays armed during the verification, even if another fires."""
STRUCK = FAULT + STRIKE
"""The event that the strike has begun, for use as a trigger."""
RELEASED = STRUCK + ENDED
"""The event that the strike has ended. It releases the messages that it has withheld."""
WHOLE_EPISODE = -1
"""Placeholder duration of a background fault. The player sets the real one when the rest of the episode is over."""
TRIGGER_NODE = "it"
"""The target that means the node whose event has fired the fault's own trigger."""
STRUCK_NODE = "@struck"
"""The node that the strike has hit. The player fills it in, so only faults that it schedules later can use it."""


class Attempt(NamedTuple):
    """A stimulus tries this length for its effect (``ladders.py``)."""

    effect: str
    length_ns: int


class Opening(msgspec.Struct, frozen=True):
    """Where and when a stimulus leaves the system open to a strike."""

    window_ns: int
    """A strike without a trigger starts at a random time within this long after ``strike_ns``."""
    grace_ns: int
    """How long triggers are still awaited after the last fault has ended."""
    subject: str = ""
    """The node that the stimulus acts on, if there is one."""
    strike_ns: int = 0
    """When the strike is armed."""
    attempt: Attempt | None = None
    afterwards: tuple[Fault, ...] = ()
    """A stimulus that is played alone may bring its own follow-up: see ``Episode.after_recovery``."""
    variant: str = ""
    """If the stimulus has several ways to its goal: the chosen one, whose success is then counted separately."""


class Aim(NamedTuple):
    """What a strike is told."""

    kind: str
    """The fault kind to strike with."""
    opening: Opening
    context: str = ""
    """The stimulus with its background, which may reach more sites than the stimulus alone."""


class Hit(msgspec.Struct, frozen=True):
    """What a follow-up knows about the strike."""

    kind: str = ""
    """The fault kind; empty if the episode has no strike."""
    event: str = STRUCK
    """The event at which the strike does its damage. It belongs to the struck node."""
    repeats: bool = False
    """Whether every trigger may fire. Otherwise they are alternatives, and the first disarms the others."""
    nodes: tuple[str, ...] = ()
    """The struck nodes, if each has its own triggers."""


class Episode(msgspec.Struct, frozen=True):
    parts: tuple[str, ...]
    opening: Opening
    faults: tuple[Fault, ...]
    """Times count from the start of the stimulus, so a background has negative ones."""
    during_recovery: tuple[Fault, ...] = ()
    """Scheduled when the strike hits, or without a strike when ``faults`` are over. They may use ``STRUCK_NODE``."""
    after_recovery: tuple[Fault, ...] = ()
    """Scheduled after a first verification. They may use ``STRUCK_NODE`` and ``peer_aliases``."""
    hit: Hit = Hit()
    traits: tuple[str, ...] = ()
    stimulus: str = ""
    context: str = ""
    """The key under which reached sites are remembered: the stimulus, plus the background if there is one."""
    after_first_cell: tuple[Fault, ...] = ()
    """Scheduled as soon as a cell has struck."""
    scenario: str = ""
    """The scenario that pays for it; empty if the search has not chosen it."""

    @property
    def has_strike(self) -> bool:
        return bool(self.hit.kind)

    @property
    def all_faults(self) -> tuple[Fault, ...]:
        return self.faults + self.during_recovery + self.after_recovery

    @property
    def combination(self) -> str:
        """The main parts, which similar episodes share."""
        return f"{self.context}: {self.hit.kind}"


def stimulus_in(label: str) -> str:
    """The first part in a fault's ``scenario``, such as "3: election + late links"; "" if it has another form."""
    _number, _, parts = label.partition(": ")
    return parts.partition(" + ")[0]


def site_of(fault: Fault) -> str:
    """The site or declared log event that triggers the fault, or ""."""
    event = event_of(fault.trigger)
    return event if event.startswith((*PREFIXES, SAID)) else ""


def is_strike(fault: Fault) -> bool:
    return fault.name in (STRIKE, LATE_STRIKE)


def peer_aliases(members: int) -> list[str]:
    """Aliases for the members other than the struck node."""
    return [f"@peer{number}" for number in range(1, members)]
