"""A scenario in which connections go silent while both ends stay up, as behind a firewall that has forgotten them."""

from harness.programs.servers.storm.episode import Opening
from harness.programs.servers.storm.parameters import Parameters
from harness.programs.servers.storm.scenario import COMPLETE, scenario
from harness.programs.servers.storm.script import Script
from nemesis.recovery.verification import DEAD_CONNECTION_NS
from nemesis.search_memory.kinds import WITHHOLD
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import SMALLEST_CLUSTER
from nemesis.targets.aliases import LEADER
from nemesis.triggers import VERIFIED


@scenario(
    "dead connections",
    needs=(WITHHOLD,),
    min_nodes=SMALLEST_CLUSTER,
    traits=COMPLETE,
    unless=(Trait.RELIABLE_LINKS,),
    model="Open vSwitch 14b2b0aad",
)
def dead_connections(script: Script) -> Opening:
    """The open connections to one node go silent, as behind a firewall that has forgotten them, while new ones work.

    The program must notice that and connect again. The fault ends as soon as all nodes serve.
    """
    scene, dice = script.scene, script.dice
    node = scene.take_turns("silenced", (script.cluster.follower, LEADER))
    window_ns = dice.failover_ns // 2
    params: Parameters = {"window_ns": window_ns, "senders": "silence"}
    limit_ns = 2 * (scene.offer.outage_limit_ns + DEAD_CONNECTION_NS)  # the verification's own limit comes first
    script.add(WITHHOLD, node, limit_ns, params=params, until=VERIFIED, least_ns=window_ns + dice.failover_ns)
    script.probe_all(window_ns)  # only connections in use go silent
    return script.opening(subject=node, grace_ns=0)
