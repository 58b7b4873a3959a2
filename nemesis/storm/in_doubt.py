"""Stimuli that interrupt writes at every stage of their way, so that the nodes cannot know how they end.

A node may then report a failure for a write that takes effect, or send it again although it has taken effect.
"""

from nemesis.aliases import LEADER
from nemesis.storm.episode import Opening
from nemesis.storm.script import DEAF, Script, group
from nemesis.storm.tuning import FLASH, NORMAL, SHORT

LOSSES = ("kill", "partition", "pause", "power")


def writes_in_doubt(script: Script) -> Opening:
    """The leader is lost. In a partition it only gets nothing, so that it has to give up writes that survive."""
    scene = script.scene
    kind = scene.take_turns("loss", {kind: NORMAL for kind in LOSSES if scene.has(kind)})
    script.fill_pipeline()
    script.depose(LEADER, SHORT, kind, shape=DEAF)
    if election := scene.election():
        script.probe_all(SHORT, on=election)
    return script.opening(subject=LEADER, grace_ns=0)


def busy_shutdown(script: Script) -> Opening:
    """Nodes are asked to stop. That runs code which no crash reaches, and which must deal with the open requests."""
    cluster = script.cluster
    nodes = script.scene.take_turns(
        "stopped", {group(cluster.members): NORMAL, LEADER: NORMAL, cluster.follower: NORMAL}
    )
    script.fill_pipeline()
    script.add("terminate", nodes, FLASH)
    return script.opening(subject=LEADER, grace_ns=0)
