"""The events at which the stops of a chain begin, and at which its last absence ends."""

from harness.programs.consensus.strategy.chains import FILE_POINTS, Chain, Company, Ending, Point, Stop, Victim, Way
from harness.programs.consensus.strategy.program import Program
from nemesis.draws import Draw, between, choice
from nemesis.triggers import ordinal, printed_steps
from nemesis.triggers.printed_steps import RIVAL, STEP

DECIDED = STEP + printed_steps.DECIDED
CAUGHT_UP = STEP + printed_steps.CAUGHT_UP
REPLY = STEP + printed_steps.REPLY
RIVAL_PROMISES = STEP + RIVAL + printed_steps.PROMISE_QUORUM
SENT = "sent"
RENAMED = "file:rename *"
WRITES_IN_TAKEOVER = 4
"""Two promises and two votes."""
DECISIONS_IN_REIGN = (3, 5)

_BALLOT_EVENTS = {
    Point.PROMISES: printed_steps.PROMISE_QUORUM,
    Point.VOTE: printed_steps.VOTE,
    Point.QUORUM: printed_steps.QUORUM,
}


def nth(number: int, event: str) -> str:
    return f"{ordinal(number)} {event}" if number > 1 else event


def any_send(program: Program) -> str:
    """An event that keeps coming while the agents work. Only the network reports each send."""
    if not program.model.is_one_program:
        return SENT
    shows_replies = program.has_forked_agents and program.printed.votes and "delay" in program.model.kinds
    return REPLY if shows_replies else DECIDED


def crash_at_write(program: Program, *, prefers_kill: bool) -> tuple[str, str]:
    """Its kind and its trigger. A kill loses what has not been written, and a power cut what has not been synced.

    A kill also closes the connections at once, so old replies can reach the new incarnation.
    """
    kinds = program.model.kinds
    if "power" in kinds and not (prefers_kill and "kill" in kinds):
        return "power", "before file:sync *"
    return "kill", "before file:write *"


def stop_triggers(program: Program, chain: Chain, skipped_instances: int, draw: Draw) -> list[str]:
    """``skipped_instances``: let so many pass before the first stop, if its event comes once in each."""
    first, *later = (_trigger(program, chain, position, draw) for position in range(len(chain.stops)))
    stop = chain.stops[0]
    comes_once = stop.point in (*_BALLOT_EVENTS, Point.LEARNED)
    return [nth(skipped_instances + 1, first) if comes_once else first, *later]


def _trigger(program: Program, chain: Chain, position: int, draw: Draw) -> str:
    stop = chain.stops[position]
    match stop.point:
        case Point.LEARNED:
            return DECIDED
        case Point.REIGN:
            return nth(between(draw, *DECISIONS_IN_REIGN), DECIDED)
        case Point.WRITE:
            _, write = crash_at_write(program, prefers_kill=position > 0)
            return nth(between(draw, 1, WRITES_IN_TAKEOVER), write)
        case Point.RENAME:  # a leader often replaces its file first, and a follower second
            return nth(choice(draw, (1, 2, 2)) if position or chain.has_lag else 1, RENAMED)
        case Point.NEXT_ROUND:
            return only_acceptors(program, draw) + STEP + printed_steps.NEXT_ROUND
        case Point.REPLY:
            return nth(between(draw, 1, 3), only_acceptors(program, draw) + REPLY)
    # These two victims have a stage of their own in the stop's ballot, after which it is no rival any more.
    is_rival = position > 0 and stop.victim not in (Victim.NO_PROMISE, Victim.NOT_STORED)
    return STEP + (RIVAL if is_rival else "") + _BALLOT_EVENTS[stop.point]


def only_acceptors(program: Program, draw: Draw) -> str:
    """The beginning of a trigger that only acceptors fire, if they may have a role of their own."""
    model = program.model
    roles = [role for role, nodes in model.roles.items() if nodes[0] not in (*model.takers, *model.likely_learners)]
    return f"role {choice(draw, roles)} " if roles else ""


def final_event(program: Program, chain: Chain, draw: Draw) -> str:
    stop = chain.stops[-1]
    if stop.company == Company.HALF:
        return nth(between(draw, 6, 10), DECIDED)
    if chain.ending in (Ending.UNINFORMED, Ending.RESTARTED) or stop.point in (*FILE_POINTS, Point.REIGN):
        return nth(between(draw, 2, 3), DECIDED)
    if not program.printed.votes:
        return DECIDED
    return STEP + ("" if _may_reuse_ballot(stop) else RIVAL) + printed_steps.QUORUM


def _may_reuse_ballot(stop: Stop) -> bool:
    has_restarted = stop.way == Way.RESTARTS or stop.victim == Victim.NOT_STORED
    return has_restarted and stop.point not in (Point.QUORUM, Point.LEARNED)
