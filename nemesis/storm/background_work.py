"""Stimuli for work that runs beside a node's main loop: the rest of an action that has returned.

Such work takes milliseconds, and rarely meets a crash or a snapshot by chance. So these wait for it, or slow
one side down until the two overlap.
"""

from nemesis.aliases import LEADER
from nemesis.plan import SECOND
from nemesis.storm import tuning
from nemesis.storm.compaction import action_steps, compacting_action, interruptible_actions, rewriting_actions
from nemesis.storm.effects import STATE_WORDS
from nemesis.storm.episode import FOLLOW_UP, TRIGGER_NODE, Opening
from nemesis.storm.kinds import ACTION, STALL
from nemesis.storm.memory import SURGE
from nemesis.storm.parts import Trait
from nemesis.storm.scenario import COMPLETE, scenario
from nemesis.storm.scene import Scene
from nemesis.storm.script import ISOLATE, Script, group
from nemesis.storm.tuning import CENTRAL, FLASH, HIGH_COST, LOW_COST, NEVER, NORMAL, SMALLEST_CLUSTER
from nemesis.triggers import SAID

LONGEST_WORK_NS = 10 * SECOND
"""How long a crash waits for the end of an action's work."""


def _announced_actions(scene: Scene) -> list[str]:
    """The actions that rewrite data, and have a log event of their own."""
    rewriting = rewriting_actions(scene)
    announced = (action for action in scene.cheap_actions() if action in scene.offer.log_events)
    return [action for action in announced if action in rewriting or STATE_WORDS.search(action)]


@scenario(
    "finished action",
    weight=CENTRAL,
    needs_all=(ACTION, "kill", "client_partition"),
    traits=COMPLETE,
    cost=LOW_COST,
    untested=lambda scene: bool(_announced_actions(scene)),
    model="etcd 17780",
)
def finished_action(script: Script) -> Opening:
    """A node logs an action's event, and is killed before it can record that. Its peers get to finish.

    The clients stay away meanwhile, because the next write would store what is missing.
    """
    scene, node = script.scene, script.cluster.follower
    action = scene.choose("action", dict.fromkeys(_announced_actions(scene), NORMAL))
    script.writes_in_flight()
    script.act(action, node)
    script.add("client_partition", "all", LONGEST_WORK_NS, at_ns=tuning.IN_FLIGHT_NS, until=f"agent {node} started")
    # It stays down until the clients are away, or they would wait in vain for its start.
    script.add("kill", TRIGGER_NODE, 2 * tuning.IN_FLIGHT_NS, on=f"agent {node} {SAID}{action}")
    return script.opening(subject=node, grace_ns=0)


@scenario(
    "overtaken action",
    weight=CENTRAL,
    needs_all=(ACTION, STALL, "partition", "power", "surge"),
    min_nodes=SMALLEST_CLUSTER,
    traits=COMPLETE,
    affinity={Trait.ONE_PROCESSOR: NEVER},
    cost=HIGH_COST,
    after=(SURGE,),
    untested=lambda scene: bool(interruptible_actions(scene)),
    model="etcd 20653",
)
def overtaken_action(script: Script) -> Opening:
    """An action on a lagging follower is held at one of its file operations until a snapshot has replaced its state.

    The follower is isolated, because one that restarts may serve no action until it has caught up. Its peers lose power,
    or their connections would deliver what it has missed. That also drops the old entries that they keep in memory.
    """
    scene, dice, node = script.scene, script.dice, script.cluster.follower
    action = scene.choose("action", dict.fromkeys(interruptible_actions(scene), NORMAL))
    nth, _, site = scene.choose(f"step of {action}", action_steps(scene, action)).partition(" ")
    writing_ns = script.backlog_ns()
    cut_ns = writing_ns + dice.short_ns
    request_ns = cut_ns + scene.knowledge.restart_ns + dice.failover_ns
    held_ns = dice.short_ns + 2 * dice.patience_ns

    script.add("partition", node, request_ns + dice.short_ns, params=ISOLATE)
    script.pile_up(writing_ns)
    if compaction := compacting_action(scene):
        script.act(compaction, LEADER, at_ns=writing_ns)
    script.add("power", group(script.cluster.peers_of(node)), FLASH, at_ns=cut_ns, params={"unsynced": "lost"})
    script.act(action, node, at_ns=request_ns)
    script.add(STALL, TRIGGER_NODE, held_ns, on=f"{nth} agent {node} {site}", at_ns=request_ns)

    restart = Script(scene, FOLLOW_UP)
    restart.crash(node, FLASH)
    return script.opening(subject=node, afterwards=tuple(restart.faults))
