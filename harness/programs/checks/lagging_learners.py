"""Names the learners that lack values which others have logged.

That is no violation, because a node may catch up from a snapshot without printing anything.
"""

from collections.abc import Iterator
from itertools import takewhile
from typing import NamedTuple

from harness.checkers.case import Case
from harness.programs.checks.damaged_disks import lasting_damage
from harness.programs.checks.facts import left_broken, node_roles, removals, tested_nodes
from harness.programs.checks.logged_values import LoggedValues, node_of_learner, with_role
from harness.programs.checks.quiet_stalls import long_quiet_periods


class Lag(NamedTuple):
    text: str
    has_stopped: bool
    """Whether the learner was behind at the final heal, and has not caught up although its node was healthy."""
    seems_stuck: bool = False
    """Whether it has also stayed behind through a quiet period that outlasts the recovery time."""
    is_awaited: bool = False
    """Whether it has stopped after logging before, while two others go on. The run then waits for it."""
    is_overdue: bool = False
    """Whether it has stopped, and has either never logged or had the recovery time since the final heal."""


def lags(case: Case, learned: LoggedValues) -> Iterator[Lag]:
    roles = node_roles(case)
    for learner in sorted([*learned.known, *_silent_nodes(case, learned)]):
        name = with_role(learner, roles)
        missed = set(learned.missed_by(learner))
        newest = list(takewhile(missed.__contains__, reversed(learned.first)))
        if newest:
            since_ns = case.started_ns + learned.first[newest[-1]].evidence.time_ns
            has_stopped = since_ns < (case.healed_ns or 0) and _is_healthy(case, node_of_learner(learner))
            shared = _logged_by_several(learned, newest)
            is_awaited = has_stopped and learner in learned.known and bool(shared)
            has_waited = case.ended_ns - (case.healed_ns or 0) >= case.plan.settle_ns
            yield Lag(
                f"{name} is {len(newest):,} behind",
                has_stopped,
                seems_stuck=is_awaited and _has_had_time(case, learned, shared),
                is_awaited=is_awaited,
                is_overdue=has_stopped and (has_waited or learner not in learned.known),
            )
        elif missed:
            yield Lag(f"{name} skipped {len(missed):,}", has_stopped=False)


def _logged_by_several(learned: LoggedValues, missed: list[str]) -> list[str]:
    """A key that only one node has logged does not count, because perhaps only a leader prints this line."""
    return [key for key in missed if sum(key in keys for keys in learned.known.values()) > 1]


def _has_had_time(case: Case, learned: LoggedValues, missed: list[str]) -> bool:
    """Whether the others went on learning for longer than the recovery time, without a fault."""
    times_ns = [case.started_ns + learned.first[key].evidence.time_ns for key in missed]
    return bool(long_quiet_periods(case, (min(times_ns), max(times_ns))))


def _silent_nodes(case: Case, learned: LoggedValues) -> list[str]:
    """The nodes that have logged nothing, although others of their role have."""
    roles = node_roles(case)
    printing = set(map(node_of_learner, learned.known))
    learning_roles = set(map(roles.get, printing))
    return [node for node in tested_nodes(case) if node not in printing and roles.get(node) in learning_roles]


def _is_healthy(case: Case, node: str) -> bool:
    was_removed = any(node in nodes for _, nodes in removals(case))
    return not (was_removed or node in left_broken(case) or lasting_damage(case, node, case.ended_ns))
