"""Holds a thread at a source line, so that its node can crash with work half done.

For example, a thread is held between acknowledging a write and storing it, and the node is then killed. The stall is
the episode's *strike* (``strikes.py``). Races that need no crash are left to ``races.py``.

``opening`` says from when the stall waits for its line, and on which node (``subject``) the episode acts, if on any.
"""

from collections.abc import Sequence
from typing import Any

from harness.programs.servers.storm import aiming
from harness.programs.servers.storm.episode import FOLLOW_UP, TRIGGER_NODE, Hit, Opening
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script
from nemesis.search_memory.kinds import STALL
from nemesis.search_memory.memory import BASELINE, LEADING, OTHER, STALL_AND_CRASH, SUBJECT
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import LINES_PER_NODE, SOMETIMES
from nemesis.targets.aliases import LEADER
from nemesis.triggers import FAULT

STAGGERED_STEPS = 3 * LINES_PER_NODE
"""A wait for requests, then the followers' lines, and then the leader's."""


def stall_at_lines(script: Script, opening: Opening) -> Hit:
    """Stall threads at several source lines, if any are known. Most lines are harmless, and a stall costs little."""
    cluster, subject = script.cluster, opening.subject
    # The followers are listed twice, which makes them twice as likely.
    groups = (cluster.followers, cluster.followers, cluster.members, [subject or script.scene.node()])
    nodes = script.dice.pick([group for group in groups if group and (not subject or subject in group)])
    stalled = []
    for node in nodes:
        lines = _lines_to_stall(script.scene, opening, node)
        if lines:
            _stall_node(script, opening, node, lines, is_alone=len(nodes) == 1)
            stalled.append(node)
    if stalled:
        script.probe_all(script.dice.short_ns - script.dice.within(script.dice.moment_ns), at_ns=opening.strike_ns)
    return Hit(STALL, repeats=True, nodes=tuple(stalled))


def _role(scene: Scene, node: str) -> str:
    return LEADING if node == LEADER and scene.offer.names_leader else OTHER


def _lines_to_stall(scene: Scene, opening: Opening, node: str) -> list[str]:
    """Untried lines of the stimulus, or else of the steady state."""
    dice = scene.dice
    role = _role(scene, node)
    role_in_stimulus = SUBJECT if node == opening.subject else role
    lines = aiming.untried_lines(scene, scene.stimulus, role_in_stimulus, STALL_AND_CRASH, LINES_PER_NODE)
    if not lines or dice.chance(SOMETIMES):
        lines = aiming.untried_lines(scene, BASELINE, role, STALL_AND_CRASH, LINES_PER_NODE)
    return lines


def _stall_node(script: Script, opening: Opening, node: str, lines: Sequence[str], *, is_alone: bool) -> None:
    """Add a stall for each line. They last until the follow-up restarts the node."""
    scene, dice = script.scene, script.dice
    # Under steady load, wait until requests are in flight, and stagger the stalls: one early in a pipeline keeps
    # requests from the later lines. For the same reason the leader comes after its followers.
    step_ns = dice.short_ns // STAGGERED_STEPS if Trait.FAULTLESS in scene.traits else 0
    first_step = LINES_PER_NODE
    if _role(scene, node) == LEADING and not is_alone:
        first_step += LINES_PER_NODE
    for step, line in enumerate(lines, first_step):
        when: dict[str, Any] = {"on": f"agent {node} {line}", "at_ns": opening.strike_ns + step * step_ns}
        script.add(
            STALL, TRIGGER_NODE, dice.short_ns + dice.moment_ns, until=f"agent {node} {FAULT}{FOLLOW_UP}", **when
        )
