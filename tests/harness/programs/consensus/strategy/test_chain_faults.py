"""An episode injects what its chain says, at the events that it names."""

from itertools import pairwise

import pytest
from msgspec.structs import replace

from harness.programs.consensus.strategy.chain_faults import episode_faults
from harness.programs.consensus.strategy.chains import Company, Ending, Point, Restart, Stop, Victim, Way, plain_chains
from harness.programs.consensus.strategy.program import Printed
from harness.programs.consensus.strategy.stage_faults import late_messages
from nemesis.draws import stream
from nemesis.faults.fault import LONGEST_NS
from nemesis.plan import SECOND
from nemesis.tolerance.fault_model import USUAL_KINDS
from tests.harness.programs.consensus.strategy.test_search import ALL_STEPS, THREE_REPLICAS, WITH_LEADER
from tests.harness.programs.consensus.strategy.test_variations import (
    FORKED,
    MUTE_VOTE,
    NO_PROMISE,
    ONE_NODE,
    PACE,
    QUORUM,
    RENAME,
    SIX,
    STREAMS,
    UNSTORED_VOTE,
    VARIATIONS,
    VOTE,
    chain,
    family,
    offered,
    program,
)

SEEDS = range(12)
EVENTS = {Point.PROMISES: "promise-quorum", Point.VOTE: "vote", Point.QUORUM: "quorum"}
AWAY = "away"
CRASH = "crash"


def faults_of(one, seed=0, of=None, episode=1, skipped_instances=0):
    draw = stream(str(seed))
    return list(episode_faults(of or program(), one, draw, episode=episode, skipped_instances=skipped_instances))


def effects_of(fault):
    """All words that describe it."""
    if fault.kind in ("kill", "power"):
        return {fault.kind, CRASH}
    if fault.params.get("shape") == "one_way":
        return {fault.params["direction"]}
    return {fault.kind, fault.params.get("in_flight"), AWAY if fault.until and fault.kind != "delay" else None}


def matching(faults, effect, target, event):
    """``event`` is a part of the trigger."""
    on_target = (fault for fault in faults if fault.target.removeprefix("step:") == target)
    return [fault for fault in on_target if effect in effects_of(fault) and event in fault.trigger]


@pytest.mark.parametrize("printed", [ALL_STEPS, WITH_LEADER])
def test_each_stop_of_a_plain_chain_takes_its_ballot_away_until_a_rival_is_stopped(printed):
    for seed, plain in enumerate(plain_chains(printed)):
        absences = [fault for fault in faults_of(plain, seed, program(printed)) if fault.until]
        first, *later = (EVENTS[point] for point in plain.points)
        assert [fault.trigger for fault in absences] == [f"step:{first}", *(f"step:rival-{event}" for event in later)]
        assert [fault.stage for fault in absences] == list(range(1, len(plain.stops) + 1))
        assert all(earlier.until == following.trigger for earlier, following in pairwise(absences))
        assert absences[-1].until == "step:rival-quorum"
        assert {fault.target for fault in absences} == {"step:proposer,voters,bystanders"}
        assert not any(fault.linger_ns or fault.after_ns for fault in absences)


@pytest.mark.parametrize("name", VARIATIONS)
def test_each_variation_changes_the_faults(name):
    printed = ALL_STEPS if name in offered(program()) else WITH_LEADER

    def unnamed_faults(one):
        return [replace(fault, scenario="") for fault in faults_of(one, of=program(printed))]

    for plain in plain_chains(printed):
        for varied, _ in VARIATIONS[name].of(plain):
            assert unnamed_faults(varied) != unnamed_faults(plain), str(varied)


ALL = "proposer,voters,bystanders"
LATE_REPLY = chain(Stop(Point.VOTE, victim=Victim.LATE_REPLY), VOTE, MUTE_VOTE)
REELECTION = LATE_REPLY.with_stop(1, Stop(Point.VOTE, victim=Victim.RESTARTED_TIMERS))
CRASH_AT_WRITE = Stop(Point.WRITE, restart=Restart.VOTERS)
RESTARTED_VOTERS = Stop(Point.PROMISES, restart=Restart.VOTERS)


