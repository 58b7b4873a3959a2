"""The checks of a ``Consensus``, on written records: what each must reject, and the near misses that it must accept."""

import msgspec
import pytest

from harness.checkers.case import Case
from harness.checkers.coverage import derive_verdict
from harness.failures.findings.symptoms import failures_in
from harness.programs.consensus.checkers.printed_record import record_of
from harness.programs.consensus.checkers.registry import check_consensus
from harness.programs.consensus.history import history_of
from harness.programs.consensus.system import Declaration
from harness.record.file_operations import FileOperation, write_file_operations
from harness.record.log_format import LEFT_OUT, THINNED
from harness.record.results import Verdict
from harness.record.rows import FaultEvent, RecordedRun
from harness.record.store import write_rows
from nemesis.plan import SECOND, Cluster, Fault, Plan, SystemUsed

NODES = ("n1", "n2", "n3")
HEALED_S = 10
VOTES = {
    "promised": r"promised (?P<ballot>\d+)",
    "accepted": r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)",
}


def ns(seconds):
    return round((100 + seconds) * SECOND)


class Record:
    """Three replicas, which get 5 s to recover."""

    def __init__(self, directory):
        self.directory = directory
        self.declared = {
            "roles": dict.fromkeys(NODES, ""),
            "needed": {"": 2},
            "takers": ("n1",),
            "learned": r"learned (?P<instance>\d+) (?P<value>.*)",
            "submitted": r"submitting (?P<value>.*)",
        }
        self.history = []
        self.rows = []
        self.faults = []
        self.alive = NODES
        self.ended_s = 16
        (directory / "logs").mkdir()

    def log(self, at, text, nodes=("n1",), incarnation=1):
        for node in nodes:
            with (self.directory / "logs" / f"{node}.{incarnation}.log").open("a") as file:
                file.write(f"{at:12.6f} {text}\n")

    def decide(self, at, instance, value, nodes=NODES):
        self.log(at - 0.5, f"submitting {value}")
        self.log(at, f"learned {instance} {value}", nodes)

    def fault(self, kind, node, begin, end, **params):
        for edge, at in (("begin", begin), ("end", end)):
            evidence = {"messages": 1, "dropped": 1, "delayed": 1}
            self.rows.append(FaultEvent(ns(at), edge, len(self.faults), kind, (node,), evidence))
        self.faults.append(Fault(kind, at_ns=0, params=params))

    def case(self):
        notes = [
            (-1, "consensus", msgspec.to_builtins(Declaration(**self.declared))),
            (0, "load", {"began_ns": ns(0)}),
            (HEALED_S, "heal", {}),
            (self.ended_s, "alive", {node: [] for node in self.alive}),
            (self.ended_s, "network", {}),
        ]
        rows = self.rows + [FaultEvent(ns(at), "note", -1, kind, (), evidence) for at, kind, evidence in notes]
        for path in self.directory.glob("*/*.rows"):
            path.unlink()
        write_rows(self.directory, self.history, sorted(rows, key=lambda row: row.time_ns), {})
        system = SystemUsed("mine.py", plugin="consensus")
        plan = Plan(cluster=Cluster("system"), system=system, faults=tuple(self.faults), settle_ns=5 * SECOND)
        return Case(RecordedRun(self.directory), plan)

    def check(self, name):
        return next(derive_verdict(check) for check in check_consensus(self.case()) if check.name == name)

    def outcome(self, name):
        """The first broken rule, or else the verdict."""
        check = self.check(name)
        if check.violations:
            return check.violations[0].rule
        return "not tested" if check.not_tested else check.verdict


@pytest.fixture
def record(tmp_path):
    return Record(tmp_path)


@pytest.mark.parametrize("learners", [(), ("n1",)])
def test_agreement_needs_two_learners(record, learners):
    record.decide(1, 0, "x", learners)
    record.log(2, "learned 0 x", learners, incarnation=2)
    assert record.outcome("agreement") is Verdict.INCONCLUSIVE


