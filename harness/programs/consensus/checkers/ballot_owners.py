"""Whose ballot is it? The lines do not say that, but an acceptor hears from the proposer before a step, and then answers it.

Other messages may come in between, and a proposer's own acceptor needs none. So a ballot gets a proposer only if its
steps point to one node clearly more than to any other.
"""

import math
from collections import defaultdict
from collections.abc import Collection, Iterable
from statistics import fmean

from harness.programs.consensus.checkers.printed_record import Step
from harness.record.arrivals import Arrivals
from nemesis.plan import MILLISECOND

SAMPLED_STEPS = 24
BACKLOG = 50
RECENT_NS = 25 * MILLISECOND
"""An acceptor may be working on any message that has come within this time before its last one."""
LAST_SENDER = 0.25
"""What it counts to have sent the last message before a step. To be the only receiver of the next counts 1."""
ALONE = 1 + LAST_SENDER
"""The score of a node that takes values, if nobody else has taken a step in the ballot."""
CLEAR_LEAD = 0.6
"""For a single step. The mean of more steps varies less, and so needs a smaller lead."""


def proposers_of(
    steps: Iterable[Step], arrivals: Arrivals, nodes: Collection[str], takers: Collection[str]
) -> dict[str, str]:
    """Ballot -> its node, which is one of ``nodes``."""
    by_ballot: dict[str, list[Step]] = defaultdict(list)
    for step in steps:
        by_ballot[step.ballot].append(step)
    proposers = {}
    for ballot, own_steps in by_ballot.items():
        signs = [(step.line.node, _signs(step, arrivals)) for step in own_steps[:SAMPLED_STEPS]]
        scores = {node: _score(node, signs, may_propose=node in takers) for node in nodes}
        best = max(scores, key=scores.__getitem__, default="")
        second = max((score for node, score in scores.items() if node != best), default=0)
        needed_lead = CLEAR_LEAD / math.sqrt(len(signs)) if second else 0
        if best and scores[best] > second + needed_lead:
            proposers[ballot] = best
    return proposers


def _signs(step: Step, arrivals: Arrivals) -> dict[str, float]:
    """Node -> how much the messages around the step look like a request from it and the reply."""
    node = step.line.node
    signs: dict[str, float] = {}
    recent_ns = -math.inf
    for one in arrivals.received(node, step.time_ns, BACKLOG):
        if one.arrived_ns < recent_ns:
            break
        if one.source == node:
            continue
        if not signs:
            signs[one.source] = LAST_SENDER
            recent_ns = one.arrived_ns - RECENT_NS
        signs.setdefault(one.source, 0.0)
    if not signs:
        return {}
    addressees = arrivals.next_addressees(node, step.time_ns, step.time_ns + RECENT_NS)
    for addressee in addressees & signs.keys():
        signs[addressee] += 1 / len(addressees)
    return signs


def _score(node: str, signs: list[tuple[str, dict[str, float]]], *, may_propose: bool) -> float:
    elsewhere = [by_node.get(node, 0) for acceptor, by_node in signs if acceptor != node]
    if elsewhere:
        return fmean(elsewhere)
    return ALONE if may_propose else 0
