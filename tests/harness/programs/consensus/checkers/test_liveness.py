"""When progress and catching up are demanded, what is owed, and from which moment a debt is overdue."""

import pytest
from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.coverage import derive_verdict
from harness.checkers.properties import decide
from harness.programs.checks.facts import FINISHED_NOTE
from harness.programs.consensus.checkers import liveness, quiet_periods, stall_advice
from harness.programs.consensus.checkers.demands import consensus_demands
from harness.programs.consensus.checkers.known_quorums import REMOVED_NOTE
from harness.record.excuses import UNLEARNED_INSTANCE, Excuse
from harness.record.outage_causes import HOST_STALLS
from harness.record.properties import Property, Status
from harness.record.results import Verdict
from harness.record.rows import FaultEvent
from nemesis.plan import SECOND, Workload
from nemesis.targets.child_processes import HIT
from tests.harness.programs.consensus.checkers.test_checks import HEALED_S, NODES, VOTES, Record, ns
from tests.harness.programs.consensus.checkers.test_printed_record import submit
from tests.harness.record.printed_by import note_author

PROGRESS, CATCH_UP = liveness.check_progress, liveness.check_catch_up
RECOVERY_S = 5
NOT_DEMANDED = "not demanded"
SLOW_LOAD = Workload(clients=1, rate=0.1)


class Run(Record):
    workload = None

    def case(self):
        case = super().case()
        return Case(case.run, replace(case.plan, workload=self.workload or case.plan.workload))

    def note(self, at_s, kind, **evidence):
        self.rows.append(FaultEvent(ns(at_s), "note", -1, kind, (), evidence))

    def verdict(self, check):
        result = check(self.case())
        return NOT_DEMANDED if result.verdict is Verdict.PASS and not result.coverage.total else result.verdict

    def status(self, name):
        case = self.case()
        checks = [derive_verdict(check(case)) for check in (PROGRESS, CATCH_UP)]
        return next(one.status for one in decide(consensus_demands(case), checks).properties if one.name is name)

    def assert_overdue_from(self, due_s, check):
        for self.ended_s, expected in [(due_s - 0.001, Verdict.INCONCLUSIVE), (due_s, Verdict.FAIL)]:
            assert self.verdict(check) is expected


@pytest.fixture
def run(tmp_path):
    return Run(tmp_path)


@pytest.fixture
def stuck(run):
    """n3 lacks two instances, and nothing is learned after the faults."""
    run.decide(1, 0, "a")
    run.decide(2, 1, "b", NODES[:2])
    run.decide(6, 2, "c", NODES[:2])
    run.log(11, "submitting d")
    return run


@pytest.mark.parametrize("check", [PROGRESS, CATCH_UP])
@pytest.mark.parametrize(
    ("faults", "has_tcp", "due_s"),
    [
        ([], False, HEALED_S + RECOVERY_S),
        ([("pause", 1, {})], True, HEALED_S + RECOVERY_S),
        ([("partition", 4, {})], False, HEALED_S + RECOVERY_S),
        ([("partition", 4, {})], True, 10 + 6 + 3),
        ([("partition", 4, {}), ("partition", 9, {})], True, 10 + 6 + 3),
        ([("partition", 4, {"in_flight": "held", "spread_ns": 4 * SECOND})], True, 10 + 4 + 3),
        ([("partition", 1, {}), ("partition", 4, {"in_flight": "held"})], True, 10 + 9 + 3),
        ([("delay", 1, {"delay_ns": 4 * SECOND, "jitter_ns": SECOND})], True, 10 + 5 + 3),
        ([("delay", 1, {"delay_ns": 2 * SECOND, "jitter_ns": 0})] * 2, False, 10 + 4 + 3),
    ],
)
def test_debt_is_overdue_after_the_recovery_time_and_the_last_late_message(stuck, check, faults, has_tcp, due_s):
    for kind, begin_s, params in faults:
        stuck.fault(kind, "n3", begin_s, HEALED_S, **params)
    if has_tcp:
        stuck.note(0, quiet_periods.TCP_NOTE)
    stuck.assert_overdue_from(due_s, check)


def test_only_paying_off_an_old_debt_gives_more_time(stuck):
    stuck.decide(HEALED_S, 3, "e", NODES[:2])
    stuck.log(12, "learned 3 e", ("n3",))
    stuck.log(13, "learned 3 e", ("n3",))
    stuck.log(14, "learned 0 a", ("n1",))
    stuck.log(14.5, "learned 4 other", ("n3",))
    stuck.assert_overdue_from(12 + RECOVERY_S, CATCH_UP)


def test_backlog_of_old_requests_delays_a_stall(stuck):
    stuck.log(HEALED_S, "submitting old")
    stuck.log(13, "learned 3 old")
    stuck.assert_overdue_from(13 + RECOVERY_S, PROGRESS)
    assert PROGRESS(stuck.case()).violations[0].time_ns == ns(13)