def test_hint_for_an_unmatched_pattern_quotes_a_learner(record):
    record.declared["roles"] = {"n1": "acceptor", "n2": "learner", "n3": "learner"}
    record.log(1, "leaned on 0 x")
    assert "n2 and n3 printed nothing" in record.check("agreement").summary
    record.log(2, "#0: x", ("n2",))
    assert record.check("agreement").summary.endswith("`learned`; the most similar line is `#0: x`")


def test_hint_names_a_process_whose_output_may_be_buffered(record):
    assert "pipe" not in record.check("agreement").summary
    record.rows.append(FaultEvent(ns(15), "note", -1, "redirected_output", (), {"n2": ["python"]}))
    assert "On n2, the standard output of `python` goes to a pipe" in record.check("agreement").summary


def test_silent_agents_may_not_have_got_the_values(record):
    assert "reach them" not in record.check("agreement").summary
    record.declared["has_load"] = True
    assert "reach them" in record.check("agreement").summary


def test_agreement_counts_compared_instances_and_names_who_lags(record):
    record.decide(1, 0, "x")
    record.decide(2, 1, "y", ("n1", "n2"))
    record.decide(3, 2, "z", ("n1",))
    check = record.check("agreement")
    assert (check.verdict, check.coverage.checked, check.coverage.total) == (Verdict.PASS, 2, 3)
    assert "n3 did not print 2" in check.summary


def test_disagreement_is_the_only_failure_of_its_run(record):
    record.declared |= VOTES
    record.log(0.1, "accepted 0 1 x", NODES)
    record.log(0.2, "accepted 0 1 y")
    record.decide(1, 0, "x", ("n1",))
    record.log(2, "learned 0 y", ("n2",))
    violations = [violation for check in check_consensus(record.case()) for violation in check.violations]
    assert len(violations) > 3
    assert [one.symptom.rule for one in failures_in(violations, record.directory, 0)] == ["agreement/two-values"]


@pytest.mark.parametrize(("incarnation", "expected"), [(1, "agreement/two-values"), (2, Verdict.PASS)])
def test_position_is_the_instance_until_a_restart(record, incarnation, expected):
    record.declared["learned"] = r"^(?P<value>\d+)$"
    record.log(1, "7", NODES)
    record.log(2, "8")
    record.log(3, "7", ("n2",), incarnation)
    assert record.outcome("agreement") == expected


@pytest.mark.parametrize(
    ("declared", "value", "is_valid"),
    [
        ({}, "11", True),
        ({}, "110", False),
        ({}, "[11]", False),
        ({"items": r"\d+"}, "[11, 11]", True),
        ({"items": r"\d+"}, "[11, 12]", False),
        ({"items": r"\d+"}, "None", False),
        ({"no_op": "None"}, "None", True),
        ({"no_op": "None"}, "Nonesuch", False),
    ],
)
def test_only_submitted_values_are_valid(record, declared, value, is_valid):
    record.declared |= declared
    record.decide(1, 0, "11")
    record.log(2, f"learned 1 {value}", NODES)
    assert record.outcome("validity") == (Verdict.PASS if is_valid else "validity/not-submitted")


def lag(record):
    record.decide(1, 0, "x")
    record.decide(2, 1, "y", ("n1", "n2"))
    record.decide(6, 2, "z", ("n1", "n2"))


@pytest.mark.parametrize(
    ("marker", "expected"), [(THINNED, "catch-up/learner-behind"), (LEFT_OUT, Verdict.INCONCLUSIVE)]
)
def test_no_violation_rests_on_lines_that_were_lost(record, marker, expected):
    lag(record)
    with (record.directory / "logs/n3.1.log").open("a") as log:
        log.write(f"\n{marker}\n")
    assert record.outcome("catch-up") == expected


def test_learner_must_catch_up_only_while_it_lives(record):
    lag(record)
    assert record.outcome("catch-up") == "catch-up/learner-behind"
    record.alive = ("n1", "n2")
    record.decide(11, 3, "w", record.alive)
    assert record.outcome("catch-up") is Verdict.PASS


def test_restarted_learner_must_learn_what_came_after_its_crash(record):
    lag(record)
    record.fault("kill", "n3", 1.5, 4)
    assert record.outcome("catch-up") == "catch-up/learner-behind"


