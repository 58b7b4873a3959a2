"""Checking the votes, and counting the opportunities for mistakes, takes steps in proportion to the run.

Steps are executed lines of Python.
"""

import sys
from collections.abc import Callable
from typing import Any

import pytest

from harness.programs.consensus.checkers.mistake_opportunities import Electorate, Observed, count_exposures
from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.suspicious_steps import descents
from harness.programs.consensus.checkers.vote_requests import VoteRequests
from harness.programs.consensus.checkers.vote_rules import VoteRules
from harness.record import situations
from harness.record.arrivals import Arrivals, Transmission
from harness.record.log_lines import LogLine
from tests.harness.programs.consensus.checkers.step_order.given_uncertainty import Given

ACCEPTORS = ("A", "B", "C")
ROUND_NS = 100_000_000


def executed_lines(work: Callable[[], object]) -> int:
    lines = 0

    def trace(*_: object) -> Any:
        nonlocal lines
        lines += 1
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        work()
    finally:
        sys.settrace(previous)
    return lines


def cost_of_duels(instances: int, ballots: int, *, has_messages: bool) -> int:
    """Each ballot has its own proposer. Only the last gets a quorum of votes, and every third gets no vote."""
    promises, votes, messages = [], [], []
    for position in range(instances * ballots):
        instance, ballot = map(str, divmod(position, ballots))
        time_ns = position * ROUND_NS
        is_last = int(ballot) == ballots - 1
        request = f"accept {instance} {ballot} v{instance}"
        for node in ACCEPTORS:
            promises.append(Step(LogLine(time_ns, node, ""), node, instance, ballot, ""))
            messages.append(Transmission(time_ns, time_ns + 1, node, f"P{ballot}", 2, "ok"))
            messages.append(Transmission(time_ns + 2, time_ns + 3, f"P{ballot}", node, len(request), request))
            if is_last or (node == "A" and int(ballot) % 3 != 1):
                votes.append(Step(LogLine(time_ns + 4, node, ""), node, instance, ballot, f"v{instance}"))
                messages.append(Transmission(time_ns + 4, time_ns + 5, node, "L", 2, "ok"))
    reading = {str(ballot): (ballot,) for ballot in range(ballots)}
    proposers = {ballot: f"P{ballot}" for ballot in reading}
    observed = Observed()
    if has_messages:
        arrivals = Arrivals(messages)
        observed = Observed(proposers, (), ["L"], arrivals, VoteRequests(arrivals, votes, proposers, str.split))
    electorate = Electorate({node: node for node in ACCEPTORS}, 2, {})

    def count() -> None:
        assert count_exposures(promises, votes, reading, electorate, observed)[situations.VOTE_SHORT] == instances

    return executed_lines(count)


@pytest.mark.parametrize("has_messages", [False, True])
@pytest.mark.parametrize(
    ("small", "large"),
    [pytest.param((12, 3), (120, 3), id="instances"), pytest.param((1, 40), (1, 400), id="ballots")],
)
def test_ten_times_the_run_takes_about_ten_times_the_steps(
    small: tuple[int, int], large: tuple[int, int], has_messages: bool
) -> None:
    assert cost_of_duels(*large, has_messages=has_messages) < 12 * cost_of_duels(*small, has_messages=has_messages)


def cost_of_checking_a_duel(ballots: int, values: int) -> int:
    """All acceptors promise each ballot, and one of them votes in it."""
    promises, votes = [], []
    for ballot in range(ballots):
        time_ns = ballot * ROUND_NS
        promises += [Step(LogLine(time_ns, node, ""), node, "0", str(ballot), "") for node in ACCEPTORS]
        votes.append(Step(LogLine(time_ns + 4, "A", ""), "A", "0", str(ballot), f"v{ballot % values}"))
    reading = {str(ballot): (ballot,) for ballot in range(ballots)}

    def check() -> None:
        assert not VoteRules(list(ACCEPTORS), 2, reading, Given(), {}, promises, votes).breaches([])

    return executed_lines(check)


@pytest.mark.parametrize("values", [1, 2, 1000])
def test_ten_times_the_ballots_take_about_ten_times_the_steps_to_check(values: int) -> None:
    assert cost_of_checking_a_duel(400, values) < 13 * cost_of_checking_a_duel(40, values)  # searches add a logarithm


def cost_of_late_votes(ballots: int) -> int:
    """One acceptor has promised all ballots before another votes in each of them."""
    names = [str(ballot) for ballot in range(ballots)]
    promises = [Step(LogLine(int(ballot), "B", ""), "B", "0", ballot, "") for ballot in names]
    votes = [Step(LogLine(ROUND_NS + int(ballot), "A", ""), "A", "0", ballot, "v") for ballot in names]
    reading = {ballot: (int(ballot),) for ballot in names}
    electorate = Electorate({node: node for node in ACCEPTORS}, 2, {})

    def count() -> None:
        assert count_exposures(promises, votes, reading, electorate, Observed())[situations.VOTE_BELOW_PROMISE] == 1

    return executed_lines(count)


def test_votes_below_many_promises_cost_no_more_than_their_number() -> None:
    assert cost_of_late_votes(200) < 12 * cost_of_late_votes(20)


def duel_in_one_instant(ballots: int) -> tuple[list[Step], list[Step]]:
    """The lines of a program that flushes its output only at the end. All promise each ballot, and one votes in it."""
    names = [str(ballot) for ballot in range(ballots)]
    promises = [Step(LogLine(0, node, ""), node, "0", ballot, "") for ballot in names for node in ACCEPTORS]
    votes = [Step(LogLine(0, "A", ""), "A", "0", ballot, "v") for ballot in names]
    return promises, votes


def cost_of_counting_one_instant(ballots: int) -> int:
    promises, votes = duel_in_one_instant(ballots)
    reading = {vote.ballot: (int(vote.ballot),) for vote in votes}
    electorate = Electorate({node: node for node in ACCEPTORS}, 2, {})
    return executed_lines(lambda: count_exposures(promises, votes, reading, electorate, Observed()))


def cost_of_descents_in_one_instant(ballots: int) -> int:
    promises, votes = duel_in_one_instant(ballots)
    return executed_lines(lambda: descents(promises, votes, lambda earlier, later: True))


@pytest.mark.parametrize("cost", [cost_of_counting_one_instant, cost_of_descents_in_one_instant])
def test_ballots_in_one_instant_cost_no_more_than_their_number(cost: Callable[[int], int]) -> None:
    assert cost(200) < 13 * cost(20)
