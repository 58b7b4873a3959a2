"""Which scenarios apply to a program, and how often each comes in a run."""

from collections.abc import Callable, Collection, Iterator
from enum import Flag, auto
from typing import NamedTuple

from msgspec.structs import replace

from nemesis.draws import Draw, sample
from nemesis.faults import Fault
from nemesis.strategies.consensus.scenarios import Stage, Writer, even_roles

AIM_FACTOR = 3


class Needs(Flag):
    NOTHING = 0
    VOTES = auto()
    NO_VOTES = auto()
    PROMISES = auto()
    PROMISES_IN_INSTANCE = auto()
    RESTARTS = auto()
    NO_RESTARTS = auto()
    """The runs with restarts have few episodes, so they leave such a scenario to the others."""
    INSTANCES = auto()
    RENAMES = auto()
    ONE_ROLE = auto()
    EVEN_ROLE = auto()


class Scenario(NamedTuple):
    name: str
    stages: Callable[[Writer], Iterator[Stage]]
    weight: int
    """How often it comes in one pass over all scenarios."""
    needs: Needs


LATE_REQUEST = Scenario("late request", Writer.late_request, 2, Needs.PROMISES)
MISSED_PROMISE = Scenario("missed promise", Writer.missed_promise, 2, Needs.PROMISES_IN_INSTANCE | Needs.NO_RESTARTS)
FORGETFUL_VOTER = Scenario("forgetful voter", Writer.forgetful_voter, 4, Needs.VOTES | Needs.RESTARTS)
RESTARTED_PROPOSER = Scenario("restarted proposer", Writer.restarted_proposer, 1, Needs.VOTES | Needs.RESTARTS)
LASTING_CRASH = Scenario("lasting crash", Writer.lasting_crash, 1, Needs.NOTHING)
_AFTER_TAKEOVER = Needs.PROMISES | Needs.RESTARTS | Needs.ONE_ROLE | Needs.INSTANCES
SCENARIOS = (
    Scenario("three ballots", Writer.three_ballots, 3, Needs.VOTES),
    LATE_REQUEST,
    MISSED_PROMISE,
    FORGETFUL_VOTER,
    RESTARTED_PROPOSER,
    Scenario("hidden choice", Writer.hidden_choice, 1, Needs.VOTES | Needs.NO_RESTARTS),
    Scenario("late replies", Writer.late_replies, 2, Needs.PROMISES | Needs.NO_RESTARTS),
    Scenario("lone votes", Writer.lone_votes, 1, Needs.VOTES | Needs.NO_RESTARTS),
    Scenario("crash after a takeover", Writer.crash_after_takeover, 4, _AFTER_TAKEOVER),
    Scenario("first learner", Writer.first_learner, 2, Needs.NOTHING),
    Scenario("unanswered request", Writer.unanswered_request, 3, Needs.NO_VOTES),
    Scenario("unfinished request", Writer.unfinished_request, 5, Needs.NO_VOTES),
    Scenario("forgetful witness", Writer.forgetful_witness, 4, Needs.NO_VOTES | Needs.RESTARTS),
    Scenario("lagging successor", Writer.lagging_successor, 2, Needs.INSTANCES),
    Scenario("compaction", Writer.compaction, 1, Needs.RENAMES | Needs.INSTANCES),
    Scenario("crash at a write", Writer.crash_at_write, 1, Needs.RESTARTS | Needs.INSTANCES),
    Scenario("halves", Writer.halves, 1, Needs.EVEN_ROLE | Needs.NO_RESTARTS | Needs.INSTANCES),
)


def episodes(writer: Writer, count: int, aims: Collection[Scenario], draw: Draw) -> Iterator[Fault]:
    """The ``aims`` come more often."""
    for episode, scenario in enumerate(_sequence(writer, count, aims, draw), 1):
        for stage, faults in enumerate(filter(None, scenario.stages(writer)), 1):
            yield from (replace(fault, episode=episode, stage=stage, scenario=scenario.name) for fault in faults)


def _sequence(writer: Writer, count: int, aims: Collection[Scenario], draw: Draw) -> list[Scenario]:
    """Each pass over the scenarios has another order."""
    offered = _offered(writer)
    one_pass: list[Scenario] = []
    for scenario in SCENARIOS:
        if scenario.needs in offered:
            one_pass += [scenario] * scenario.weight * (AIM_FACTOR if scenario in aims else 1)
    if writer.printed.single_decree:
        return sample(draw, one_pass, 1)
    # A proposer that forgets its ballots begins again with its first one, in the first instance.
    chosen = [RESTARTED_PROPOSER] if Needs.RESTARTS | Needs.PROMISES_IN_INSTANCE in offered else []
    while len(chosen) < count:
        chosen += sample(draw, one_pass, len(one_pass))
    model = writer.model
    has_crash_stop = "kill" in model.kinds and not model.is_one_program and len(model.restarting) < len(model.nodes)
    return [*chosen[:count], LASTING_CRASH] if has_crash_stop else chosen[:count]


def _offered(writer: Writer) -> Needs:
    printed = writer.printed
    facts = {
        Needs.VOTES: printed.votes,
        Needs.NO_VOTES: not printed.votes,
        Needs.PROMISES: printed.promises,
        Needs.PROMISES_IN_INSTANCE: printed.promises_in_instance,
        Needs.RESTARTS: writer.restarts,
        Needs.NO_RESTARTS: not writer.restarts,
        Needs.INSTANCES: not printed.single_decree,
        Needs.RENAMES: writer.scale.pace.renames,
        Needs.ONE_ROLE: len(writer.model.roles) == 1,
        Needs.EVEN_ROLE: bool(even_roles(writer.model)),
    }
    return Needs(sum(need.value for need, is_met in facts.items() if is_met))
