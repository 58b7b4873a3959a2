"""Makes a node the leader after it has got its state from a snapshot.

Only a leader uses all of that state, such as the list of members or the clients' sessions. The promotion is an episode
of its own, because the one before may have changed the members and the leader.
"""

from collections.abc import Sequence

from nemesis.storm.episode import FOLLOW_UP, Episode
from nemesis.storm.memory import PLAYED
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.script import ISOLATE, Script, group
from nemesis.storm.tuning import EVENLY, HEAD_START, TRIES

PROMOTION = "promotion"


def is_promotion_due(scene: Scene, episode: Episode, *, had_effect: bool | None) -> bool:
    """``had_effect``: whether the episode has caused a state transfer; None if that is unknown."""
    if Trait.REBUILDS_STATE not in episode.traits or had_effect is False or scene.election() is None:
        return False
    is_routine = scene.knowledge.count(PLAYED + episode.stimulus) > TRIES
    return not is_routine or scene.dice.chance(EVENLY)


def promotion(scene: Scene, node: str, peers: Sequence[str]) -> Episode:
    """Just enough voters restart, so that they follow no leader and their timers expire late. The others pause.

    The voters are the first of the ``peers``.
    """
    script = Script(scene, FOLLOW_UP)
    voters = len(scene.cluster.members) // 2
    script.crash(group(peers[:voters]), HEAD_START)
    kind = scene.kind("pause") or scene.kind("partition")
    if script.faults and kind:
        limit_ns = scene.dice.patience_ns + scene.knowledge.restart_ns
        script.take_away(group(peers[voters:]), limit_ns, kind, ISOLATE, until=scene.election())
    return Episode((PROMOTION,), script.opening(subject=node, grace_ns=0), tuple(script.faults))