@pytest.mark.parametrize(
    ("one", "expected"),
    [
        (chain(MUTE_VOTE), [("mute", ALL, ":vote")]),
        (chain(Stop(Point.VOTE, Way.DOWN), QUORUM), [(CRASH, ALL, ":vote"), ("lost", ALL, ":vote")]),
        (
            chain(Stop(Point.VOTE, Way.RESTARTS)),
            [(CRASH, "proposer", ":vote"), ("lost", "proposer", ":vote"), (AWAY, "voters,rivals", ":vote")],
        ),
        (chain(Stop(Point.QUORUM, Way.RESTARTS)), [("power", "proposer", ":quorum")]),
        (
            chain(Stop(Point.VOTE, Way.FOR_GOOD)),
            [("kill", "proposer,voter", ":vote"), ("lost", "proposer", ":vote"), ("lost", "learners", ":vote")],
        ),
        (chain(Stop(Point.LEARNED)), [(AWAY, f"author,{ALL}", ":decided"), ("lost", "learners", ":decided")]),
        (chain(VOTE, Stop(Point.REIGN)), [(AWAY, ALL, ":vote"), (AWAY, f"author,{ALL}", " step:decided")]),
        (chain(Stop(Point.QUORUM, victim=Victim.NEXT_WRITE)), [(CRASH, "author", "before file:")]),
        (LATE_REPLY, [("mute", "bystander", ":vote"), ("deaf", "bystander", ":vote")]),
        (
            chain(VOTE, NO_PROMISE),
            [(AWAY, "proposer", ":vote"), ("deaf", "bystander", ":vote"), ("deaf", "voter", "rival-promise-quorum")],
        ),
        (
            chain(Stop(Point.PROMISES, Way.MUTE), NO_PROMISE),
            [("mute", "proposer", ":promise-quorum"), ("deaf", "voter", ":promise-quorum"), (AWAY, ALL, ":quorum")],
        ),
        (
            chain(VOTE, UNSTORED_VOTE),
            [
                ("held", "returning", "rival-promise-quorum"),
                ("kill", "author", "before file:write"),
                (AWAY, "author", ":vote"),
                ("lost", "returning", ":vote"),
            ],
        ),
        (chain(VOTE, RESTARTED_VOTERS), [(CRASH, "voters", "rival-promise-quorum")]),
        (chain(CRASH_AT_WRITE, has_lag=True), [("power", "author", "file:sync"), (AWAY, "others", "file:sync")]),
        (chain(VOTE, CRASH_AT_WRITE), [("kill", "author", "file:write"), (AWAY, "others", "file:write")]),
        (chain(VOTE, RENAME), [("delay", "all", ":vote"), (AWAY, "others", "file:rename")]),
        (chain(VOTE, Stop(Point.RENAME, restart=Restart.VOTERS)), [(CRASH, "author", "file:rename")]),
        (chain(Stop(Point.RENAME, restart=Restart.ALL)), [(CRASH, "author,others", "file:rename")]),
        (chain(VOTE, has_lag=True), [(AWAY, "bystanders,voters", ":decided")]),
        (chain(VOTE, ending=Ending.RESTARTED), [(CRASH, ALL, ":vote")]),
        (chain(VOTE, ending=Ending.UNINFORMED), [("lost", ALL, ":vote")]),
    ],
    ids=str,
)
def test_each_choice_of_a_chain_injects_its_fault_whatever_is_drawn(one, expected):
    crashes = sum(effect in (CRASH, "kill", "power") for effect, _, _ in expected)
    for seed in SEEDS:
        faults = faults_of(one, seed)
        for description in expected:
            assert matching(faults, *description), description
        assert sum(CRASH in effects_of(fault) for fault in faults) == crashes


def test_half_of_the_nodes_leave_for_several_decisions():
    [fault] = faults_of(chain(Stop(Point.VOTE, company=Company.HALF)))
    leavers = set(fault.target.removeprefix("agent:").split(","))
    assert len(leavers) == 3
    assert leavers < set(SIX)
    assert fault.until.endswith("th step:decided")


def test_absences_lose_or_hold_messages_and_are_sometimes_pauses():
    absences = [fault for seed in range(60) for fault in faults_of(chain(VOTE), seed) if fault.until]
    assert {fault.params.get("in_flight", fault.kind) for fault in absences} == {"lost", "held", "pause"}
    assert {"spread_ns" in fault.params for fault in absences if fault.kind == "partition"} == {False, True}


