"""Which chains exist for which program. ``test_chain_faults.py`` checks that they are played."""

import pytest
from msgspec.structs import replace

from harness.programs.consensus.strategy import aims
from harness.programs.consensus.strategy.chains import Chain, Company, Point, Restart, Stop, Victim, Way, plain_chains
from harness.programs.consensus.strategy.program import Printed, Program
from harness.programs.consensus.strategy.time_scale import TimeScale
from harness.programs.consensus.strategy.variations import WITH_CRASHES, WITHOUT_CRASHES, variations_for
from nemesis.plan import SECOND, Pace
from nemesis.tolerance.fault_model import USUAL_KINDS
from tests.harness.programs.consensus.strategy.test_search import ALL_STEPS, THREE_REPLICAS, WITH_LEADER

SIX = tuple(f"n{number}" for number in range(1, 7))
SIX_REPLICAS = replace(THREE_REPLICAS, roles={"": SIX}, needed={"": 4}, restarting=SIX, takers=SIX)
PACE = Pace(takeover_ns=SECOND, renames=True)
VARIATIONS = {variation.name: variation for variation in WITHOUT_CRASHES + WITH_CRASHES}
PROMISES, VOTE, QUORUM = map(Stop, (Point.PROMISES, Point.VOTE, Point.QUORUM))


def program(printed=ALL_STEPS, pace=PACE, **model):
    """By default, it has room for every variation."""
    return Program(replace(SIX_REPLICAS, **model), TimeScale(pace), printed)


def chain(*stops, **choices):
    return Chain(stops, **choices)


def offered(one):
    return {variation.name for variation in variations_for(one)}


def family(name, printed):
    return {varied for plain in plain_chains(printed) for varied, _ in VARIATIONS[name].of(plain)}


@pytest.mark.parametrize("name", VARIATIONS)
def test_each_variation_gives_some_program_chains_that_are_not_plain(name):
    on_queues = program(pace=Pace(forked=3), roles={"": ("n1",)}, restarting=("n1",))
    printed = next(one.printed for one in (program(), program(WITH_LEADER), on_queues) if name in offered(one))
    assert family(name, printed)
    assert family(name, printed).isdisjoint(plain_chains(printed))


CRASHES = {variation.name for variation in WITH_CRASHES}
ON_LINKS = {"late reply", "no promise"}
AT_RENAMES = {"replaced file", "restart at a replaced file", "all restart at a replaced file"}
STREAMS = replace(PACE, streams_only=True)


@pytest.mark.parametrize(
    ("limited", "lost"),
    [
        (program(restarting=()), CRASHES),
        (program(in_flight=()), ON_LINKS),
        (program(in_flight=("held",)), {"no promise"}),
        (program(pace=STREAMS, in_flight=("held",)), set()),
        (program(pace=STREAMS, restarting=()), CRASHES | {"no promise"}),
        (program(pace=replace(PACE, renames=False)), AT_RENAMES),
        (program(ALL_STEPS._replace(single_decree=True)), AT_RENAMES | {"halves", "lag", "crash at a write"}),
        (program(WITH_LEADER), {"no promise"}),
        (program(Printed()), {"no promise"}),
        (program(takers=SIX[:1], restarting=SIX[1:]), {"proposer restarts"}),
        (
            Program(THREE_REPLICAS, TimeScale(PACE), ALL_STEPS),
            {"halves", "late reply", "no promise"},
        ),
    ],
)
def test_program_loses_only_the_variations_that_need_what_it_lacks(limited, lost):
    assert offered(program()) - offered(limited) == lost & offered(program())


REELECTION = "late reply after a re-election"
ONLY_WITH_LEADER = {"no promise to a leader", "long reign", "two reigns", "first vote is not stored", REELECTION}
ONE_NODE = {"roles": {"": SIX[:1]}, "needed": {"": 1}, "restarting": SIX[:1], "takers": SIX[:1]}
FORKED = replace(STREAMS, forked=3)