@pytest.mark.parametrize(
    ("has_load", "workload", "probes_s", "stalled_s", "behind_s"),
    [
        (False, SLOW_LOAD, [12, 22], 15, 15),
        (True, SLOW_LOAD, [12, 22], 22, 17),
        (True, SLOW_LOAD, [12, 22, 23], 22, 17),
    ],
)
def test_slow_load_gets_the_time_for_its_probes(run, has_load, workload, probes_s, stalled_s, behind_s):
    run.declared["has_load"] = has_load
    run.workload = workload
    run.log(1, "learned 0 a", NODES[:2])
    submit(run, [(at_s, str(at_s), "ok", None) for at_s in probes_s])
    run.log(12, "submitting b")
    if stalled_s > 15:
        stalled_s += run.case().plan.timing.operation_timeout_ns / SECOND
    run.assert_overdue_from(stalled_s, PROGRESS)
    run.assert_overdue_from(behind_s, CATCH_UP)


def test_run_allows_the_longest_interval_for_each_client_and_probe(run):
    plan = run.case().plan
    assert liveness.probing_ns(replace(plan, workload=SLOW_LOAD), takers=3) == (1 + 2 * 3) * 15 * SECOND


@pytest.mark.parametrize(("check", "name"), [(PROGRESS, "progress"), (CATCH_UP, "catch-up")])
def test_waiver_lifts_only_its_own_check(stuck, check, name):
    stuck.declared["waived"] = (name,)
    assert {one: stuck.verdict(one) for one in (PROGRESS, CATCH_UP)} == {
        one: NOT_DEMANDED if one is check else Verdict.FAIL for one in (PROGRESS, CATCH_UP)
    }
    assert liveness.Liveness(stuck.case()).debts(name) == []


@pytest.mark.parametrize(("waived", "expected"), [((), Verdict.FAIL), (("progress",), NOT_DEMANDED)])
def test_stall_beside_a_dead_minority_fails_unless_it_is_waived(stuck, waived, expected, monkeypatch):
    violations = PROGRESS(stuck.case()).violations
    stuck.decide(12, 3, "d")
    stuck.declared["waived"] = waived
    monkeypatch.setattr(liveness, "stalls", lambda case: iter(violations))
    assert stuck.verdict(PROGRESS) == expected


def test_interrupt_after_the_last_look_excuses_nothing(stuck):
    stuck.note(17, "interrupted")
    assert stuck.verdict(PROGRESS) is Verdict.FAIL


@pytest.mark.parametrize(("has_faults", "expected"), [(False, NOT_DEMANDED), (True, Verdict.FAIL)])
def test_run_without_any_decision_is_a_stall_only_after_faults(run, has_faults, expected):
    run.log(11, "submitting a")
    if has_faults:
        run.fault("pause", "n1", 1, 2)
    assert run.verdict(PROGRESS) == expected


@pytest.mark.parametrize(
    ("alive", "kind", "expected"),
    [
        (NODES[:2], "kill", Verdict.FAIL),
        (NODES[:1], "kill", NOT_DEMANDED),
        (NODES[:1], "pause", Verdict.FAIL),
        ((), "pause", NOT_DEMANDED),
    ],
)
def test_only_injected_crashes_excuse_the_lack_of_a_quorum(stuck, alive, kind, expected):
    stuck.alive = alive
    for node in set(NODES) - set(alive):
        stuck.fault(kind, node, 4, 5)
    assert stuck.verdict(PROGRESS) == expected


def test_nothing_is_demanded_without_a_living_learner(run):
    run.declared |= {"roles": {"n1": "acceptor", "n2": "acceptor", "n3": "learner"}, "needed": {"learner": 0}}
    run.decide(1, 0, "a", ("n3",))
    run.log(11, "submitting b")
    assert run.verdict(PROGRESS) is Verdict.FAIL
    run.alive = NODES[:2]
    assert run.verdict(PROGRESS) == NOT_DEMANDED


@pytest.mark.parametrize(
    ("declared", "killed", "expected"),
    [
        ({"acceptors": 3}, [], Verdict.FAIL),
        ({"acceptors": 3}, [1], Verdict.FAIL),
        ({"acceptors": 3}, [1, 2], NOT_DEMANDED),
        ({"acceptors": 4}, [1, 2], NOT_DEMANDED),
        ({"acceptors": 5}, [1, 2], Verdict.FAIL),
        ({"acceptors": 6}, [1], Verdict.INCONCLUSIVE),
        ({"acceptors": 5}, [9], Verdict.INCONCLUSIVE),
        ({"acceptors": 4}, [1], Verdict.FAIL),
        ({"acceptors": 5, "vote_quorum": 2}, [1], Verdict.FAIL),
        ({"acceptors": 5, "vote_quorum": 2}, [1, 2], NOT_DEMANDED),
        ({"acceptors": 5, "vote_quorum": 4}, [1], Verdict.FAIL),
        ({"acceptors": 5, "vote_quorum": 4}, [1, 2], NOT_DEMANDED),
    ],
)
def test_stall_after_a_killed_child_fails_if_that_was_a_spare_acceptor(run, declared, killed, expected):
    """The processes 1 to 5 of n1 vote, and the last also learns."""
    run.declared |= VOTES | declared
    for pid in range(1, 6):
        note_author(run.directory / "logs/n1.1.log", pid - 1, pid)
        run.log(1, "accepted 0 1 a")
    run.log(2, "learned 0 a", NODES)
    run.log(11, "submitting b")
    for pid in killed:
        run.fault("kill", "n1", 3, 3)
        run.rows[-2].evidence[HIT] = {"n1": {"pid": pid}}
    assert run.verdict(PROGRESS) == expected


