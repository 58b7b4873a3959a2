"""Chooses the next episode, and makes those rare that would repeat a known finding.

The package's docstring defines episodes and their parts. A *cause* is the set of faults that a finding needs.
"""

from nemesis.storm import tuning
from nemesis.storm.avoidance import acceptance, causes_in, site_of
from nemesis.storm.composer import compose
from nemesis.storm.episode import Episode
from nemesis.storm.memory import BASELINE, Memory
from nemesis.storm.scene import Scene
from nemesis.storm.traps import with_traps


def next_episode(scene: Scene) -> Episode:
    """Generate episodes until one is accepted. If none is, take the last, so that the search never stops."""
    memory = scene.knowledge.known
    for _ in range(tuning.REDRAWS):
        episode = compose(scene)
        if scene.dice.chance(acceptance(memory, episode) * preference(memory, episode)):
            break
        # A rejected site counts as tried. Otherwise it would stay the least tested one, and be chosen again and again.
        for cause in causes_in(memory, episode):
            for _kind, site in cause:
                scene.knowledge.note_miss(episode.stimulus, site)
    return with_traps(episode, scene)


def preference(memory: Memory, episode: Episode) -> float:
    """The chance that the episode is played, if the search prefers some lines.

    It is lower if the episode is known to reach none of them. Those of the steady load run in every episode, so they
    count only where a fault waits for them.
    """
    preferred = set(memory.preferred)
    if not preferred or episode.stimulus not in memory.observed:
        return 1.0
    reached = memory.sites.get(episode.stimulus, {}).keys() - memory.sites.get(BASELINE, {}).keys()
    awaited = {site_of(fault) for fault in episode.all_faults}
    return tuning.SOMETIMES if preferred.isdisjoint(reached | awaited) else 1.0