@pytest.mark.parametrize(
    ("of", "kind"),
    [
        (program(pace=replace(PACE, removal="kill")), "kill"),
        (program(pace=replace(PACE, removal="pause")), "pause"),
        (program(in_flight=()), "pause"),
        (program(pace=replace(PACE, removal="kill"), restarting=(), kinds=USUAL_KINDS - {"pause"}), "partition"),
        (program(pace=replace(PACE, removal="kill"), kinds=USUAL_KINDS - {"pause", "kill"}), "partition"),
    ],
)
def test_agents_leave_in_the_way_that_the_others_notice_if_the_fault_model_allows_it(of, kind):
    for seed in SEEDS:
        faults = faults_of(chain(VOTE), seed, of)
        assert [fault.kind for fault in faults if fault.until] == [kind]
        assert any(fault.kind == "partition" for fault in faults) == bool(of.model.in_flight)


def test_on_streams_only_a_crash_makes_an_acceptor_miss_phase_1():
    assert matching(faults_of(chain(VOTE, NO_PROMISE), of=program(pace=STREAMS)), CRASH, "bystander", ":vote")


@pytest.mark.parametrize("one", [chain(VOTE, RESTARTED_VOTERS), chain(VOTE, ending=Ending.LATE)], ids=str)
def test_old_messages_arrive_some_time_after_the_end_of_their_absence(one):
    for seed in SEEDS:
        [absence] = matching(faults_of(one, seed, program(kinds=USUAL_KINDS - {"pause"})), "held", ALL, ":vote")
        assert absence.linger_ns > program().scale.flight_ns


def test_voters_restart_only_after_their_replies_have_left():
    for one in (chain(RESTARTED_VOTERS), chain(Stop(Point.QUORUM, Way.RESTARTS))):
        assert all(fault.after_ns for fault in faults_of(one) if CRASH in effects_of(fault))


@pytest.mark.parametrize(
    ("one", "skipped", "least"),
    [(chain(VOTE), 4, 5), (chain(VOTE, has_lag=True), 0, 3), (chain(VOTE, has_long_reign=True), 0, 11)],
)
def test_instances_pass_before_the_first_stop(one, skipped, least):
    [absence] = matching(faults_of(one, skipped_instances=skipped), AWAY, ALL, ":vote")
    assert int(absence.trigger.split()[0][:-2]) >= least


@pytest.mark.parametrize(
    ("one", "until"),
    [
        (chain(Stop(Point.VOTE, Way.RESTARTS)), "step:quorum"),
        (chain(VOTE, UNSTORED_VOTE), "step:quorum"),
        (chain(Stop(Point.QUORUM, Way.RESTARTS)), "step:rival-quorum"),
        (chain(VOTE, ending=Ending.UNINFORMED), " step:decided"),
        (chain(VOTE, RENAME), " step:decided"),
    ],
    ids=str,
)
def test_last_absence_ends_when_the_others_have_gone_on(one, until):
    """A restarted proposer may use its ballot again, which is then no rival."""
    *_, last = (fault for fault in faults_of(one) if fault.until)
    assert last.until.endswith(until)


@pytest.mark.parametrize(
    ("one", "episode", "waits"),
    [
        (chain(VOTE, QUORUM), 2, False),
        (chain(VOTE, NO_PROMISE), 1, False),
        (chain(VOTE, NO_PROMISE), 2, True),
        (chain(Stop(Point.VOTE, Way.RESTARTS)), 2, True),
        (chain(Stop(Point.RENAME, restart=Restart.ALL)), 2, True),
        (chain(RENAME, has_lag=True), 2, False),
    ],
)
def test_delicate_episode_waits_until_the_one_before_it_has_calmed_down(one, episode, waits):
    assert {fault.stage for fault in faults_of(one, episode=episode) if fault.wait_ns} == ({1} if waits else set())


SEPARATE_ROLES = {"roles": {"p": SIX[:3], "a": SIX[3:]}, "needed": {"p": 1, "a": 2}, "takers": SIX[:3]}


