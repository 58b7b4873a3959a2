"""A search has time for only a few plays of each chain, so one that is made for a mistake must expose it often."""

import pytest
from msgspec.structs import replace

import harness
from benchmarks.own_paxos.catalogue import PROGRAMS
from benchmarks.own_paxos.searches import SAFETY
from harness.programs.consensus.strategy import search
from harness.programs.consensus.strategy.chains import Chain, Point, Stop, Victim, Way
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import MILLISECOND, Pace
from nemesis.strategies.explored import Progress, ThisCampaign

pytestmark = pytest.mark.nightly

PLAYS = 16
PACE = Pace(
    start_ns=14 * MILLISECOND,
    latency_ns=3 * MILLISECOND,
    takeover_ns=760 * MILLISECOND,
    reaction_ns=2 * MILLISECOND,
    removal="partition",
    streams_only=True,
)
"""As the trial measures it."""
FIRST_RUN = Progress(campaign=ThisCampaign(owed=()))
VOTE = Stop(Point.VOTE)
REELECTION = (
    VOTE._replace(victim=Victim.LATE_REPLY),
    VOTE._replace(victim=Victim.RESTARTED_TIMERS),
    VOTE._replace(way=Way.MUTE),
)


@pytest.mark.parametrize(
    ("bug", "nodes", "stops"),
    [
        ("stale_acks", 5, REELECTION),
        ("ballot_reuse", 3, (VOTE, VOTE._replace(victim=Victim.NOT_STORED))),
        ("own_vote_unsynced", 3, (Stop(Point.QUORUM, Way.RESTARTS),)),
    ],
)
def test_chain_exposes_its_mistake_in_a_third_of_its_plays(tmp_path, monkeypatch, bug, nodes, stops):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(search, "chains_of", lambda *_: [Chain((Stop(Point.QUORUM),)), Chain(stops)])
    system = f"{PROGRAMS}/leader/system.py:MultiPaxos"
    asked = PlanOptions(system, settings=(f"bug={bug}",), nodes=nodes, virtual=True, pace=PACE, progress=FIRST_RUN)
    plans = (plan_for(replace(asked, seed=seed)) for seed in range(PLAYS))
    results = (harness.replay(plan, backend="virtual") for plan in plans)
    hits = sum(any(violation.rule.startswith(SAFETY) for violation in result.violations) for result in results)
    assert hits >= PLAYS / 3
