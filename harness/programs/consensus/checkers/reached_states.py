"""Finds the abstract states of the acceptors in one run, and the episode in which it first reached each."""

from bisect import bisect_right
from operator import itemgetter

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.checks.facts import node_of
from harness.programs.consensus.checkers.ballot_order import readings
from harness.programs.consensus.checkers.printed_record import record_of
from harness.programs.consensus.strategy.states import RESTARTED, Step, states_in
from nemesis.faults import Trait, has_trait
from nemesis.triggers.printed_steps import ACCEPTED, LEARNED, PROMISED


def reached_states(case: Case) -> dict[str, int]:
    """A state -> the number of its episode, or 0 before the first. They only steer the search, so every line is trusted."""
    timed = sorted(_steps(case), key=itemgetter(0))
    starts_ns, episodes = _episode_starts(case)
    positions = states_in(step for _, step in timed)
    return {state: episodes[bisect_right(starts_ns, timed[position][0])] for state, position in positions.items()}


def _steps(case: Case) -> list[tuple[int, Step]]:
    record = record_of(case)
    printed = {PROMISED: record.steps(PROMISED), ACCEPTED: record.steps(ACCEPTED), LEARNED: record.decisions}
    of_acceptors = printed[PROMISED] + printed[ACCEPTED]
    order = next(readings({step.ballot for step in of_acceptors}))
    steps = [
        (step.time_ns, Step(kind, step.agent, step.instance, order.get(step.ballot, ()), step.value))
        for kind, own_steps in printed.items()
        for step in own_steps
        if step.instance or kind == PROMISED
    ]
    acceptors = record.agents_like(of_acceptors)
    for fault in Recording(case).faults:
        if has_trait(fault.kind, Trait.RESTARTS):
            nodes = set(map(node_of, fault.nodes))
            steps += [(fault.end_ns, Step(RESTARTED, agent)) for agent, node in acceptors.items() if node in nodes]
    return steps


def _episode_starts(case: Case) -> tuple[list[int], list[int]]:
    """When each began, and their numbers after a leading 0."""
    starts_ns: dict[int, int] = {}
    for fault in Recording(case).faults:
        if fault.index >= 0 and (episode := case.plan.faults[fault.index].episode):
            starts_ns.setdefault(episode, fault.start_ns)
    return list(starts_ns.values()), [0, *starts_ns]
