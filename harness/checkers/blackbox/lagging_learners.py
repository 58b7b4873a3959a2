"""Names the learners that lack values which others have logged.

That is no violation, because a node may catch up from a snapshot without printing anything.
"""

from collections.abc import Iterator
from itertools import takewhile
from typing import NamedTuple

from harness.checkers.blackbox.damaged_disks import lasting_damage
from harness.checkers.blackbox.facts import left_broken, node_roles, removals, tested_nodes
from harness.checkers.blackbox.logged_values import LoggedValues, node_of_learner, with_role
from harness.checkers.case import Case


class Lag(NamedTuple):
    text: str
    has_stopped: bool
    """Whether the learner was behind at the final heal, and has not caught up although its node was healthy."""


def lags(case: Case, learned: LoggedValues) -> Iterator[Lag]:
    roles = node_roles(case)
    for learner in sorted([*learned.known, *_silent_nodes(case, learned)]):
        name = with_role(learner, roles)
        missed = set(learned.missed_by(learner))
        newest = list(takewhile(missed.__contains__, reversed(learned.first)))
        if newest:
            since_ns = case.started_ns + learned.first[newest[-1]].evidence.time_ns
            has_stopped = since_ns < (case.healed_ns or 0) and _is_healthy(case, node_of_learner(learner))
            yield Lag(f"{name} is {len(newest):,} behind", has_stopped)
        elif missed:
            yield Lag(f"{name} skipped {len(missed):,}", has_stopped=False)


def _silent_nodes(case: Case, learned: LoggedValues) -> list[str]:
    """The nodes that have logged nothing, although others of their role have."""
    roles = node_roles(case)
    printing = set(map(node_of_learner, learned.known))
    learning_roles = set(map(roles.get, printing))
    return [node for node in tested_nodes(case) if node not in printing and roles.get(node) in learning_roles]


def _is_healthy(case: Case, node: str) -> bool:
    was_removed = any(node in nodes for _, nodes in removals(case))
    return not (was_removed or node in left_broken(case) or lasting_damage(case, node, case.ended_ns))