def test_variations_for_a_stable_leader_need_one():
    assert offered(program(WITH_LEADER)) - offered(program()) == ONLY_WITH_LEADER


@pytest.mark.parametrize("model", [{"kinds": USUAL_KINDS - {"kill"}}, {"in_flight": ()}, {"needed": {"": 5}}])
def test_reelection_needs_kills_links_and_two_spare_nodes(model):
    assert REELECTION not in offered(program(WITH_LEADER, **model))


def test_program_that_prints_no_votes_is_not_assumed_to_have_a_stable_leader():
    assert offered(program(Printed())).isdisjoint(ONLY_WITH_LEADER)


@pytest.mark.parametrize("name", ["no promise to a leader", "first vote is not stored"])
def test_variation_that_needs_a_node_for_each_agent_is_not_offered_to_forked_agents(name):
    """A Queue keeps the messages for a crashed agent, and a write to the shared disk does not show its author."""
    assert name in offered(program(WITH_LEADER, STREAMS))
    assert name not in offered(program(WITH_LEADER, FORKED, **ONE_NODE))


MUTE_VOTE = Stop(Point.VOTE, Way.MUTE)
NO_PROMISE = Stop(Point.QUORUM, victim=Victim.NO_PROMISE)
UNSTORED_VOTE = Stop(Point.VOTE, victim=Victim.NOT_STORED)
RENAME = Stop(Point.RENAME)


@pytest.mark.parametrize(
    ("name", "before", "after"),
    [
        ("halves", chain(VOTE, QUORUM), [chain(VOTE, Stop(Point.QUORUM, company=Company.HALF))]),
        ("lag", chain(VOTE, QUORUM), [chain(VOTE, QUORUM, has_lag=True)]),
        ("lag", chain(VOTE, has_lag=True), []),
        ("long reign", chain(VOTE, QUORUM), [chain(VOTE, QUORUM, has_long_reign=True)]),
        ("long reign", chain(QUORUM), []),
        ("two reigns", chain(VOTE, QUORUM), [chain(VOTE, Stop(Point.REIGN), has_long_reign=True)]),
        ("two reigns", chain(VOTE, VOTE, QUORUM), [chain(VOTE, VOTE, Stop(Point.REIGN), has_long_reign=True)]),
        ("two reigns", chain(VOTE), []),
        ("two reigns", chain(VOTE, NO_PROMISE), []),
        ("late reply", chain(VOTE, VOTE, VOTE), [chain(Stop(Point.VOTE, victim=Victim.LATE_REPLY), VOTE, MUTE_VOTE)]),
        ("late reply", chain(VOTE, VOTE, PROMISES), []),
        ("late reply", chain(VOTE, QUORUM, VOTE), []),
        ("late reply", chain(PROMISES, VOTE, VOTE), []),
        ("no promise", chain(PROMISES, QUORUM), [chain(Stop(Point.PROMISES, Way.MUTE), NO_PROMISE)]),
        ("no promise", chain(VOTE, QUORUM), []),
        ("no promise", chain(QUORUM, PROMISES), []),
        ("no promise to a leader", chain(VOTE, QUORUM), [chain(VOTE, NO_PROMISE)]),
        ("first vote is not stored", chain(VOTE, VOTE), [chain(VOTE, UNSTORED_VOTE)]),
        ("first vote is not stored", chain(VOTE, QUORUM), []),
        ("proposer restarts", chain(VOTE, VOTE), [chain(VOTE, Stop(Point.VOTE, Way.RESTARTS))]),
        ("proposer restarts", chain(VOTE, MUTE_VOTE), []),
        ("replaced file", chain(QUORUM), [chain(RENAME, has_lag=True)]),
        ("replaced file", chain(VOTE, VOTE), [chain(VOTE, RENAME)]),
        ("replaced file", chain(VOTE, VOTE, has_lag=True), [chain(VOTE, RENAME, has_lag=True)]),
        ("replaced file", chain(QUORUM, VOTE), []),
        ("replaced file", chain(VOTE, NO_PROMISE), []),
        ("all restart at a replaced file", chain(VOTE), [chain(Stop(Point.RENAME, restart=Restart.ALL))]),
        ("all restart at a replaced file", chain(VOTE, VOTE), []),
    ],
)
def test_variation_changes_a_chain_wherever_that_makes_sense(name, before, after):
    assert [varied for varied, _ in VARIATIONS[name].of(before)] == after