def _agent(pid, code, *steps):
    return {"pid": pid, "names": [f"agent{pid}"], "code": code, "steps": steps, "is_running": pid != 1}


@pytest.mark.parametrize(
    ("agents", "expected"),
    [
        pytest.param([_agent(1, "Proposer"), _agent(2, "Proposer")], Verdict.FAIL, id="one of two proposers"),
        pytest.param([_agent(1, "Proposer"), _agent(2, "Client")], Verdict.INCONCLUSIVE, id="the only proposer"),
        pytest.param([_agent(1, ""), _agent(2, "")], Verdict.INCONCLUSIVE, id="unknown code"),
        pytest.param(
            [_agent(1, "run"), _agent(2, "run"), _agent(3, "run", "learned")], Verdict.INCONCLUSIVE, id="shared code"
        ),
        pytest.param([_agent(pid, "Node", "learned") for pid in (1, 2, 3)], Verdict.FAIL, id="one of three"),
        pytest.param([_agent(1, "Leader", "learned"), _agent(2, "Node", "learned")], Verdict.INCONCLUSIVE, id="unlike"),
    ],
)
@pytest.mark.parametrize("values", [1, liveness.VALUES_IN_VAIN])
def test_others_must_do_without_an_agent_only_if_one_has_its_role(run, agents, expected, values):
    run.decide(1, 0, "a")
    for number in range(values):
        run.log(11, f"submitting b{number}")
    run.fault("kill", "n1", 3, 3)
    run.rows[-2].evidence.update({HIT: {"n1": {"pid": 1}}, "own_agents": [{"name": "agent1", "pid": 1}]})
    run.note(31, "own_agents", processes=agents, unmapped=[])
    assert run.verdict(PROGRESS) == (expected if values > 1 else Verdict.INCONCLUSIVE)


@pytest.mark.parametrize(
    ("declared", "dead", "is_submitted", "is_stalled"),
    [
        ({"takers": NODES[:2]}, None, True, True),
        ({"takers": NODES[:2]}, None, False, False),
        ({"takers": NODES[:2]}, "n3", True, True),
        ({"takers": NODES[:2]}, "n1", True, False),
        ({"takers": NODES[:2], "has_load": True}, "n1", False, True),
        ({"takers": NODES[:1], "has_load": True}, "n1", False, False),
        ({"single_decree": True}, None, True, False),
    ],
)
def test_stall_needs_a_value_that_a_living_node_has_got(run, declared, dead, is_submitted, is_stalled):
    run.declared |= declared
    run.alive = tuple(node for node in NODES if node != dead)
    run.decide(1, 77, "a")
    if is_submitted:
        run.log(11, "submitting b")
    if declared.get("has_load"):
        submit(run, [(11, value, "ok", None) for value in "bcde"])  # a stall needs two probes for each taker
        run.ended_s = 20
    result = PROGRESS(run.case())
    assert bool(result.violations) == is_stalled
    if is_stalled:
        assert "stuck at instance 78" in result.summary
        assert [node for node in NODES if node in result.summary.partition("; ")[2]] == ([dead] if dead else [])


def test_single_decree_must_be_decided_without_a_new_value(run):
    run.declared["single_decree"] = True
    run.fault("pause", "n1", 1, 2)
    assert run.verdict(PROGRESS) is Verdict.FAIL


def test_one_new_decision_is_progress(stuck):
    stuck.log(11.5, "submitting e")
    stuck.log(12, "learned 3 e")
    result = PROGRESS(stuck.case())
    assert (result.verdict, result.coverage.checked) == (Verdict.PASS, 1)


@pytest.mark.parametrize("received", ["", r"submitting (?P<value>.*)"])
@pytest.mark.parametrize(("is_waiting", "expected"), [(False, Status.CHECKED), (True, Status.UNCHECKED)])
def test_program_without_a_new_value_has_progressed_unless_it_waits_for_its_last(run, received, is_waiting, expected):
    run.declared["received"] = received
    run.decide(1, 0, "a")
    if is_waiting:
        run.log(2, "submitting b")
        run.ended_s = HEALED_S + 1
    assert run.status(Property.PROGRESS) is expected


@pytest.mark.parametrize(
    ("children_at_end", "learns_again", "expected"),
    [
        pytest.param([1, 2], False, Status.CHECKED, id="it stays dead"),
        pytest.param([1, 2, 4], True, Status.CHECKED, id="its successor learns"),
        pytest.param([1, 2, 4], False, Status.VIOLATED, id="its successor hangs"),
    ],
)
def test_killed_child_must_learn_again_if_it_is_replaced(run, children_at_end, learns_again, expected):
    run.declared["learned"] = r"(?P<agent>\w+) learned (?P<instance>\d+) (?P<value>.*)"
    lines = [(1, "p learned 0 a", 1), (1, "q learned 0 a", 2), (1, "r learned 0 a", 3), (11, "submitting b", 1)]
    lines += [(12, "p learned 1 b", 1), (12, "q learned 1 b", 2)] + [(12, "r learned 1 b", 4)] * learns_again
    run.log(0.5, "submitting a", ("n2",))
    for position, (at_s, text, pid) in enumerate(lines):
        note_author(run.directory / "logs/n1.1.log", position, pid)
        run.log(at_s, text)
    for at_s, text in [(1, "s learned 0 a"), (12, "s learned 1 b")]:
        run.log(at_s, text, NODES[1:])
    run.fault("kill", "n1", 3, 3)
    run.rows[-2].evidence[HIT] = {"n1": {"pid": 3, "children": 3}}
    run.note(31, "alive", n1=children_at_end, n2=[], n3=[])
    assert run.status(Property.CATCHING_UP) is expected


