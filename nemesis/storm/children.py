"""Narrows a strike from a node to one of the processes that its program has forked."""

import re
from collections.abc import Sequence

from msgspec.structs import replace

from nemesis.children import ANY, CHILD, Child
from nemesis.draws import Draw
from nemesis.faults import Fault
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.tuning import NORMAL

_WHOLE_NODE = ""
_FIRST_WORDS = re.compile(r"[A-Za-z][A-Za-z_: -]*[A-Za-z]")
"""The start of a name or title, without the numbers, paths and addresses that differ between similar processes."""


def aim_at_child(strike: Fault, children: Sequence[Child], knowledge: Knowledge, draw: Draw) -> Fault:
    """The whole node and each sort of child take turns, but the node keeps at least a third of the strikes."""
    if not children:
        return strike
    sorts = dict.fromkeys((CHILD + _sort_of(child) for child in children), NORMAL)
    weights = {_WHOLE_NODE: max(NORMAL, sum(sorts.values()) / 2), **sorts}
    return replace(strike, process=knowledge.choose(f"process for {strike.kind}", weights, draw))


def _sort_of(child: Child) -> str:
    """Text that selects the child and those like it, such as "postgres: checkpointer" or "worker"."""
    has_title = child.command.startswith(f"{child.name}: ")
    words = _FIRST_WORDS.match(child.command if has_title else child.name)
    return words[0] if words else ANY
