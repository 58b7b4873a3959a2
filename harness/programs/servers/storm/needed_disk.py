"""A scenario in which the cluster depends on a disk that has failed.

A failed sync on one node usually does no visible harm, because its peers have the same writes. Here a minority misses
those writes, and must then get them from that node alone.
"""

from harness.programs.servers.storm.episode import Opening
from harness.programs.servers.storm.scenario import INTRICATE, scenario
from harness.programs.servers.storm.script import Script, group
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import CRASHES, ERRORS
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import FLASH, MEDIUM, SHORT, SMALLEST_CLUSTER, USUALLY
from nemesis.targets.aliases import LEADER

_HARDEST_FIRST = ("sync_error", "disk_full", "io_error")
"""A failed sync is the hardest to handle, because a retry succeeds."""


@scenario(
    "needed disk fails",
    needs=ERRORS,
    min_nodes=SMALLEST_CLUSTER,
    traits=INTRICATE,
    after=("large batch",),
    unless=(Trait.UNREPLICATED,),
    model="ovsdb-sync-error",
)
def needed_disk_fails(script: Script) -> Opening:
    """A disk fails, and its node takes writes that a minority misses. It then restarts, and must supply those writes to
    the minority without the help of the other nodes.

    If the minority leaves first, the failed writes themselves depend on that disk. If it leaves afterwards, the others
    keep committing while the disk is slow, so that the failure hits a backlog of several pages.
    """
    scene, dice, cluster = script.scene, script.dice, script.cluster
    kind = scene.take_turns("error", [kind for kind in _HARDEST_FIRST if scene.has(kind)])
    node = scene.choose(f"disk of {kind}", (cluster.follower, LEADER))
    error_ns = dice.time(MEDIUM)
    if scene.choose(f"minority at {kind}", ("leaves first", "leaves afterwards")) == "leaves first":
        leaves_ns = -tuning.IN_FLIGHT_NS
    else:
        leaves_ns = error_ns + dice.moment_ns
        _build_backlog(script, node, sync_ns=error_ns)
    restart_ns = error_ns + dice.moment_ns + dice.time(MEDIUM)

    script.add(kind, node, error_ns)
    script.fill_pages(error_ns)
    script.light_writes(LEADER, restart_ns)
    script.take_away(group(cluster.minority), restart_ns - leaves_ns, at_ns=leaves_ns)

    # After a kill, the page cache would still have what the disk has lost.
    script.add(scene.prefer("power", USUALLY, *CRASHES), node, FLASH, at_ns=restart_ns)
    helpers = [peer for peer in cluster.peers_of(node) if peer not in cluster.minority]
    script.take_away_until_served(group(helpers), SHORT, at_ns=restart_ns)
    return script.opening(subject=node)


def _build_backlog(script: Script, node: str, sync_ns: int) -> None:
    """Writes pile up during one slow sync. The next covers them all, and is half done when the stimulus begins."""
    lead_ns = sync_ns + sync_ns // 2
    script.add("slow_sync", node, lead_ns, at_ns=-lead_ns, params={"delay_ns": sync_ns})
    script.pile_up(sync_ns, at_ns=-lead_ns)
