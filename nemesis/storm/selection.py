"""Chooses the next episode: a fresh one or a mutation from the corpus, and rarely one that repeats a known finding."""

from nemesis.draws import weighted
from nemesis.storm import corpus, tuning
from nemesis.storm.avoidance import acceptance, causes_in
from nemesis.storm.composer import compose
from nemesis.storm.dice import clamp
from nemesis.storm.episode import Episode
from nemesis.storm.memory import BRED
from nemesis.storm.mutations import breed
from nemesis.storm.scene import Scene
from nemesis.storm.sweeps import with_ambush


def next_episode(scene: Scene) -> Episode:
    memory = scene.knowledge.known
    for _ in range(tuning.REDRAWS):
        episode = _from_corpus(scene) or compose(scene)
        if scene.dice.chance(acceptance(memory, episode)):
            break
        for cause in causes_in(memory, episode):
            for _, site in cause:  # or the site would stay the least tested one, and be chosen again and again
                scene.knowledge.note_miss(episode.stimulus, site)
    if episode.stimulus not in memory.observed:
        return episode
    ambushed = with_ambush(episode, scene)
    return ambushed if causes_in(memory, ambushed) == causes_in(memory, episode) else episode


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