@pytest.mark.parametrize(("has_learned", "expected"), [(True, Verdict.INCONCLUSIVE), (False, NOT_DEMANDED)])
def test_pattern_for_receipts_must_match_once_something_is_learned(run, has_learned, expected):
    run.declared["received"] = r"received (?P<value>.*)"
    if has_learned:
        run.decide(1, 0, "a")
    assert run.verdict(PROGRESS) == expected


@pytest.mark.parametrize(
    ("received_s", "crashes_s", "alive", "is_lost"),
    [
        (5, [], NODES, True),
        (HEALED_S, [], NODES, True),
        (HEALED_S + 0.1, [], NODES, True),
        (5, [4], NODES, True),
        (5, [5], NODES, False),
        (5, [4, 6], NODES, False),
        (5, [], NODES[:2], False),
    ],
)
def test_request_is_owed_if_its_receiver_has_lived_ever_since(run, received_s, crashes_s, alive, is_lost):
    run.declared["received"] = r"received (?P<value>.*)"
    run.alive = alive
    run.log(received_s, "received a", ("n3",))
    run.decide(12, 0, "b")
    for crash_s in crashes_s:
        run.fault("kill", "n3", crash_s, crash_s)
    assert [one.rule for one in PROGRESS(run.case()).violations] == ["progress/lost-request"] * is_lost


def test_requests_get_more_time_while_their_backlog_shrinks(run):
    run.declared["received"] = r"received (?P<value>.*)"
    run.log(1, "received a")
    run.log(2, "received b")
    run.log(12, "learned 0 b")
    run.log(13, "learned 0 b", ("n2",))
    run.assert_overdue_from(12 + RECOVERY_S, PROGRESS)


@pytest.mark.parametrize(
    ("missed_s", "crashes_s", "is_behind"),
    [
        ([HEALED_S], [], True),
        ([HEALED_S + 0.1], [], False),
        ([5], [4], False),
        ([5, 6], [4], True),
        ([4, 6], [4], False),
        ([5, 6], [3, 4], False),
        ([5, 6, 7], [3, 4], True),
        ([5, 6, 7], [3, 5.5], False),
    ],
)
def test_learner_may_lack_what_came_before_its_last_crash_and_one_line_for_each(run, missed_s, crashes_s, is_behind):
    run.decide(1, 0, "a")
    for instance, at_s in enumerate(missed_s, 1):
        run.decide(at_s, instance, "b", NODES[:2])
    for crash_s in crashes_s:
        run.fault("kill", "n3", crash_s, crash_s)
    assert [one.details["instance"] for one in CATCH_UP(run.case()).violations] == ["1"] * is_behind


@pytest.mark.parametrize(("known_s", "is_behind"), [([], True), ([1], True), ([1, 5], False), ([1, 6], False)])
def test_learner_that_may_skip_owes_only_what_is_newer_than_all_that_it_knows(run, known_s, is_behind):
    run.decide(5, 0, "a", NODES[:2])
    for instance, at_s in enumerate(known_s, 1):
        run.decide(at_s, instance, "b")
    assert ("skips_instances" in CATCH_UP(run.case()).summary) != is_behind
    run.declared["skips_instances"] = True
    assert bool(CATCH_UP(run.case()).violations) == is_behind


def test_restarted_learner_without_numbers_owes_no_old_instance(run):
    run.declared["learned"] = r"learned (?P<value>.*)"
    run.fault("kill", "n3", 0.5, 0.6)
    for at_s in (1, 2, 3):
        run.log(at_s, "learned a", NODES[:2])
    run.log(11, "submitting b")
    run.log(12, "learned b", NODES[:2])
    run.log(12, "learned b", ("n3",), incarnation=2)
    result = CATCH_UP(run.case())
    assert result.verdict is Verdict.PASS
    assert (result.coverage.checked, result.coverage.total, result.coverage.optional) == (3, 3, True)


def test_learners_without_a_common_instance_are_no_evidence(run):
    run.alive = NODES[:1]
    run.decide(12, 0, "a", NODES[:1])
    assert CATCH_UP(run.case()).coverage.checked == 0


@pytest.mark.parametrize(
    ("kind", "nodes", "needed", "alive", "named"),
    [
        ("kill", NODES[:2], 2, NODES, NODES[:2]),
        ("kill", NODES[:2], 1, NODES, ()),
        ("kill", NODES[:1], 3, NODES, ()),
        ("kill", NODES[1:], 2, NODES[:2], ()),
        ("pause", NODES[:2], 2, NODES, ()),
    ],
)
def test_restarts_are_named_only_if_the_other_nodes_of_their_role_are_no_quorum(run, kind, nodes, needed, alive, named):
    run.declared["roles"] = {"n0": "client", **dict.fromkeys(NODES, "replica"), "n4": "viewer"}
    run.declared["needed"] = {"replica": needed}
    run.alive = alive
    for node in nodes:
        run.fault(kind, node, 1, 2)
    advice = stall_advice.about_restarts(run.case())
    assert [node for node in NODES if node in advice] == list(named)