@pytest.mark.parametrize(("point", "event"), [(Point.REPLY, "step:reply"), (Point.NEXT_ROUND, "step:reply-again")])
def test_without_printed_votes_only_the_replies_of_acceptors_are_stops(point, event):
    for seed in SEEDS:
        *_, absence = faults_of(chain(Stop(point)), seed, program(Printed(), **SEPARATE_ROLES))
        assert absence.trigger.endswith(f"role a {event}")
        assert absence.until == "step:decided"


@pytest.mark.parametrize("missing", ["kill", "power", "delay"])
def test_episode_does_without_a_kind_that_the_fault_model_lacks(missing):
    limited = program(kinds=USUAL_KINDS - {missing})
    for one in (chain(VOTE, CRASH_AT_WRITE), chain(VOTE, UNSTORED_VOTE), chain(VOTE, RENAME)):
        assert missing not in {fault.kind for fault in faults_of(one, of=limited)}


@pytest.mark.parametrize("one", [chain(VOTE, RENAME), chain(RENAME, has_lag=True)], ids=str)
def test_absence_waits_longer_for_a_replaced_file_which_may_be_a_followers(one):
    absences = [next(fault for fault in faults_of(one, seed) if fault.until) for seed in SEEDS]
    assert all(fault.duration_ns > program().scale.patience_ns for fault in absences)
    assert {fault.until for fault in absences} == {"file:rename *", "2nd file:rename *"}


def test_requests_of_a_new_leader_are_late_until_it_has_crashed():
    faults = faults_of(chain(VOTE, UNSTORED_VOTE), of=program(kinds=USUAL_KINDS - {"pause"}))
    first, late, crash = faults[:3]
    assert first.until == late.trigger
    assert late.until == f"fault:{crash.name}"


@pytest.mark.parametrize(("model", "target"), [({}, "bystander"), (SEPARATE_ROLES, "voter")])
def test_late_reply_comes_from_another_node_than_the_proposer_and_arrives_at_the_last_stop(model, target):
    [late] = matching(faults_of(LATE_REPLY, of=program(**model)), "mute", target, ":vote")
    assert late.until == "2nd step:rival-vote"


@pytest.mark.parametrize(
    ("printed", "kinds", "is_paused"),
    [(WITH_LEADER, USUAL_KINDS, True), (WITH_LEADER, USUAL_KINDS - {"pause"}, False), (ALL_STEPS, USUAL_KINDS, False)],
)
def test_late_acceptor_is_paused_if_it_could_campaign(printed, kinds, is_paused):
    faults = faults_of(LATE_REPLY, of=program(printed, kinds=kinds))
    assert bool(matching(faults, "pause", "bystander", ":vote")) == is_paused


def test_first_proposer_gets_a_head_start_and_a_restarted_follower_as_its_company():
    faults = faults_of(REELECTION, of=program(WITH_LEADER))
    restart, *_ = (fault for fault in faults if fault.stage == 2)
    assert (restart.kind, restart.target) == ("kill", "step:others")
    assert 0 < restart.after_ns < PACE.takeover_ns / 2
    assert matching(faults, "mute", "proposer,returning", "rival-vote")


@pytest.mark.parametrize("one", [REELECTION, chain(VOTE, UNSTORED_VOTE)], ids=str)
def test_first_proposer_returns_at_once_if_the_next_stop_counts_on_it(one):
    faults = [fault for seed in range(40) for fault in faults_of(one, seed, program(WITH_LEADER))]
    absences = [fault for fault in faults if fault.stage == 1 and fault.kind == "partition" and fault.until]
    assert absences
    assert all(fault.params["in_flight"] == "held" and "spread_ns" not in fault.params for fault in absences)


@pytest.mark.parametrize("needs_every_agent", [False, True])
def test_cut_lets_new_calls_through_only_if_nobody_goes_on_without_the_agent(needs_every_agent):
    of = program(pace=replace(PACE, waited_ns=needs_every_agent * 1000 * SECOND))
    faults = [fault for seed in SEEDS for fault in faults_of(chain(VOTE), seed, of)]
    assert any("window_ns" in fault.params for fault in faults) == needs_every_agent


@pytest.mark.parametrize("one", [chain(RESTARTED_VOTERS), chain(VOTE, ending=Ending.RESTARTED)], ids=str)
def test_restart_is_sometimes_a_kill_and_sometimes_a_power_cut(one):
    kinds = {fault.kind for seed in SEEDS for fault in faults_of(one, seed)}
    assert kinds >= {"kill", "power"}


