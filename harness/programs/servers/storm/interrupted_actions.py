"""Scenarios that interrupt an operator action which rewrites a node's files, such as a compaction.

Such an action takes milliseconds, so a fault rarely meets it by chance. Each scenario waits for one of its steps:

* ``finished_action`` kills the node when the action is done, but its result is not yet stored;
* ``repeated_action`` kills the node halfway, and runs the action again on the leftover files;
* ``overtaken_action`` holds the action halfway, until a snapshot from the leader has replaced the node's state.
"""

from harness.programs.servers.storm.compaction import (
    action_steps,
    compacting_action,
    interruptible_actions,
    rewriting_actions,
)
from harness.programs.servers.storm.effects import STATE_WORDS
from harness.programs.servers.storm.episode import FOLLOW_UP, TRIGGER_NODE, Opening
from harness.programs.servers.storm.scenario import COMPLETE, scenario
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import ISOLATE, Script, group
from nemesis.faults import Fault
from nemesis.plan import SECOND
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import ACTION, STALL
from nemesis.search_memory.memory import SURGE
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import FLASH, LOW_COST, SMALLEST_CLUSTER
from nemesis.targets.aliases import LEADER
from nemesis.triggers import SAID, ordinal

LONGEST_WORK_NS = 10 * SECOND
"""How long a crash waits for the end of an action's work."""


def _announced_actions(scene: Scene) -> list[str]:
    """The actions that rewrite data, and have a log event of their own."""
    rewriting = rewriting_actions(scene)
    announced = (action for action in scene.cheap_actions() if action in scene.offer.log_events)
    return [action for action in announced if action in rewriting or STATE_WORDS.search(action)]


@scenario(
    "finished action",
    favoured=True,
    needs_all=(ACTION, "kill", "client_partition"),
    traits=COMPLETE,
    cost=LOW_COST,
    untested=lambda scene: bool(_announced_actions(scene)),
    model="etcd 17780",
)
def finished_action(script: Script) -> Opening:
    """Kill a follower as soon as it logs the event that has the action's name.

    The clients stay away meanwhile, because the next write would store what is missing.
    """
    scene, node = script.scene, script.cluster.follower
    action = scene.choose("action", _announced_actions(scene))
    script.writes_in_flight()
    script.act(action, node)
    script.add("client_partition", "all", LONGEST_WORK_NS, at_ns=tuning.IN_FLIGHT_NS, until=f"agent {node} started")
    # It stays down until the clients are away, or they would wait in vain for its start.
    script.add("kill", TRIGGER_NODE, 2 * tuning.IN_FLIGHT_NS, on=f"agent {node} {SAID}{action}")
    return script.opening(subject=node, grace_ns=0)


def _trigger_within(scene: Scene, action: str, node: str) -> str:
    """A trigger at one of the action's file operations. Later calls leave more behind, so they are favoured."""
    costs: dict[str, float] = {}
    late = []
    for site, calls in action_steps(scene, action).items():
        steps = [f"{ordinal(call + 1)} {site}" for call in range(calls)]
        costs |= dict.fromkeys(steps, 1 / scene.knowledge.reach(f"{ACTION} {action}", site))
        late += steps[calls // 2 :]
    nth, _, site = scene.choose(f"step of {action}", costs, late, cost=costs.__getitem__).partition(" ")
    return f"{nth} agent {node} {site}"


@scenario(
    "repeated action",
    favoured=True,
    needs_all=(ACTION, "kill"),
    traits=COMPLETE,
    untested=lambda scene: bool(interruptible_actions(scene)),
    model="etcd 11613",
)
def repeated_action(script: Script) -> Opening:
    """Each node is killed at another step, under load."""
    scene, dice = script.scene, script.dice
    action = scene.choose("action", interruptible_actions(scene))
    script.surge(LEADER, 2 * dice.moment_ns, at_ns=-dice.moment_ns, params=tuning.BUSY_WRITES)
    for node in script.cluster.members:
        script.add("kill", TRIGGER_NODE, FLASH, on=_trigger_within(scene, action, node))
        script.act(action, node)
    return script.opening(afterwards=_repeat(scene, action))


def _repeat(scene: Scene, action: str) -> tuple[Fault, ...]:
    """Other compactions come first, so that deleted data is really gone. A restart then reads the new files."""
    script = Script(scene, FOLLOW_UP)
    step_ns = scene.dice.short_ns
    members = group(scene.cluster.members)
    script.surge(LEADER, step_ns, params=tuning.BUSY_WRITES)
    for other in scene.cheap_actions():
        if other != action and STATE_WORDS.search(other):
            script.act(other, LEADER, at_ns=step_ns)
    script.act(action, members, at_ns=2 * step_ns)
    script.crash(members, FLASH, at_ns=3 * step_ns)
    return tuple(script.faults)


@scenario(
    "overtaken action",
    favoured=True,
    needs_all=(ACTION, STALL, "partition", "power", "surge"),
    min_nodes=SMALLEST_CLUSTER,
    traits=COMPLETE,
    unless=(Trait.ONE_PROCESSOR,),
    after=(SURGE,),
    untested=lambda scene: bool(interruptible_actions(scene)),
    model="etcd 20653",
)
def overtaken_action(script: Script) -> Opening:
    """Stall an action on a lagging follower while that installs a snapshot. A restart then shows what is on its disk."""
    scene, dice, node = script.scene, script.dice, script.cluster.follower
    action = scene.choose("action", interruptible_actions(scene))
    writing_ns = script.backlog_ns()
    cut_ns = writing_ns + dice.short_ns
    request_ns = cut_ns + scene.knowledge.restart_ns + dice.failover_ns
    held_ns = dice.short_ns + 2 * dice.patience_ns

    # The follower falls behind. It stays up, because after a restart it may refuse actions until it has caught up.
    script.add("partition", node, request_ns + dice.short_ns, params=ISOLATE)
    script.pile_up(writing_ns)
    if compaction := compacting_action(scene):
        script.act(compaction, LEADER, at_ns=writing_ns)

    # Its peers lose the missed entries from their memory and their connections, so they must send a snapshot.
    script.add("power", group(script.cluster.peers_of(node)), FLASH, at_ns=cut_ns, params={"unsynced": "lost"})

    # The action begins just before the partition ends.
    script.act(action, node, at_ns=request_ns)
    script.add(STALL, TRIGGER_NODE, held_ns, on=_trigger_within(scene, action, node), at_ns=request_ns)

    restart = Script(scene, FOLLOW_UP)
    restart.crash(node, FLASH)
    return script.opening(subject=node, afterwards=tuple(restart.faults))
