"""Chooses the next episode: a fresh one or a mutation from the corpus, and rarely one that repeats a known finding.

The package's docstring defines episodes and their parts. A *cause* is the set of faults that a finding needs.
"""

from nemesis.draws import weighted
from nemesis.storm import corpus, tuning
from nemesis.storm.avoidance import acceptance, causes_in
from nemesis.storm.composer import compose
from nemesis.storm.dice import clamp
from nemesis.storm.episode import Episode
from nemesis.storm.memory import BRED
from nemesis.storm.mutations import breed
from nemesis.storm.scene import Scene
from nemesis.storm.traps import with_traps


def next_episode(scene: Scene) -> Episode:
    """The next episode of the search. ``scene`` describes the cluster and what the campaign has learned."""
    memory = scene.knowledge.known
    episode = _avoiding_known_causes(scene)
    if episode.stimulus not in memory.observed:
        return episode  # the first episode of a stimulus records its sites, which further faults would hide
    extended = with_traps(episode, scene)
    completes_a_cause = causes_in(memory, extended) != causes_in(memory, episode)
    return episode if completes_a_cause else extended


def _avoiding_known_causes(scene: Scene) -> Episode:
    """Generate episodes until one is accepted. If none is, take the last, so that the search never stops."""
    memory = scene.knowledge.known
    for _ in range(tuning.REDRAWS):
        episode = _from_corpus(scene) or compose(scene)
        if scene.dice.chance(acceptance(memory, episode)):
            break
        # A rejected site counts as tried. Otherwise it would stay the least tested one, and be chosen again and again.
        for cause in causes_in(memory, episode):
            for _kind, site in cause:
                scene.knowledge.note_miss(episode.stimulus, site)
    return episode


def _from_corpus(scene: Scene) -> Episode | None:
    """The corpus's share of the episodes grows with its energy and with its measured yield."""
    memory = scene.knowledge.known
    if not memory.use_corpus or memory.episodes < tuning.CORPUS_AFTER_EPISODES:
        return None
    energies = corpus.energies(scene)
    share = clamp(sum(energies.values()) * tuning.CORPUS_SHARE_PER_ENERGY, *tuning.CORPUS_SHARE)
    if not energies or not scene.dice.chance(share * scene.knowledge.yield_factor(BRED)):
        return None
    return breed(scene, weighted(scene.dice.draw, energies))
