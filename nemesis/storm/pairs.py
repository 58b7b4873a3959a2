"""Stimuli that cover the simplest pairs of faults: one node is unavailable, and something else happens meanwhile.

The composer can produce each of these pairs, but only as one of thousands of combinations, and mostly with further
faults that hide its effect. Here they are tried in turn, each in a short episode.
"""

from nemesis.aliases import LEADER
from nemesis.draws import sample
from nemesis.storm import tuning
from nemesis.storm.episode import WHOLE_EPISODE, Opening
from nemesis.storm.kinds import ACTION, CRASHES, ERRORS, OUTAGES
from nemesis.storm.scenario import INTRICATE, scenario
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script, group
from nemesis.storm.tuning import (
    BEYOND_FAILOVER,
    BRIEF,
    CENTRAL,
    FLASH,
    MAJOR,
    MEDIUM,
    MINOR,
    NEVER,
    NORMAL,
    SHORT,
    SMALLEST_CLUSTER,
    USUALLY,
)

_FOLLOWER_WITH_ACTIONS = "follower, actions"
_LEADER_WITH_ACTIONS = "leader, actions"
_CLOCK_BACK = "leader, clock back"
_CLOCKS_AHEAD = "leader, other clocks ahead"
_ERROR_WEIGHTS = {"sync_error": CENTRAL, "disk_full": NORMAL, "io_error": NORMAL}
"""A failed sync is the hardest to handle, because a retry succeeds."""


@scenario("eventful absence", needs=(ACTION, "clock_jump"), min_nodes=SMALLEST_CLUSTER, traits=INTRICATE)
def eventful_absence(script: Script) -> Opening:
    """Operators act on an unavailable node, or wall clocks step while the leader is cut off."""
    scene, dice = script.scene, script.dice
    pair = scene.take_turns("pair", _pairs(scene))
    gentle = tuple(kind for kind in OUTAGES if kind not in CRASHES)
    if pair == _FOLLOWER_WITH_ACTIONS:
        node = script.cluster.follower
        busy_ns = _run_actions(script, node)
        # The actions time out meanwhile. A node that was only cut off may start an election, which would clear their state.
        script.take_away(node, busy_ns + dice.time(BEYOND_FAILOVER), _outage(scene, pair, (*CRASHES, *gentle)))
        return script.opening(subject=node)
    # A leader that crashes forgets whatever happens to it.
    script.depose(LEADER, MEDIUM, _outage(scene, pair, gentle))
    script.probe_all(dice.moment_ns, at_ns=-dice.moment_ns)  # it may hold a lease only while it has requests
    if event := scene.election():
        script.probe_all(dice.short_ns, on=event)
    if pair == _LEADER_WITH_ACTIONS:
        _run_actions(script, LEADER)
    else:
        _step_clocks(script, back=pair == _CLOCK_BACK)
    return script.opening(subject=LEADER)


def _pairs(scene: Scene) -> dict[str, float]:
    has_actions, has_clocks = scene.has(ACTION), scene.has("clock_jump")
    return {
        _FOLLOWER_WITH_ACTIONS: NORMAL if has_actions else NEVER,
        _CLOCK_BACK: NORMAL if has_clocks else NEVER,
        _LEADER_WITH_ACTIONS: MINOR if has_actions else NEVER,
        _CLOCKS_AHEAD: MINOR if has_clocks else NEVER,
    }


def _outage(scene: Scene, pair: str, among: tuple[str, ...]) -> str | None:
    weights = {kind: scene.kinds[kind] for kind in among if scene.has(kind)}
    return scene.take_turns(f"outage of {pair}", weights) if weights else None


def _run_actions(script: Script, absent: str) -> int:
    """Start several actions, most of them on the absent node. Returns when the last one starts."""
    dice = script.dice
    # Squaring leaves out most of the actions that are expensive, or that must be undone.
    names = [name for name, weight in script.scene.action_weights().items() if dice.chance(weight**2)]
    at_ns = 0
    for name in sample(dice.draw, names, tuning.ALTERNATIVES):
        at_ns += dice.time(BRIEF)
        subject = script.scene.take_turns(f"subject of {name} without {absent}", {absent: CENTRAL, "": NORMAL})
        script.act(name, subject, at_ns=at_ns)
        is_lasting = script.scene.offer.has_undo(name) or script.scene.offer.is_undo(name)
        if subject == absent != LEADER and not is_lasting:
            # A request to the absent node may simply fail, whereas the leader may choose that node, as for a handover.
            script.act(name, LEADER, at_ns=at_ns)
    return at_ns


def _step_clocks(script: Script, *, back: bool) -> None:
    """A lease on the wall clock breaks in two ways: its holder's clock steps back, or those of its grantors ahead."""
    dice = script.dice
    longest_ns = tuning.LONGEST_CLOCK_JUMP_NS
    step_ns = dice.time_between(min(dice.patience_ns, longest_ns), longest_ns)
    nodes = [LEADER] if back else script.cluster.followers
    offset_ns = -step_ns if back else step_ns
    for node in nodes:
        script.add("clock_jump", node, WHOLE_EPISODE, at_ns=dice.time(BRIEF), params={"offset_ns": offset_ns})


@scenario(
    "needed disk fails",
    weight=MAJOR,
    needs=ERRORS,
    min_nodes=SMALLEST_CLUSTER,
    traits=INTRICATE,
    after=("large batch",),
)
def needed_disk_fails(script: Script) -> Opening:
    """A disk fails, and its node takes writes that a minority misses. It then restarts, and must supply those writes to
    the minority without the help of the other nodes.

    If the minority leaves first, the failed writes themselves depend on that disk. If it leaves afterwards, the others
    keep committing while the disk is slow, so that the failure hits a backlog of several pages.
    """
    scene, dice, cluster = script.scene, script.dice, script.cluster
    kind = scene.take_turns("error", {kind: weight for kind, weight in _ERROR_WEIGHTS.items() if scene.has(kind)})
    node = scene.choose(f"disk of {kind}", {cluster.follower: MAJOR, LEADER: NORMAL})
    error_ns = dice.time(MEDIUM)
    if scene.choose(f"minority at {kind}", {"leaves first": NORMAL, "leaves afterwards": NORMAL}) == "leaves first":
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