def test_starved_run_has_no_verdict_only_if_it_would_fail(stuck):
    stuck.note(15, "recovery", processor_starved={"waited_ns": SECOND, "starved_ns": SECOND})
    assert stuck.verdict(PROGRESS) is Verdict.INCONCLUSIVE
    stuck.log(12, "learned 3 d")
    assert stuck.verdict(PROGRESS) is Verdict.PASS


def test_run_that_was_too_costly_to_continue_says_how_long_it_has_waited(stuck):
    stuck.ended_s = 12
    usual = PROGRESS(stuck.case()).summary
    stuck.note(12, liveness.TOO_COSTLY_NOTE, waited_ns=77 * SECOND)
    assert "77" in PROGRESS(stuck.case()).summary
    assert "max_rate" in usual


@pytest.mark.parametrize("has_load", [False, True])
@pytest.mark.parametrize("quitters", [NODES[2:], NODES[1:]])
@pytest.mark.parametrize("has_learned_all", [False, True])
def test_learner_may_exit_only_when_it_has_learned_all_values_of_the_program(run, has_load, quitters, has_learned_all):
    run.declared["has_load"] = has_load
    run.alive = NODES[: -len(quitters)]
    run.ended_s = 20
    submit(run, [(0.5, "a", "ok", None), (11, "b", "ok", None)])
    run.decide(1, 0, "a")
    run.decide(12, 1, "b", NODES if has_learned_all else run.alive)
    for node in quitters:
        run.rows.append(FaultEvent(ns(13 if has_learned_all else 2), "note", -1, FINISHED_NOTE, (node,), {}))
    blamed = [violation.agents[0] for violation in CATCH_UP(run.case()).violations]
    assert blamed == ([] if has_learned_all and not has_load else list(quitters))


@pytest.mark.parametrize("name", [Property.PROGRESS, Property.CATCHING_UP])
@pytest.mark.parametrize(("has_load", "expected"), [(True, Status.UNCHECKED), (False, Status.NOT_APPLICABLE)])
def test_program_that_exits_under_the_load_does_not_pass(run, name, has_load, expected):
    run.declared["has_load"] = has_load
    run.alive = ()
    run.decide(1, 0, "a")
    run.rows += [FaultEvent(ns(2), "note", -1, FINISHED_NOTE, (node,), {}) for node in NODES]
    assert run.status(name) is expected


@pytest.mark.parametrize("learned", [r"learned (?P<instance>\d+) (?P<value>.*)", r"learned \d+ (?P<value>.*)"])
@pytest.mark.parametrize("crashes_s", [[], [9], [2, 9]])
@pytest.mark.parametrize("skips_instances", [False, True])
@pytest.mark.parametrize("is_stuck", [False, True])
def test_learner_has_caught_up_only_if_it_learns_a_new_value(run, learned, crashes_s, skips_instances, is_stuck):
    run.declared |= {"learned": learned, "skips_instances": skips_instances}
    run.decide(1, 0, "a")
    for crash_s in crashes_s:
        run.fault("kill", "n3", crash_s, crash_s + 0.1)
    run.log(9.9, "submitting old")
    run.log(10.5, "learned 1 old", NODES)
    run.decide(12, 2, "new", NODES[:2] if is_stuck else NODES)
    if is_stuck:
        run.assert_overdue_from(12 + RECOVERY_S, CATCH_UP)
    else:
        assert CATCH_UP(run.case()).summary == "n1, n2 and n3 caught up"


@pytest.mark.parametrize(
    ("declared", "expected"),
    [
        pytest.param({"has_load": True}, Status.UNCHECKED, id="the harness submits values"),
        pytest.param({"has_load": True, "waived": ("progress",)}, Status.CHECKED, id="progress is waived"),
        pytest.param({}, Status.CHECKED, id="the program has submitted all its values"),
    ],
)
def test_learner_needs_a_new_value_to_have_caught_up_if_one_must_be_decided(run, declared, expected):
    run.declared |= declared
    run.decide(1, 0, "a")
    assert run.status(Property.CATCHING_UP) is expected


def test_learner_that_replays_its_log_gets_more_time_for_a_new_value(run):
    run.decide(1, 0, "a")
    run.fault("kill", "n3", 9, 9.1)
    run.decide(12, 1, "new", NODES[:2])
    run.log(15, "learned 0 a", ("n3",), incarnation=2)
    run.log(16, "learned 0 a", ("n3",), incarnation=2)
    run.assert_overdue_from(15 + RECOVERY_S, CATCH_UP)


@pytest.mark.parametrize(("check", "silent"), [(PROGRESS, NODES), (CATCH_UP, NODES[2:])])
@pytest.mark.parametrize(
    ("faults", "is_stalled"),
    [
        pytest.param([("kill", 9, 9.1)], True, id="a late kill cures it"),
        pytest.param([], True, id="it ends by itself"),
        pytest.param([("pause", 1, 2), ("kill", 9, 9.1)], True, id="an early fault causes it"),
        pytest.param([("pause", 1, 5), ("kill", 9, 9.1)], False, id="the quiet period is too short"),
        pytest.param([("kill", 5, 5.1)], False, id="a fault divides it"),
    ],
)
def test_stall_is_judged_before_a_later_fault_cures_it(run, check, silent, faults, is_stalled):
    run.declared["restarts"] = True
    for kind, begin_s, end_s in faults:
        run.fault(kind, "n3", begin_s, end_s)
    for instance, at_s in enumerate([*(half / 2 for half in range(2, 20)), 12]):
        run.log(at_s - 0.1, f"submitting v{instance}")
        for node in NODES:
            is_late = node in silent and 1 < at_s < 9.5
            run.log(9.5 if is_late else at_s, f"learned {instance} v{instance}", (node,))
    assert run.verdict(check) is (Verdict.FAIL if is_stalled else Verdict.PASS)


