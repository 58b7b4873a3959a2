"""The end of a run: what it must reject, and near misses it must accept."""

from typing import Any

import pytest

from harness.paxos.checkers.end_of_run import Ledger, case_of, check_end_of_run
from harness.paxos.checkers.log_growth import LARGE_STATE_BYTES
from harness.record.results import Violation
from harness.record.rows import Command, FaultEvent, Operation
from nemesis.faults import Fault
from nemesis.plan import SECOND, Cluster, Limits, Plan
from paxos_impl.learning.snapshots import LARGE_BYTES

CLIENT = 7
NAMES = {0: "r0", 1: "r1", 2: "r2"}
X = Command(CLIENT, 1, 1, "write", "k", "x")
Y = Command(CLIENT, 2, 1, "write", "k", "y")
HEALED = 10 * SECOND


class Run:
    """A healthy run of three replicas that executed X and Y; tests bend it."""

    def __init__(self) -> None:
        self.ledger = Ledger(NAMES, frozenset(NAMES))
        self.faults = [FaultEvent(HEALED, "end", -1, "heal", (), {})]
        self.history = [
            Operation("invoke", 1, CLIENT, 1, "write", "k", "x", 1),
            Operation("ok", 5, CLIENT, 1, "write", "k", "x"),
            Operation("invoke", HEALED + 1, CLIENT, 2, "write", "k", "y", HEALED + 1),
            Operation("ok", HEALED + 5, CLIENT, 2, "write", "k", "y"),
        ]
        self.choose(1, (X,), 3)
        self.choose(2, (Y,), HEALED + 3)
        for agent in NAMES:
            self.observe("applied", agent, 4, 1, (X,), [1, []])
            self.observe("applied", agent, HEALED + 4, 2, (Y,), [2, []])

    def observe(self, kind: str, agent: int, time_ns: int, slot: int, value: Any = None, extra: Any = None) -> None:
        handlers = {**self.ledger.handlers, **self.ledger.first}
        handlers[kind](agent, 1, time_ns, None, slot, value, extra)

    def choose(self, slot: int, value: Any, time_ns: int) -> None:
        self.observe("chosen", 0, time_ns, slot, value)

    @property
    def rules(self) -> set[str]:
        return self.rules_under(Plan())

    def rules_under(self, plan: Plan) -> set[str]:
        return {violation.rule for violation in self.violations_under(plan)}

    def violations_under(self, plan: Plan) -> list[Violation]:
        return self.ending(plan).violations

    def ending(self, plan: Plan, compared_slots: int = 2):
        return check_end_of_run(case_of(plan, self.ledger, self.history, self.faults, {CLIENT: 0}), compared_slots, 9)


@pytest.fixture
def run() -> Run:
    return Run()


def test_healthy_run_passes(run: Run) -> None:
    assert run.rules == set()


def test_unrequested_command_is_a_violation(run: Run) -> None:
    run.choose(3, (Command(9, 1, 1, "write", "k", "z"),), HEALED + 6)
    assert run.rules == {"validity/not-requested"}


def test_no_op_is_allowed_without_a_request(run: Run) -> None:
    run.choose(3, (), HEALED + 6)
    assert run.rules == set()


def test_command_executed_twice_is_a_violation(run: Run) -> None:
    run.choose(3, (Y,), HEALED + 6)
    run.observe("applied", 0, HEALED + 7, 3, (Y,), [3, []])
    assert "exactly-once/executed-twice" in run.rules


def test_command_chosen_twice_and_skipped_passes(run: Run) -> None:
    run.choose(3, (Y,), HEALED + 6)
    run.observe("applied", 0, HEALED + 7, 3, (Y,), [2, [[0, "duplicate"]]])
    assert run.rules == set()


def test_acknowledged_write_lost_by_a_majority_is_a_violation(run: Run) -> None:
    for agent in (0, 1):
        run.observe("started", agent, HEALED + 9, 0, None, {"commit": 1})
    assert {"durability/acknowledged-lost", "liveness/not-converged"} <= run.rules


def test_answer_that_differs_from_the_log_is_a_violation(run: Run) -> None:
    run.history[2:2] = [
        Operation("invoke", 6, CLIENT + 1, 1, "read", "k", None, 6),
        Operation("ok", 8, CLIENT + 1, 1, "read", "k", "z"),
    ]
    read = Command(CLIENT + 1, 1, 1, "read", "k")
    run.ledger.log[2], run.ledger.log[3] = run.ledger.log[2], run.ledger.log[2]
    run.ledger.log.pop(2)
    run.choose(2, (read,), 7)
    assert "witness/answer-differs" in run.rules


