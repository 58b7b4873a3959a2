"""The three lists, and which of their combinations are tested."""

from enum import StrEnum
from itertools import combinations, product
from typing import NamedTuple


class Shape(StrEnum):
    UDP_ROLES = "udp-roles"
    TCP_LEADER = "tcp-leader"
    SERVICE = "service"
    QUEUES = "queues"
    THREADS = "threads"
    NODE_JS = "node-js"


class Harm(StrEnum):
    PROCESS_ERROR = "process-error"
    THREAD_ERROR = "thread-error"
    TASK_ERROR = "task-error"
    EXIT_0 = "exit-0"
    HANG_AFTER_RESTART = "hang-after-restart"
    NO_FAILOVER = "no-failover"
    FALSE_ACKNOWLEDGEMENT = "false-acknowledgement"
    STOP_WITHOUT_MINORITY = "stop-without-minority"


class Moment(StrEnum):
    TRIAL = "trial"
    FAULTS = "faults"
    RECOVERY = "recovery"


class Combination(NamedTuple):
    shape: Shape
    harm: Harm
    moment: Moment

    def __str__(self):
        return ".".join(self)

    @property
    def pairs(self):
        return set(combinations(self, 2))


def why_senseless(combination):
    """Returns "" if the combination can be tested."""
    match combination:
        case (Shape.QUEUES | Shape.THREADS, Harm.HANG_AFTER_RESTART, _):
            return "the agents keep their state in memory, so none is ever restarted"
        case (Shape.THREADS, Harm.NO_FAILOVER | Harm.STOP_WITHOUT_MINORITY, _):
            return "no fault kills or pauses a single thread, so no agent is ever away"
        case (Shape.UDP_ROLES | Shape.QUEUES, Harm.STOP_WITHOUT_MINORITY, Moment.TRIAL):
            return "the trial takes only proposers away, and this harm needs an absent acceptor"
    return ""


ALL = [one for one in map(Combination._make, product(Shape, Harm, Moment)) if not why_senseless(one)]


def _pairwise():
    """Each shape and harm once, at the moment that adds the most pairs."""
    chosen = []
    covered = set()
    for shape, harm in product(Shape, Harm):
        if candidates := [one for one in ALL if (one.shape, one.harm) == (shape, harm)]:
            best = max(reversed(candidates), key=lambda one: len(one.pairs - covered))
            chosen.append(best)
            covered |= best.pairs
    return chosen


PAIRWISE = _pairwise()
"""The part that CI runs."""