@pytest.mark.parametrize(
    ("starved_at_s", "expected"), [([2, 3, 4], Verdict.INCONCLUSIVE), ([20, 21, 22], Verdict.FAIL)]
)
def test_stall_between_faults_on_a_slow_host_is_no_violation(run, starved_at_s, expected):
    for instance, at_s in enumerate([*(half / 2 for half in range(2, 20)), 12]):
        run.log(at_s - 0.1, f"submitting v{instance}")
        run.log(9.5 if 1 < at_s < 9.5 else at_s, f"learned {instance} v{instance}", NODES)
    run.note(25, HOST_STALLS, stalls=[], starved=[(ns(at_s), SECOND) for at_s in starved_at_s])
    assert run.verdict(PROGRESS) is expected


@pytest.mark.parametrize(
    ("bursts_s", "expected"),
    [
        pytest.param([1.5], Verdict.PASS, id="one burst during an election"),
        pytest.param([1.5, 5.5], Verdict.PASS, id="another within the recovery time"),
        pytest.param([1.5, 6.5], Verdict.FAIL, id="another after the recovery time"),
    ],
)
def test_stall_between_faults_needs_a_value_after_the_recovery_time(run, bursts_s, expected):
    run.decide(1, 0, "a")
    for at_s in bursts_s:
        for number in range(2 * len(NODES)):
            run.log(at_s, f"submitting dropped-{at_s}-{number}")
    run.decide(12, 1, "b")
    assert run.verdict(PROGRESS) is expected


def test_idle_period_and_a_dropped_value_are_no_stall(run):
    run.decide(1, 0, "a")
    run.log(2, "submitting dropped")
    run.decide(12, 1, "b")
    assert (run.verdict(PROGRESS), run.verdict(CATCH_UP)) == (Verdict.PASS, Verdict.PASS)


def test_only_the_check_of_catching_up_mentions_a_gap(run, monkeypatch):
    monkeypatch.setattr(liveness.Liveness, "gap_excuses", lambda self: [Excuse(UNLEARNED_INSTANCE, "a gap")])
    run.decide(12, 0, "a")
    assert (len(PROGRESS(run.case()).excused), len(CATCH_UP(run.case()).excused)) == (0, 1)


@pytest.mark.parametrize(("lagging", "others"), [("n2", ("n1", "n3")), ("n2", ("n3", "n1"))])
def test_what_other_learners_pay_off_gives_a_lagging_one_no_time(run, lagging, others):
    run.decide(1, 0, "a")
    run.decide(2, 1, "b", others[:1])
    run.log(14, "learned 1 b", others[1:])
    run.assert_overdue_from(HEALED_S + RECOVERY_S, CATCH_UP)
    assert lagging in CATCH_UP(run.case()).violations[0].sentence


@pytest.mark.parametrize("while_forming", [False, True])
@pytest.mark.parametrize("learners", [NODES, NODES[:2]], ids=["all have taken part", "n3 never has"])
def test_stall_after_a_fault_at_the_start_names_the_declaration(run, while_forming, learners):
    run.decide(2, 0, "a", learners)
    run.log(11, "submitting b")
    run.fault("pause", "n3", 0, 1)
    run.faults[0] = replace(run.faults[0], while_forming=while_forming)
    is_supported = while_forming and learners != NODES
    assert ("needs_peers_to_start" in PROGRESS(run.case()).violations[0].sentence) == is_supported


@pytest.mark.parametrize(
    ("learned_s", "fault_s", "is_advised"),
    [(1.5, None, False), (5, None, True), (5, (1, 4.5), False), (8, (1, 4.5), True)],
    ids=["quick", "slow", "quick after a long fault", "slow after a fault"],
)
def test_more_recovery_time_is_advised_only_after_a_slow_recovery(run, learned_s, fault_s, is_advised):
    run.log(1, "submitting a")
    run.log(learned_s, "learned 0 a", NODES)
    if fault_s:
        run.fault("pause", "n1", *fault_s)
    run.log(11, "submitting b")
    assert ("recovery_s" in PROGRESS(run.case()).violations[0].sentence) == is_advised


def test_stall_says_where_each_learner_stopped_and_shows_its_last_line(stuck):
    (violation,) = PROGRESS(stuck.case()).violations
    assert (
        "n1 and n2 have been stuck at instance 3 since 6.000 s, and n3 at instance 1 since 1.000 s"
        in violation.sentence
    )
    assert sorted(event["text"] for event in violation.events) == ["learned 0 a", "learned 2 c", "learned 2 c"]