def test_scenario_names_the_ending_too():
    assert len({faults_of(chain(VOTE, ending=ending))[0].scenario for ending in Ending}) == len(Ending)


WITHOUT_PAUSES = program(kinds=USUAL_KINDS - {"pause"})
UNSTORED_AFTER_TAKEOVER = chain(VOTE, UNSTORED_VOTE)
RESTART_AT_RENAME = Stop(Point.RENAME, restart=Restart.VOTERS)
ALL_RESTART_AT_RENAME = chain(Stop(Point.RENAME, restart=Restart.ALL))
EVERY_FAMILY = {
    name: min(family(name, ALL_STEPS) or family(name, WITH_LEADER), key=lambda one: (one.size, str(one)))
    for name in VARIATIONS
}
"""A variation -> its shortest chain."""


@pytest.mark.parametrize("kinds", [USUAL_KINDS, USUAL_KINDS - {"pause"}], ids=["with pauses", "without"])
def test_program_without_links_is_paused_instead_of_cut_off_if_it_allows_that(kinds):
    limited = program(in_flight=(), kinds=kinds)
    for name in offered(limited):
        assert {fault.kind for fault in faults_of(EVERY_FAMILY[name], of=limited)} <= kinds - {"partition"}
    pauses = [fault for fault in faults_of(chain(VOTE, has_lag=True), of=limited) if fault.kind == "pause"]
    assert len(pauses) == (2 if "pause" in kinds else 0)


@pytest.mark.parametrize("one", [chain(Stop(Point.VOTE, Way.DOWN)), chain(Stop(Point.LEARNED))], ids=str)
def test_no_pause_stands_in_for_the_loss_of_messages(one):
    assert len(faults_of(one, of=program(in_flight=()))) == 1


def test_pause_gets_no_parameter_of_a_partition():
    faults = faults_of(UNSTORED_AFTER_TAKEOVER, of=program(in_flight=()))
    assert not any(fault.params for fault in faults if fault.kind == "pause")


def test_threads_of_one_program_get_no_slow_links_and_their_voter_replies_late():
    threads = program(roles={"": SIX[:1]}, needed={"": 1}, restarting=(), takers=SIX[:1])
    assert "delay" not in {fault.kind for fault in faults_of(chain(VOTE, RENAME), of=threads)}
    assert matching(faults_of(LATE_REPLY, of=threads), "mute", "voter", ":vote")


@pytest.mark.parametrize(
    ("of", "way"), [(program(), "out"), (program(pace=FORKED, **ONE_NODE), "within")], ids=["nodes", "forked agents"]
)
def test_slow_links_are_those_between_the_agents(of, way):
    [slow] = matching(faults_of(chain(VOTE, RENAME), of=of), "delay", "all", ":vote")
    assert slow.params["way"] == way


@pytest.mark.parametrize("latency_ns", [0, 100 * LONGEST_NS], ids=["usual", "very slow"])
def test_times_of_links_follow_the_pace_up_to_their_limit(latency_ns):
    pace = replace(PACE, latency_ns=latency_ns, reaction_ns=latency_ns, waited_ns=1000 * (latency_ns + SECOND))
    of = program(pace=pace)
    faults = [fault for seed in range(30) for fault in faults_of(chain(VOTE, RENAME), seed, of)]
    for name in ("window_ns", "delay_ns", "spread_ns"):
        [time_ns] = {fault.params[name] for fault in faults if name in fault.params}
        assert time_ns == LONGEST_NS if latency_ns else 0 < time_ns < of.scale.patience_ns
    assert {"window_ns" in fault.params for fault in faults if fault.kind == "partition"} == {False, True}


def test_lag_may_last_for_a_snapshot_only_if_it_is_long_enough_for_one():
    patience_ns = program().scale.patience_ns
    lags = (faults_of(chain(VOTE, has_lag=True), seed)[0] for seed in SEEDS)
    kinds = {(int(lag.until.split()[0][:-2]) > 10, lag.duration_ns > patience_ns) for lag in lags}
    assert kinds == {(False, False), (True, True)}