def test_learner_that_is_still_catching_up_neither_fails_nor_passes(record):
    lag(record)
    record.log(15, "learned 1 y", ("n3",))
    assert record.outcome("catch-up") is Verdict.INCONCLUSIVE


def test_learner_may_skip_instances_only_if_declared(record):
    lag(record)
    record.decide(11, 3, "w")
    assert record.outcome("catch-up") == "catch-up/learner-behind"
    record.declared["skips_instances"] = True
    assert record.outcome("catch-up") is Verdict.PASS


def test_only_learner_with_later_instances_gets_the_advice_to_skip(record):
    lag(record)
    assert "skips_instances" not in record.check("catch-up").violations[0].sentence
    record.decide(11, 3, "w")
    assert "skips_instances" in record.check("catch-up").violations[0].sentence


def test_injected_delay_extends_the_time_to_catch_up(record):
    lag(record)
    record.fault("delay", "n3", 1.5, HEALED_S, delay_ns=8 * SECOND)
    assert record.outcome("catch-up") is Verdict.INCONCLUSIVE
    record.ended_s = 22
    assert record.outcome("catch-up") == "catch-up/learner-behind"


@pytest.mark.parametrize(("dead", "expected"), [(0, "progress/stalled"), (1, "progress/stalled"), (2, "not tested")])
def test_progress_is_demanded_of_a_majority(record, dead, expected):
    record.decide(1, 0, "x")
    record.log(11, "submitting y")
    record.alive = NODES[: len(NODES) - dead]
    for node in set(NODES) - set(record.alive):
        record.fault("kill", node, 2, HEALED_S)
    assert record.outcome("progress") == expected


@pytest.mark.parametrize("restarted", [NODES[:1], NODES[:2], NODES])
@pytest.mark.parametrize("decided_s", [1, 4], ids=["before the restart", "after it"])
def test_stall_after_the_restart_of_a_quorum_names_the_declaration(record, restarted, decided_s):
    record.decide(decided_s, 0, "x")
    record.log(11, "submitting y")
    for node in restarted:
        record.fault("kill", node, 2, 3)
    [violation] = record.check("progress").violations
    assert ("max_down" in violation.sentence) == (len(restarted) > 1 and decided_s == 1)


def test_received_value_is_lost_unless_its_agent_dies(record):
    record.declared["received"] = r"received (?P<value>.*)"
    record.log(1, "received x")
    record.decide(11, 0, "y")
    assert record.outcome("progress") == "progress/lost-request"
    record.fault("kill", "n1", 2, 3)
    assert record.outcome("progress") is Verdict.PASS


@pytest.mark.parametrize(
    ("paused", "pause_s", "expected"),
    [("n1", 1.001, Verdict.PASS), ("n1", 1.1, "promise/broken"), ("n2", 1.001, "promise/broken")],
)
def test_promise_may_be_lost_only_if_its_acceptor_had_no_time_to_store_it(record, paused, pause_s, expected):
    record.declared |= VOTES
    record.log(1, "promised 2")
    record.fault("pause", paused, pause_s, 2)
    record.fault("power", "n1", 2, 2.1)
    record.log(3, "accepted 0 1 x", incarnation=2)
    assert record.outcome("votes") == expected


@pytest.mark.parametrize("vote", ["Accepted 0 1 x", "accepted 1 1 x", "accepted 0 1 'x'"])
def test_votes_that_cannot_be_related_to_decisions_give_no_verdict(record, vote):
    record.declared |= VOTES
    record.log(0.1, vote, NODES)
    record.decide(1, 0, "x")
    assert record.outcome("votes") is Verdict.INCONCLUSIVE


def test_request_ends_when_the_first_learner_prints_its_value(record):
    record.log(1, "submitting x")
    record.log(1.25, "learned 0 x", ("n2",))
    record.log(1.5, "learned 0 x")
    record.log(2, "submitting late")
    record.log(5, "learned 1 late")
    record.log(6, "submitting x")
    record.log(15, "submitting unobserved")
    history = history_of(record_of(record.case()).requests, 2 * SECOND, ns(0), ns(16))
    ends = [(row.type, row.value, row.time_ns) for row in history if row.type != "invoke"]
    assert ends == [("ok", "x", ns(1.25)), ("info", "late", ns(4)), ("info", "x", ns(8))]
    assert len(history) == 6


