"""Stimuli that interrupt writes at every stage of their way, so that the nodes cannot know how they end.

A node may then report a failure for a write that takes effect, or send it again although it has taken effect.
"""

from harness.programs.servers.storm.episode import Opening
from harness.programs.servers.storm.scenario import COMPLETE, scenario
from harness.programs.servers.storm.script import DEAF, MUTE, Script, group
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import IN_FLIGHT_NS, PAIR, SHORT, SMALLEST_CLUSTER, WAITING_READS
from nemesis.targets.aliases import LEADER

LOSSES = ("kill", "partition", "pause", "power")
_LOSSES = {
    "kill": ("kill", None),
    "mute": ("partition", MUTE),
    "deaf": ("partition", DEAF),
    "pause": ("pause", None),
    "power": ("power", None),
}


@scenario(
    "writes in doubt",
    needs=LOSSES,
    min_nodes=PAIR,
    traits=COMPLETE,
    unless=(Trait.NO_FAILOVER, Trait.NO_SURGES),
)
def writes_in_doubt(script: Script) -> Opening:
    """The leader is lost.

    If it only gets nothing, it has to give up writes that survive. If it only sends nothing, it acknowledges writes
    that its successor does not know to be committed.
    """
    scene = script.scene
    loss = scene.take_turns("loss", [name for name, (kind, _) in _LOSSES.items() if scene.has(kind)])
    kind, shape = _LOSSES[loss]
    script.fill_pipeline()
    script.depose(LEADER, SHORT, kind, shape=shape)
    if election := scene.election():
        script.probe_all(SHORT, on=election)
        if shape == MUTE:
            _read_before_first_commit(script, election)
    return script.opening(subject=LEADER, grace_ns=0)


def _read_before_first_commit(script: Script, election: str) -> None:
    """The successor can confirm its leadership sooner than commit, because its voters lag and sync slowly."""
    dice = script.dice
    if len(script.cluster.members) >= SMALLEST_CLUSTER:
        lead_ns = 2 * IN_FLIGHT_NS
        script.add("partition", group(script.cluster.minority), lead_ns, at_ns=-lead_ns, params=DEAF)
    followers = group(script.cluster.followers)
    script.add("slow_sync", "others", dice.moment_ns, on=election, params={"delay_ns": IN_FLIGHT_NS})
    script.surge(followers, dice.moment_ns, on=election, params=WAITING_READS)
