"""Interrupts an operator action, changes the data, and runs the action again. It then finds its own leftover files."""

from nemesis.aliases import LEADER
from nemesis.faults import Fault
from nemesis.storm import tuning
from nemesis.storm.compaction import action_steps, interruptible_actions
from nemesis.storm.effects import STATE_WORDS
from nemesis.storm.episode import FOLLOW_UP, TRIGGER_NODE, Opening
from nemesis.storm.kinds import ACTION
from nemesis.storm.scenario import COMPLETE, scenario
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script, group
from nemesis.storm.tuning import CENTRAL, FLASH, NORMAL


@scenario(
    "repeated action",
    weight=CENTRAL,
    needs_all=(ACTION, "kill"),
    traits=COMPLETE,
    untested=lambda scene: bool(interruptible_actions(scene)),
    model="etcd 11613",
)
def repeated_action(script: Script) -> Opening:
    """Each node is killed at another step, under load."""
    scene, dice = script.scene, script.dice
    action = scene.choose("action", dict.fromkeys(interruptible_actions(scene), NORMAL))
    script.surge(LEADER, 2 * dice.moment_ns, at_ns=-dice.moment_ns, params=tuning.BUSY_WRITES)
    for node in script.cluster.members:
        nth, _, site = scene.choose(f"step of {action}", action_steps(scene, action)).partition(" ")
        script.add("kill", TRIGGER_NODE, FLASH, on=f"{nth} agent {node} {site}")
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