def learn_on_one_vote(record):
    record.declared |= VOTES
    record.log(1, "submitting x")
    record.log(2, "accepted 0 1 x")
    record.log(3, "learned 0 x", NODES)


@pytest.mark.parametrize(("crash_s", "expected"), [(0.5, "decision/no-quorum"), (1.5, Verdict.PASS)])
def test_crash_can_hide_a_vote_only_once_its_value_exists(record, crash_s, expected):
    learn_on_one_vote(record)
    record.fault("kill", "n2", crash_s, crash_s + 0.001)
    assert record.outcome("votes") == expected


@pytest.mark.parametrize(("crash_s", "expected"), [(0.5, "decision/no-quorum"), (1.5, Verdict.PASS)])
def test_crashes_can_hide_all_votes_for_a_value_only_once_it_exists(record, crash_s, expected):
    record.declared |= VOTES
    record.log(0.1, "accepted 0 1 w", NODES)
    record.log(0.2, "learned 0 w")
    record.log(1, "submitting x")
    record.log(3, "learned 1 x")
    for node in ("n2", "n3"):
        record.fault("kill", node, crash_s, crash_s + 0.001)
    assert record.outcome("votes") == expected


def test_crash_has_not_hidden_a_vote_that_is_printed_later(record):
    learn_on_one_vote(record)
    record.fault("kill", "n2", 2, 2.001)
    record.log(4, "accepted 0 1 x", ("n2",), incarnation=2)
    assert record.outcome("votes") == "decision/no-quorum"


@pytest.mark.parametrize(
    ("stored_s", "crash_s", "expected"),
    [
        (0.1, 0.5, "promise/no-quorum"),
        (0.49, 0.5, Verdict.PASS),
        (1.2, 1.5, Verdict.PASS),
        (0.1, 2, Verdict.PASS),
    ],
    ids=["idle", "just stored", "stored and not yet printed", "another acceptor had the request"],
)
def test_crash_can_hide_a_promise_only_if_there_is_a_sign_of_it(record, stored_s, crash_s, expected):
    record.declared |= VOTES
    record.log(1, "promised 1", ("n1", "n3"))
    record.log(2, "promised 2")
    record.log(3, "accepted 0 2 x")
    record.fault("kill", "n2", crash_s, crash_s + 0.001)
    (record.directory / "trace").mkdir()
    write_file_operations(record.directory, [FileOperation(ns(stored_s), "n2", "write", ("log",))])
    assert record.outcome("votes") == expected


def test_crash_has_not_hidden_a_promise_if_a_lower_one_follows(record):
    record.declared |= VOTES
    record.fault("kill", "n2", 0.5, 0.501)
    record.log(1, "promised 1", ("n1", "n3"))
    record.log(2, "promised 2")
    record.log(3, "accepted 0 2 x")
    assert record.outcome("votes") is Verdict.PASS
    record.log(1, "promised 1", ("n2",), incarnation=2)
    assert record.outcome("votes") == "promise/no-quorum"


def test_only_the_rules_that_fail_in_the_kindest_order_of_the_ballots_are_reported(record):
    record.declared |= {name: pattern.replace(r"ballot>\d+", r"ballot>\S+") for name, pattern in VOTES.items()}
    record.log(1, "promised 1.9")
    record.log(1, "promised 1.10", ("n2", "n3"))
    record.log(2, "accepted 0 1.10 x")
    record.log(3, "accepted 0 1.10 y", ("n2",))
    assert [violation.rule for violation in record.check("votes").violations] == ["vote/two-values"]


@pytest.mark.parametrize("incarnation", [1, 2])
def test_broken_promise_mentions_a_restart_only_if_there_was_one(record, incarnation):
    record.declared |= VOTES
    record.log(1, "promised 2")
    record.log(3, "accepted 0 1 x", incarnation=incarnation)
    assert ("restart" in record.check("votes").violations[0].sentence) == (incarnation == 2)
