"""Records what happened in an episode, such as whether its main fault hit, and charges its cost to its scenario."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field

from harness.programs.servers.storm.episode import Episode
from harness.programs.servers.storm.scene import Scene
from nemesis.search_memory import tuning
from nemesis.search_memory.memory import FRESH, Discovery, EpisodeRecord, Memory, Tally, Totals
from nemesis.triggers.sites import CODE


@dataclass
class Outcome:
    """The player fills this in while the episode runs."""

    seed: int
    scenario: str
    is_routine: bool
    """Whether it earns no credit: a measurement, a forced action, or a stimulus whose sites are all still new."""
    struck_node: int | None = None
    struck_sites: list[tuple[str, str]] = field(default_factory=list)
    """The fault kind and the site of each strike that has fired."""
    took_effect: bool = False
    """Whether its strike has hit, or without one, whether its stimulus has got to its last step."""
    aimed_strikes: int = 0
    restarts: int = 0
    operations: int = 0
    is_batched: bool = False
    """Whether most of those have come in groups."""
    bytes_sent: int = 0
    duration_ns: int = 0

    @property
    def cost(self) -> int:
        """An estimate of the processor time. A measured time would make campaigns unrepeatable."""
        idling = self.duration_ns // tuning.IDLE_NS_PER_OPERATION
        copying = self.bytes_sent // tuning.BYTES_PER_OPERATION
        serving = int(self.operations * tuning.BATCHED_COST) if self.is_batched else self.operations
        return serving + idling + copying + self.restarts * tuning.RESTART_COST


def _gain(discoveries: Sequence[Discovery]) -> float:
    """The yield of an episode. It is logarithmic, because one new behaviour brings many sites at once."""
    return math.log1p(len(discoveries))


def record_of(episode: Episode, outcome: Outcome, discoveries: Sequence[Discovery]) -> EpisodeRecord:
    new = [discovery.site for discovery in discoveries if discovery.is_new]
    new_lines = sum(site.startswith(CODE) for site in new)
    return EpisodeRecord(
        seed=outcome.seed,
        scenario=outcome.scenario,
        parts=episode.parts,
        combination=episode.combination,
        struck=tuple(outcome.struck_sites),
        duration_ns=outcome.duration_ns,
        operations=outcome.operations,
        cost=outcome.cost,
        new_sites=len(new) - new_lines,
        new_lines=new_lines,
        new_roles=len(discoveries) - len(new),
        gain=_gain(discoveries),
    )


def learn(scene: Scene, episode: Episode, outcome: Outcome, discoveries: Sequence[Discovery]) -> None:
    """Credit the episode's parts with its cost and yield."""
    knowledge = scene.knowledge
    if episode.scenario:
        tally = Tally(played=1, effects=int(outcome.took_effect), cost=outcome.cost)
        knowledge.note_scenario(episode.scenario, tally)
    if outcome.is_routine:
        return
    totals = Totals(episodes=1, cost=outcome.cost, gain=_gain(discoveries))
    knowledge.add(Memory(parts=dict.fromkeys((FRESH, *episode.parts), totals)))
