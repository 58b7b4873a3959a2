"""Aims the search at the processes that a node's program has forked."""

import dataclasses
import re
from collections.abc import Sequence

from msgspec.structs import replace

from harness.programs.servers.storm.episode import STRIKE, Episode, Hit
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script
from nemesis.draws import Draw
from nemesis.faults import Fault
from nemesis.search_memory.tuning import MEDIUM
from nemesis.targets.child_processes import ANY, CHILD, Child

_WHOLE_NODE = ""
_FIRST_WORDS = re.compile(r"[A-Za-z][A-Za-z_: -]*[A-Za-z]")
"""The start of a name or title, without the numbers, paths and addresses that differ between similar processes."""


def aim_at_child(strike: Fault, children: Sequence[Child], knowledge: Knowledge, draw: Draw) -> Fault:
    """The whole node and each sort of child take turns, and the node is favoured."""
    if not children:
        return strike
    options = [_WHOLE_NODE, *_sorts(children)]
    return replace(strike, process=knowledge.choose(f"process for {strike.kind}", options, draw, [_WHOLE_NODE]))


def child_episode(scene: Scene, kind: str, node: str, children: Sequence[Child]) -> Episode:
    """One fault on one child of the node, even if the run does not use that kind on whole nodes."""
    script = Script(dataclasses.replace(scene, kinds=(kind,)), STRIKE)
    process = scene.knowledge.choose(f"process for {kind}", _sorts(children), scene.dice.draw)
    script.add(kind, f"agent:{node}", MEDIUM, process=process)
    return Episode((f"{kind} of a child",), script.opening(), tuple(script.faults), hit=Hit(kind))


def _sorts(children: Sequence[Child]) -> list[str]:
    return [CHILD + _sort_of(child) for child in children]


def _sort_of(child: Child) -> str:
    """Text that selects the child and those like it, such as "postgres: checkpointer" or "worker"."""
    has_title = child.command.startswith(f"{child.name}: ")
    words = _FIRST_WORDS.match(child.command if has_title else child.name)
    return words[0] if words else ANY