@pytest.mark.parametrize(("submitted_s", "is_behind"), [(3, False), (5, True)])
def test_crash_excuses_no_value_that_was_submitted_after_it(run, submitted_s, is_behind):
    run.declared["has_load"] = True
    submit(run, [(0.5, "a", "ok", ""), (submitted_s, "b", "ok", "")])
    run.decide(1, 0, "a")
    run.fault("kill", "n3", 4, 4)
    run.decide(6, 1, "b", NODES[:2])
    assert bool(liveness.Liveness(run.case()).old_debts()) == is_behind


def test_stall_does_not_say_where_a_dead_learner_stopped(stuck):
    stuck.alive = NODES[:2]
    stuck.fault("kill", "n3", 4, 4)
    (violation,) = PROGRESS(stuck.case()).violations
    assert [event["text"] for event in violation.events if "learned" in event["text"]] == ["learned 2 c"] * 2


@pytest.mark.parametrize(("missed", "lacks_more"), [(1, False), (2, True)])
def test_sentence_says_whether_a_learner_lacks_further_instances(run, missed, lacks_more):
    run.decide(1, 0, "a")
    for instance in range(1, missed + 1):
        run.decide(2, instance, "b", NODES[:2])
    assert ("later ones" in CATCH_UP(run.case()).violations[0].sentence) == lacks_more


@pytest.mark.parametrize(("received_s", "is_lost"), [(11, True), (13, True), (13.1, False)])
def test_request_is_owed_if_it_came_before_the_run_saw_the_recovery(run, received_s, is_lost):
    run.declared["received"] = r"received (?P<value>.*)"
    run.ended_s = 20
    for look_s in (10.5, 13):
        run.note(look_s, "alive", n1=[], n2=[], n3=[])
    run.decide(12, 0, "b")
    run.log(received_s, "received a", ("n3",))
    assert [one.rule for one in PROGRESS(run.case()).violations] == ["progress/lost-request"] * is_lost


def test_slow_host_does_not_excuse_a_learner_that_has_exited(run):
    run.alive = NODES[:2]
    run.ended_s = 20
    run.decide(1, 0, "a")
    run.decide(12, 1, "b", run.alive)
    run.rows.append(FaultEvent(ns(2), "note", -1, FINISHED_NOTE, ("n3",), {}))
    run.note(25, HOST_STALLS, stalls=[], starved=[(ns(at_s), SECOND) for at_s in (3, 4, 5)])
    assert run.verdict(CATCH_UP) is Verdict.FAIL


def test_debt_grows_older_from_the_end_of_the_faults(stuck):
    stuck.ended_s = HEALED_S + 2
    seen = liveness.Liveness(stuck.case())
    debt = seen.old_debts()["n3"]
    assert seen.is_older(debt, 2 * SECOND)
    assert not seen.is_older(debt, 2 * SECOND + 1)


def test_without_known_submissions_a_learner_owes_an_instance_from_after_the_faults(run):
    run.declared["submitted"] = ""
    run.log(1, "learned 0 a", NODES)
    run.log(12, "learned 1 b", NODES[:2])
    run.assert_overdue_from(12 + RECOVERY_S, CATCH_UP)


def test_learner_gets_its_time_from_the_first_value_after_the_decision_that_it_lacks(run):
    run.declared["has_load"] = True
    submit(run, [(at_s, value, "ok", None) for at_s, value in [(0.5, "a"), (11, "b"), (12, "c"), (14, "d")]])
    run.log(1, "learned 0 a", NODES)
    run.log(12, "learned 1 b", NODES[:2])
    run.assert_overdue_from(14 + RECOVERY_S, CATCH_UP)


def test_debt_does_not_wait_for_a_probe_if_the_log_hides_the_values_of_the_clients(stuck):
    stuck.declared |= {"has_load": True, "has_clients": True}
    stuck.assert_overdue_from(HEALED_S + RECOVERY_S, CATCH_UP)


@pytest.mark.parametrize(("killed", "is_stalled"), [(NODES[2:], True), (NODES[1:], False)])
def test_stall_between_faults_needs_a_quorum(run, killed, is_stalled):
    run.alive = NODES[: -len(killed)]
    run.decide(1, 0, "a")
    for node in killed:
        run.fault("kill", node, 1.2, 1.2)
    for at_s in range(2, 10):
        run.log(at_s, f"submitting v{at_s}")
    run.decide(12, 1, "b", run.alive)
    assert bool(PROGRESS(run.case()).violations) == is_stalled


@pytest.mark.parametrize(
    ("change", "is_stalled"),
    [
        pytest.param({}, True, id="nothing is learned"),
        pytest.param({"must_serve": False}, False, id="the fault may stop the program"),
        pytest.param({"other_code": "Client"}, False, id="no other agent has its role"),
        pytest.param({"values": liveness.VALUES_IN_VAIN - 1}, False, id="too few values"),
        pytest.param({"end_s": 2 + RECOVERY_S}, False, id="it is away for the recovery time"),
        pytest.param({"other_fault_s": 5}, False, id="another fault"),
        pytest.param({"learned_s": 5}, False, id="a value is learned meanwhile"),
        pytest.param({"learned_s": 2.2}, True, id="a value is learned at first"),
    ],
)
def test_others_must_serve_while_a_spare_agent_is_away(run, change, is_stalled):
    run.decide(1, 0, "a")
    run.fault("pause", "n1", 2, change.get("end_s", 9))
    run.faults[0] = replace(run.faults[0], must_serve=change.get("must_serve", True))
    run.rows[-2].evidence["own_agents"] = [{"name": "agent2", "pid": 2}]
    agents = [_agent(2, "Proposer"), _agent(3, change.get("other_code", "Proposer"))]
    run.note(31, "own_agents", processes=agents, unmapped=[])
    if learned_s := change.get("learned_s"):
        run.decide(learned_s, 1, "b")
    for number in range(change.get("values", liveness.VALUES_IN_VAIN)):
        run.log(6, f"submitting v{number}")
    if other_s := change.get("other_fault_s"):
        run.fault("pause", "n2", other_s, other_s + 0.1)
    run.decide(12, 2, "c")
    violations = PROGRESS(run.case()).violations
    assert [(one.rule, one.time_ns) for one in violations] == [("progress/stalled", ns(9))] * is_stalled


