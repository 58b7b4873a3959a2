"""A strategy's entry in a catalogue, which describes it without importing it."""

from collections.abc import Callable
from typing import NamedTuple, Protocol

lazy from nemesis.plan import Plan
lazy from nemesis.strategies.frame import Frame


class PlanGenerator(Protocol):
    """The module of a strategy."""

    def generate(self, seed: int, frame: Frame) -> Plan: ...


class Strategy(NamedTuple):
    name: str
    about: str
    load: Callable[[], PlanGenerator]
    """Returns its module, which a ``lazy import`` loads only then."""
    weight: float = 0.0
    """Its weight in the portfolio. With 0 it runs only when requested by name."""
