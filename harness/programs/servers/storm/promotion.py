"""Makes a chosen node the leader, because only a leader uses all of its state.

For example, a follower has installed a snapshot that lacks the clients' sessions. Nobody notices until that node leads.
A node that was deposed during an operator action is promoted too. The promotion is an episode of its own, because the
one before may have changed the members and the leader.
"""

from collections.abc import Sequence

from harness.programs.servers.storm.compaction import compacting_action
from harness.programs.servers.storm.episode import FOLLOW_UP, STIMULUS, Episode
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.parameters import Parameters
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import ISOLATE, Script, group
from nemesis.search_memory.kinds import ACTION
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import EVENLY, FIRST_EPISODES, FLASH, LONG_HEAD_START, SOMETIMES
from nemesis.targets.aliases import LEADER

PROMOTION = "promotion"
RECOVERY = "recovery"
FORMER_MEMBERS = "former members"


def is_promotion_due(scene: Scene, episode: Episode, *, had_effect: bool | None) -> bool:
    """``had_effect``: whether the episode has caused a state transfer; None if that is unknown."""
    if Trait.REBUILDS_STATE not in episode.traits or had_effect is False or scene.election() is None:
        return False
    if Trait.SWEPT in episode.traits:
        return False
    is_routine = scene.knowledge.tally(episode.stimulus).played > FIRST_EPISODES
    return not is_routine or scene.dice.chance(EVENLY)


def is_return_due(scene: Scene, episode: Episode) -> bool:
    """Whether a leader that the episode has deposed should lead again. An action may have left it in a rare state."""
    actions = {fault.params["name"] for fault in episode.faults if fault.kind == ACTION}
    if scene.election() is None:
        return False
    if actions <= {compacting_action(scene)}:  # a snapshot does not concern the leadership
        return False
    is_routine = scene.knowledge.tally(episode.stimulus).played > 1
    return not is_routine or scene.dice.chance(SOMETIMES)


def changed_members(episode: Episode, offer: Offer) -> list[str]:
    """The aliases of the nodes that the episode's stimulus adds or removes."""
    changes = {*offer.additions(), *offer.removals()}
    actions = (fault for fault in episode.faults if fault.kind == ACTION and fault.name == STIMULUS)
    return [action.target.removeprefix("agent:") for action in actions if action.params["name"] in changes]


def recovery(scene: Scene, node: str) -> Episode:
    """The node restarts before its next snapshot replaces what it has stored while catching up."""
    script = Script(scene, FOLLOW_UP)
    script.crash(node, FLASH)
    return Episode((RECOVERY,), script.opening(subject=node, grace_ns=0), tuple(script.faults))


def among_former_members(scene: Scene, node: str) -> Episode:
    """The node is left with the removed ones. If it has not learned of their removal, they elect a second leader."""
    script = Script(scene, FOLLOW_UP)
    elected_ns = scene.dice.patience_ns
    side = group(list(dict.fromkeys([node, *scene.cluster.removed])))
    script.add("partition", side, elected_ns + scene.dice.short_ns, params=ISOLATE)
    if script.faults:
        script.probe_all(scene.dice.short_ns, at_ns=elected_ns)
    return Episode((FORMER_MEMBERS,), script.opening(subject=node, grace_ns=0), tuple(script.faults))


def promotion(scene: Scene, node: str, peers: Sequence[str]) -> Episode:
    """Just enough voters restart, so that they follow no leader and their timers expire late. The others pause.

    The voters are the first of the ``peers``. They also miss some writes, which bars them from winning in most protocols.
    """
    script = Script(scene, FOLLOW_UP)
    count = len(scene.cluster.members) // 2
    voters, others = peers[:count], peers[count:]
    writing_ns = 0 if LEADER in voters else scene.dice.moment_ns
    crash = scene.kind("kill") or scene.crash_kind()  # after a power cut, the node's requests go into dead connections
    script.add(crash, group(voters), writing_ns + scene.dice.time(LONG_HEAD_START))
    kind = scene.kind("pause") or scene.kind("partition")
    if script.faults and kind:
        if writing_ns:
            script.light_writes(LEADER, writing_ns)
        limit_ns = scene.dice.patience_ns + scene.knowledge.restart_ns
        script.take_away(group(others), limit_ns, kind, ISOLATE, at_ns=writing_ns, until=scene.election())
        _separate(script, voters, limit_ns)
    return Episode((PROMOTION,), script.opening(subject=node, grace_ns=0), tuple(script.faults))


def _separate(script: Script, voters: Sequence[str], limit_ns: int) -> None:
    """The node may lose its head start, as when its first requests go into the voters' old connections.

    But a winner needs every vote, so no voter can win if the first one and the others do not reach each other.
    """
    if len(voters) > 1:
        cut: Parameters = {"way": "both", "peer": voters[0], "probability": 1.0}
        script.add("drop", group(voters[1:]), limit_ns, params=cut, until=script.scene.election())
