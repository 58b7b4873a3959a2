"""Declares a recipe for episodes, such as "election" or "crashed join", with what it needs and what it costs.

Such a recipe is a *scenario*. ``selection.py`` chooses among them.
"""

from collections.abc import Callable
from dataclasses import dataclass
from types import ModuleType
from typing import Any

from harness.programs.servers.storm.episode import Episode, Opening
from harness.programs.servers.storm.ladders import Ladder
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script
from nemesis.search_memory.parts import Part, Trait
from nemesis.search_memory.tuning import USUAL_COST

INTRICATE: tuple[Trait, ...] = (Trait.INTRICATE, Trait.MINORITY_DOWN)
COMPLETE: tuple[Trait, ...] = (Trait.SELF_CONTAINED, *INTRICATE)


@dataclass(frozen=True, kw_only=True)
class Scenario[Build](Part[Build]):
    """One thing that the search can play."""

    name: str
    cost: int = USUAL_COST
    """A guess at the cost of one episode, which holds until one has been measured."""
    ladder: Ladder | None = None
    """If the search must find out how many writes it needs: the lengths to try."""
    after: tuple[str, ...] = ()
    """The scenarios to play first, because it uses what they show."""
    untested: Callable[[Scene], bool] = lambda scene: True
    """Whether it has anything to test now."""
    model: str = ""
    """A public bug of the class that it looks for."""


Stimulus = Scenario[Callable[[Script], Opening]]
"""It writes only the event that upsets the system. ``composer.py`` adds the other parts of the episode."""
Playable = Scenario[Callable[[Scene], Episode]]


def scenario[Build](name: str, **fields: Any) -> Callable[[Build], Scenario[Build]]:
    """Declare the decorated function as a scenario."""
    return lambda build: Scenario(build, name=name, **fields)


def declared_in(*modules: ModuleType) -> dict[str, Scenario[Any]]:
    values = (value for module in modules for value in vars(module).values())
    return {value.name: value for value in values if isinstance(value, Scenario)}