def test_different_chains_have_different_names():
    """A campaign remembers by name what it has played."""
    chains = {varied for name in VARIATIONS for varied in family(name, ALL_STEPS)} | set(plain_chains(ALL_STEPS))
    assert len(set(map(str, chains))) == len(chains)


def test_name_of_a_chain_stays_what_stored_campaigns_know_it_by():
    one = chain(VOTE, Stop(Point.QUORUM, Way.DOWN, restart=Restart.VOTERS))
    assert str(one) == "stop at first vote, then quorum (the proposer is down; the voters restart)"


@pytest.mark.parametrize(
    ("printed", "points"),
    [
        (Printed(), {Point.REPLY, Point.NEXT_ROUND, Point.LEARNED}),
        (Printed(votes=True), {Point.VOTE, Point.QUORUM}),
        (ALL_STEPS, {Point.PROMISES, Point.VOTE, Point.QUORUM}),
    ],
)
def test_plain_chains_stop_only_at_steps_that_the_program_shows(printed, points):
    chains = list(plain_chains(printed))
    assert {point for one in chains for point in one.points} == points
    assert {one.points[0] for one in chains} == points


def test_one_stop_follows_the_choice_of_a_value_and_no_more():
    after_choice = {
        len(one.stops) - 1 - one.points.index(Point.QUORUM) for one in plain_chains(ALL_STEPS) if QUORUM in one.stops
    }
    assert after_choice == {0, 1}


def test_stop_that_leaves_no_new_value_makes_a_chain_come_later():
    assert chain(VOTE).size < chain(VOTE, QUORUM).size == chain(VOTE, PROMISES).size
    assert chain(VOTE, QUORUM).size < chain(PROMISES, QUORUM).size == chain(QUORUM, VOTE).size


RESTART_AT_PROMISES = Stop(Point.PROMISES, restart=Restart.VOTERS)


@pytest.mark.parametrize(
    ("aim", "hits", "misses"),
    [
        (aims.hides_a_choice, [chain(VOTE, QUORUM), chain(Stop(Point.LEARNED))], [chain(QUORUM, VOTE)]),
        (aims.leaves_a_lone_vote, [chain(VOTE, QUORUM)], [chain(PROMISES, QUORUM)]),
        (
            aims.leaves_different_votes,
            [chain(VOTE, QUORUM)],
            [chain(VOTE, VOTE), chain(QUORUM), chain(PROMISES, QUORUM)],
        ),
        (
            aims.delivers_an_old_request,
            [chain(VOTE, PROMISES), chain(Stop(Point.PROMISES, Way.MUTE), PROMISES)],
            [chain(PROMISES), chain(VOTE, VOTE), chain(PROMISES, PROMISES)],
        ),
        (
            aims.delivers_an_old_request_after_a_restart,
            [chain(VOTE, RESTART_AT_PROMISES)],
            [chain(VOTE, PROMISES), chain(RESTART_AT_PROMISES)],
        ),
        (
            aims.restarts_the_only_witness,
            [chain(Stop(Point.QUORUM, restart=Restart.VOTERS)), chain(Stop(Point.QUORUM, Way.RESTARTS))],
            [chain(QUORUM), chain(RESTART_AT_PROMISES)],
        ),
        (aims.votes_without_a_promise, [chain(VOTE, NO_PROMISE)], [chain(VOTE, QUORUM)]),
    ],
)
def test_aim_chooses_the_chains_that_can_reach_its_situation(aim, hits, misses):
    assert all(map(aim, hits))
    assert not any(map(aim, misses))