@pytest.mark.parametrize(("delay_s", "over_s"), [(0, HEALED_S + 6), (7, HEALED_S + 7 + 3)])
def test_wait_counts_from_the_end_of_the_faults_and_outlasts_their_messages(stuck, delay_s, over_s):
    stuck.fault("delay", "n3", 1, HEALED_S, delay_ns=delay_s * SECOND, jitter_ns=0)
    for stuck.ended_s in (over_s - 0.001, over_s):
        assert liveness.Liveness(stuck.case()).has_waited(6 * SECOND) == (stuck.ended_s == over_s)


@pytest.mark.parametrize(
    ("learner", "learned_s", "is_behind"), [("n3", 13, False), ("n3", 13.1, True), ("n2", 13.1, False)]
)
def test_learner_that_was_found_stuck_gains_nothing_from_a_later_rescue(run, learner, learned_s, is_behind):
    run.decide(1, 0, "a")
    run.decide(2, 1, "b", NODES[:2])
    run.note(13, liveness.STUCK_NOTE, learners=[learner])
    run.log(learned_s, "learned 1 b", ("n3",))
    assert bool(CATCH_UP(run.case()).violations) == is_behind


@pytest.mark.parametrize("skips_instances", [False, True])
def test_learner_that_needed_new_values_to_catch_up_gets_a_warning(run, skips_instances):
    run.declared["skips_instances"] = skips_instances
    run.decide(1, 0, "a")
    run.note(11, liveness.AIDED_NOTE, learners=["n3"])
    run.decide(12, 1, "b")
    (excuse,) = CATCH_UP(run.case()).excused
    assert "n3 did not catch up until new values were submitted at 11.000 s" in excuse.example
    assert ("snapshot" in excuse.example) == skips_instances


def test_last_value_may_be_learned_at_the_moment_of_its_submission(run):
    run.log(1, "submitting a")
    run.log(1, "learned 0 a", NODES)
    assert run.status(Property.PROGRESS) is Status.CHECKED


def test_removal_of_another_node_does_not_excuse_a_learner_that_is_stuck_between_faults(run):
    run.declared["restarts"] = True
    run.note(9.2, REMOVED_NOTE, ever=["n2"])
    run.fault("kill", "n3", 9, 9.1)
    for instance, at_s in enumerate([*(half / 2 for half in range(2, 19)), 12]):
        run.decide(at_s, instance, f"v{instance}", NODES[:2])
        caught_up_s = 9.5 if 1 < at_s < 9.5 else at_s
        run.log(caught_up_s, f"learned {instance} v{instance}", ("n3",))
    assert run.verdict(CATCH_UP) is Verdict.FAIL


@pytest.mark.parametrize("is_killed", [True, False])
def test_learner_that_was_killed_before_its_first_line_owes_no_older_instance(run, is_killed):
    run.declared["learned"] = r"(?P<agent>\w+) learned (?P<instance>\d+) (?P<value>.*)"
    for instance, (at_s, value) in enumerate([(1, "a"), (12, "b")]):
        run.log(at_s - 0.1, f"submitting {value}", ("n2",))
        run.log(at_s, f"s learned {instance} {value}", NODES[1:])
    note_author(run.directory / "logs/n1.1.log", 0, 2)
    run.log(12, "r learned 1 b")
    if is_killed:
        run.fault("kill", "n1", 3, 3)
        run.rows[-2].evidence.update({HIT: {"n1": {"pid": 1}}, "own_agents": [{"name": "r", "pid": 1}]})
    learners = [_agent(1, "Learner"), _agent(2, "Learner", "learned")]
    run.note(31, "own_agents", processes=[learner | {"names": ["r"]} for learner in learners], unmapped=[])
    assert run.verdict(CATCH_UP) is (Verdict.PASS if is_killed else Verdict.FAIL)


@pytest.mark.parametrize(
    ("steps", "expected"), [(["accepted"], Verdict.FAIL), (["accepted", "learned"], Verdict.INCONCLUSIVE)]
)
def test_killed_acceptor_may_have_taken_the_last_value_only_if_it_also_learns(run, steps, expected):
    run.declared |= VOTES | {"acceptors": 3}
    run.decide(1, 0, "a")
    run.log(11, "submitting b")
    run.fault("kill", "n1", 3, 3)
    run.rows[-2].evidence.update({HIT: {"n1": {"pid": 1}}, "own_agents": [{"name": "agent1", "pid": 1}]})
    run.note(31, "own_agents", processes=[_agent(pid, "Node", *steps) for pid in (1, 2, 3)], unmapped=[])
    assert run.verdict(PROGRESS) is expected
