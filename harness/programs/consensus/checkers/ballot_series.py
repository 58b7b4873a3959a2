"""Two plain facts about a series of promises or votes. In most runs, they settle what the rules would ask of each step."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from operator import attrgetter

from harness.programs.consensus.checkers.ballot_order import Ballot, Reading
from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.step_order.hidden_steps import ALL_INSTANCES


def quorums(steps: Iterable[Step], size: int) -> Iterator[tuple[Step, Step]]:
    """The first step of each ballot in each instance, and the one that completed its quorum, in the order of the latter."""
    firsts: dict[tuple[str, str], dict[str, Step]] = defaultdict(dict)
    for step in steps:
        by_agent = firsts[step.instance, step.ballot]
        if step.agent not in by_agent:
            by_agent[step.agent] = step
            if len(by_agent) == size:
                yield next(iter(by_agent.values())), step


def ballots_only_rise(promises: list[Step], votes: list[Step], reading: Reading) -> bool:
    """Whether no acceptor prints a lower ballot after a higher one. At the same time, a promise counts as earlier.

    The instances are independent of each other, unless some step is for all of them.
    """
    steps = sorted(promises + votes, key=attrgetter("time_ns"))
    are_independent = ALL_INSTANCES not in {step.instance for step in steps}
    highest: dict[object, Ballot] = {}
    for step in steps:
        scope = (step.agent, step.instance) if are_independent else step.agent
        ballot = reading[step.ballot]
        if scope in highest and ballot < highest[scope]:
            return False
        highest[scope] = ballot
    return True