def test_absence_that_awaits_no_file_ends_with_the_usual_patience():
    absences = (fault for fault in faults_of(chain(VOTE, VOTE, RENAME)) if AWAY in effects_of(fault))
    assert [fault.duration_ns > program().scale.patience_ns for fault in absences] == [False, True, False]


def test_late_requests_arrive_at_varying_times_well_after_the_restart():
    lingers = {faults_of(UNSTORED_AFTER_TAKEOVER, seed, WITHOUT_PAUSES)[1].linger_ns for seed in SEEDS}
    assert len(lingers) > 1
    assert min(lingers) > WITHOUT_PAUSES.scale.unit_ns // 2


def test_old_requests_are_kept_for_a_node_that_has_not_stored_its_vote():
    assert all(
        matching(faults_of(UNSTORED_AFTER_TAKEOVER, seed, WITHOUT_PAUSES), "held", ALL, ":vote") for seed in SEEDS
    )


def test_messages_of_a_paused_node_are_lost_for_a_moment_and_not_for_its_whole_absence():
    loss, pause, *_ = faults_of(UNSTORED_AFTER_TAKEOVER, of=program(pace=replace(PACE, removal="pause")))
    assert (loss.until, pause.until) == (None, "step:rival-promise-quorum")


def test_earlier_absence_loses_or_holds_messages_unless_a_restart_follows():
    fates = {faults_of(chain(VOTE, QUORUM), seed, WITHOUT_PAUSES)[0].params["in_flight"] for seed in SEEDS}
    assert fates == {"lost", "held"}


def test_restart_at_a_replaced_file_comes_with_and_without_slow_links():
    episodes = (faults_of(chain(VOTE, RESTART_AT_RENAME), seed) for seed in SEEDS)
    assert {any(fault.kind == "delay" for fault in faults) for faults in episodes} == {False, True}


def test_all_nodes_get_time_to_replace_their_files_before_they_restart():
    held_requests, restart = faults_of(ALL_RESTART_AT_RENAME)
    assert restart.after_ns > program().scale.unit_ns // 2
    assert held_requests.params["peer"] == "clients"
    assert held_requests.params["delay_ns"] >= restart.after_ns


def test_requests_that_are_held_for_a_restart_arrive_before_they_time_out():
    held_requests, _ = faults_of(ALL_RESTART_AT_RENAME)
    assert held_requests.params["delay_ns"] < program().scale.timeout_ns


def test_proposer_with_a_single_vote_restarts_at_once():
    [restart] = matching(faults_of(chain(Stop(Point.VOTE, Way.RESTARTS))), CRASH, "proposer", ":vote")
    assert not restart.after_ns


def test_what_a_node_has_sent_before_its_write_still_arrives():
    [absence] = matching(faults_of(chain(VOTE, CRASH_AT_WRITE)), AWAY, "others", "file:write")
    assert absence.after_ns >= program().scale.flight_ns


@pytest.mark.parametrize(
    ("one", "model", "target"),
    [(chain(RENAME), {}, ALL), (chain(VOTE, RENAME), SEPARATE_ROLES, "proposer,others")],
    ids=["nobody returns", "separate roles"],
)
def test_proposer_leaves_at_a_replaced_file_too(one, model, target):
    assert matching(faults_of(one, of=program(**model)), AWAY, target, "file:rename")


def test_restart_of_all_nodes_begins_at_the_first_replaced_file():
    assert {faults_of(ALL_RESTART_AT_RENAME, seed)[0].trigger for seed in SEEDS} == {"file:rename *"}


def test_without_printed_votes_a_stop_at_a_decision_waits_for_a_new_one():
    *_, last = faults_of(chain(Stop(Point.LEARNED)), of=program(Printed()))
    assert last.trigger == "step:decided"


@pytest.mark.parametrize(
    ("kinds", "expected"), [({"reorder", "delay"}, ("reorder", SECOND)), ({"delay"}, ("delay", SECOND // 2))]
)
def test_late_messages_are_only_delayed_if_they_may_not_be_reordered(kinds, expected):
    model = replace(THREE_REPLICAS, kinds=frozenset(kinds))
    assert [(fault.kind, fault.params["jitter_ns"]) for fault in late_messages(model, 0.5, SECOND)] == [expected]