def test_unanswered_client_after_the_heal_is_a_violation(run: Run) -> None:
    run.history[-1] = Operation("info", HEALED + SECOND, CLIENT, 2, "write", "k", "y", error="timeout")
    run.history.append(Operation("invoke", HEALED + 5 * SECOND, CLIENT + 1, 1, "read", "k", None, 1))
    assert "liveness/no-progress" in run.rules


def test_gap_in_the_log_is_a_violation(run: Run) -> None:
    run.choose(4, (), HEALED + 6)
    assert run.rules == {"liveness/gap"}


def test_election_long_after_the_heal_is_a_violation(run: Run) -> None:
    run.observe("leader", 1, HEALED + SECOND // 2, 3)
    assert run.rules == set()
    run.observe("leader", 2, HEALED + 3 * SECOND // 2, 3)
    assert run.rules == {"liveness/unsettled"}


def test_operation_invoked_twice_is_blamed_on_the_client(run: Run) -> None:
    run.history.append(Operation("invoke", HEALED + 6, CLIENT, 2, "write", "k", "y", HEALED + 6))
    assert "client/seq-reused" in run.rules


def test_learner_lagging_until_the_final_power_cut_is_a_violation(run: Run) -> None:
    run.ledger.before_cut = {0: 2, 1: 2, 2: 1}
    assert run.rules == {"liveness/not-converged"}


def test_lagging_learner_is_excused_if_its_fault_was_never_healed(run: Run) -> None:
    run.ledger.before_cut = {0: 2, 1: 2, 2: 1}
    run.faults.append(FaultEvent(HEALED + 4 * SECOND, "end", 0, "pause", ("r2",), {}))
    assert run.rules == set()


@pytest.mark.parametrize(
    ("targets", "peer", "lags", "rules"),
    [
        (("r1",), "r2", 2, set()),
        (("r2",), "r1", 2, set()),
        (("r0", "r1"), "r2", 2, set()),
        (("r0", "r1"), "r2", 0, {"liveness/not-converged"}),
    ],
    ids=["the peer", "the target", "who is cut off from many", "one of many"],
)
def test_lagging_node_is_excused_if_its_link_fault_was_never_healed(
    run: Run, targets: tuple[str, ...], peer: str, lags: int, rules: set[str]
) -> None:
    target = f"agent:{','.join(targets)}"
    fault = Fault("drop", target, at_ns=0, duration_ns=-1, params={"probability": 1.0, "peer": peer})
    run.ledger.before_cut = {0: 2, 1: 2, 2: 2} | {lags: 1}
    run.faults.append(FaultEvent(HEALED + 4 * SECOND, "end", 0, "drop", targets, {}))
    assert run.rules_under(Plan(faults=(fault,))) == rules


@pytest.mark.parametrize(
    ("value", "slot", "rules"),
    [
        ("y", 2, set()),
        ("x", 1, {"local-reads/version-sank"}),
        ("x", 2, {"local-reads/value-differs"}),
    ],
)
def test_local_read_must_match_the_state_at_the_slot_it_reports(
    run: Run, value: str, slot: int, rules: set[str]
) -> None:
    for seq, told in ((3, ("y", 2)), (4, (value, slot))):
        run.history.append(
            Operation("invoke", HEALED + 10 * seq, CLIENT, seq, "local-read", "k", None, HEALED + 10 * seq)
        )
        run.history.append(
            Operation("ok", HEALED + 10 * seq + 5, CLIENT, seq, "local-read", "k", told[0], 0, 0, None, told[1])
        )
    assert run.rules == rules


def open_(client: int) -> Command:
    return Command(client, 0, 0, "open", "")


def test_session_expiry_is_legal_only_if_the_session_could_have_been_evicted(run: Run) -> None:
    plan = Plan(limits=Limits(max_sessions=2))
    late = Command(CLIENT, 3, 1, "read", "k")
    for place, others in enumerate(((8,), (8, 9))):
        run = Run()
        run.choose(3, tuple(open_(client) for client in others), HEALED + 6)
        run.observe("applied", 0, HEALED + 7, 3, (), [3, []])
        run.choose(4, (late,), HEALED + 8)
        run.observe("applied", 0, HEALED + 9, 4, (late,), [4, [[0, "expired"]]])
        run.history.append(Operation("invoke", HEALED + 6, CLIENT, 3, "read", "k", None, HEALED + 6))
        assert ("sessions/expired-early" in run.rules_under(plan)) == (place == 0)


def test_opening_a_session_twice_is_a_violation(run: Run) -> None:
    for slot in (3, 4):
        run.choose(slot, (open_(8),), HEALED + slot)
        run.observe("applied", 0, HEALED + slot, slot, (), [slot, []])
    assert run.rules == {"sessions/opened-twice"}
    run.ledger.applied.pop(4)
    run.observe("applied", 0, HEALED + 4, 4, (), [4, [[0, "duplicate"]]])
    assert run.rules == set()


def test_uncompacted_logs_are_a_violation(run: Run) -> None:
    plan = Plan(limits=Limits(snapshot_every=10, keep_slots=2))
    run.ledger.before_cut = dict.fromkeys(NAMES, 400)
    run.ledger.floor_before_cut = {0: 398, 1: 270, 2: 0}
    found = [one for one in run.violations_under(plan) if one.rule == "liveness/log-not-cut"]
    assert [one.agents for one in found] == [("r2",)]
    run.faults.insert(0, FaultEvent(1, "begin", 0, "disk_full", ("r2",), {}))
    assert "liveness/log-not-cut" not in run.rules_under(plan)


def test_log_compaction_check_allows_a_longer_log_if_the_state_is_large(run: Run) -> None:
    plan = Plan(limits=Limits(snapshot_every=10, keep_slots=2))
    run.ledger.before_cut = dict.fromkeys(NAMES, 400)
    for slot in range(3, 401):
        run.choose(slot, (Command(CLIENT, slot, 1, "append", "k", "v" * 8000),), HEALED - 1)
    run.ledger.floor_before_cut = {0: 170, 1: 5, 2: 398}
    found = [one for one in run.violations_under(plan) if one.rule == "liveness/log-not-cut"]
    assert [one.agents for one in found] == [("r1",)]
    assert LARGE_STATE_BYTES == LARGE_BYTES


def test_timeout_long_after_the_heal_is_a_violation(run: Run) -> None:
    given_up = HEALED + 3 * SECOND // 2
    asked = Operation("invoke", HEALED + SECOND, CLIENT + 1, 1, "read", "k", None, HEALED + SECOND)
    run.history += [asked, Operation("info", given_up, CLIENT + 1, 1, "read", "k", error="timeout")]
    run.history += [Operation("invoke", given_up, CLIENT + 2, 1, "read", "k", None, given_up)]
    assert "liveness/given-up" in run.rules
    run.history[-2] = Operation("info", given_up, CLIENT + 1, 1, "read", "k", error="session expired")
    assert "liveness/given-up" not in run.rules


def test_command_of_an_evicted_session_is_a_violation(run: Run) -> None:
    plan = Plan(limits=Limits(max_sessions=2))
    late = Command(CLIENT, 3, 1, "read", "k")
    for others in ((8,), (8, 9)):
        run = Run()
        run.history.append(Operation("invoke", HEALED + 6, CLIENT, 3, "read", "k", None, HEALED + 6))
        run.choose(3, tuple(open_(client) for client in others), HEALED + 6)
        run.observe("applied", 0, HEALED + 7, 3, (), [3, []])
        run.choose(4, (late,), HEALED + 8)
        run.observe("applied", 0, HEALED + 9, 4, (late,), [4, []])
        assert ("sessions/outlived" in run.rules_under(plan)) == (len(others) == 2)


def test_oversized_batch_is_a_violation(run: Run) -> None:
    run.choose(3, tuple(open_(client) for client in (8, 9)), HEALED + 6)
    assert run.rules_under(Plan(limits=Limits(batch_commands=2))) == set()
    assert run.rules_under(Plan(limits=Limits(batch_commands=1))) == {"validity/batch-too-long"}


def test_uncompacted_acceptor_log_is_excused_while_a_learner_is_unreachable() -> None:
    plan = Plan(cluster=Cluster(deployment="classic"), limits=Limits(snapshot_every=10, keep_slots=2))
    names = dict(enumerate(("p0", "p1", "a0", "a1", "a2", "l0", "l1")))
    run = Run()
    run.ledger = Ledger(names, frozenset({5, 6}))
    run.ledger.before_cut = {5: 400, 6: 400}
    run.ledger.floor_before_cut = {2: 0, 3: 398, 4: 398, 5: 398, 6: 398}
    assert [one.agents for one in run.violations_under(plan) if one.rule == "liveness/log-not-cut"] == [("a0",)]
    run.faults.append(FaultEvent(HEALED + SECOND, "end", 0, "partition", ("l1",), {}))
    assert "liveness/log-not-cut" not in run.rules_under(plan)


def test_run_whose_learners_were_never_compared_does_not_pass(run: Run) -> None:
    assert run.ending(Plan()).doubt == ""
    assert run.ending(Plan(), compared_slots=0).doubt.startswith("agreement not checked")
