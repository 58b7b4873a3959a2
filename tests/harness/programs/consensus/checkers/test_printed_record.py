"""How lines become steps, agents and requests."""

from itertools import permutations

import pytest

from harness.programs.consensus.checkers.printed_record import ONLY_INSTANCE, record_of
from harness.record.rows import SUBMISSIONS, Operation, RowWriter
from nemesis.plan import SECOND
from tests.harness.programs.consensus.checkers.test_checks import NODES, VOTES, Record, ns


def submit(record, offers):
    """Each offer is (seconds, value, outcome, error). The offers of one value go to one node after the other."""
    (record.directory / "history").mkdir(exist_ok=True)
    writer = RowWriter(record.directory / SUBMISSIONS)
    values = [value for _, value, _, _ in offers]
    for position, (at_s, value, outcome, error) in enumerate(offers):
        seq = values.index(value)
        node = values[:position].count(value)
        writer.write([Operation("invoke", ns(at_s), 0, seq, "submit", "", value, ns(offers[seq][0]), node)])
        writer.write([Operation(outcome, ns(at_s), 0, seq, "submit", "", value, node=node, error=error)])
    writer.close()


def cut_last_line(record, node, incarnation=1):
    path = record.directory / "logs" / f"{node}.{incarnation}.log"
    path.write_text(path.read_text().removesuffix("\n"))


@pytest.fixture
def record(tmp_path):
    return Record(tmp_path)


def read(record):
    return record_of(record.case())


@pytest.mark.parametrize(
    ("declared", "instances"),
    [
        ({}, ["7", "7", "9"]),
        ({"single_decree": True}, [ONLY_INSTANCE] * 3),
        ({"learned": r"learned \d (?P<value>.*)"}, ["1", "1", "2"]),
        ({"learned": r"learned \d (?P<value>.*)", "single_decree": True}, [ONLY_INSTANCE] * 3),
    ],
)
def test_instance_is_printed_or_the_only_one_or_the_position(record, declared, instances):
    record.declared |= VOTES | declared
    record.log(1, "accepted 5 1 a")
    record.log(2, "learned 7 a", ("n1", "n2"))
    record.log(3, "learned 9 b")
    printed = read(record)
    assert [step.instance for step in printed.decisions] == instances
    assert printed.steps("accepted")[0].instance == (ONLY_INSTANCE if "single_decree" in declared else "5")


def test_only_the_declared_roles_learn_and_a_silent_node_of_a_learning_role_is_a_learner(record):
    record.declared |= VOTES | {"roles": {"n1": "acceptor", "n2": "learner", "n3": "learner"}}
    record.log(1, "promised 1")
    record.log(2, "learned 0 a", ("n2",))
    assert read(record).learners == {"n2": "n2", "n3": "n3"}
    record.log(3, "learned 0 a")
    assert list(read(record).learners) == list(NODES)
    record.declared["learner_roles"] = ("learner",)
    assert [step.agent for step in read(record).decisions] == ["n2"]
    assert len(read(record).steps("promised")) == 1


@pytest.mark.parametrize(
    ("nodes", "printers", "agents"),
    [
        (NODES, [("n1", "1"), ("n2", "1")], ["n1", "n2"]),
        (NODES, [("n1", "1"), ("n1", "Learner2")], ["learner 1 of n1", "Learner2 of n1"]),
        (NODES, [("n1", "1"), ("n1", "")], ["learner 1 of n1", "n1"]),
        (NODES[:1], [("n1", "1")], ["learner 1"]),
        (NODES[:1], [("n1.a", "1"), ("n1.b", "1")], ["learner 1 of n1.a", "learner 1 of n1.b"]),
    ],
)
def test_different_printers_are_different_agents(record, nodes, printers, agents):
    record.declared["roles"] = dict.fromkeys(nodes, "")
    record.declared["learned"] = r"(?P<agent>\w*): learned (?P<instance>\d+) (?P<value>.*)"
    for at_s, (source, agent) in enumerate(printers, 1):
        record.log(at_s, f"{agent}: learned 0 a", (source,))
    printed = read(record)
    assert [step.agent for step in printed.decisions] == agents
    silent = set(nodes) - {source.partition(".")[0] for source, _ in printers}
    assert set(printed.learners) == {*agents, *silent}


@pytest.mark.parametrize(
    ("whole", "cut", "is_certain"),
    [
        ([], "learned 0 ab", False),
        (["learned 0 ab"], "learned 0 ab", True),
        (["learned 0 abc"], "learned 0 ab", False),
        (["learned 0 x"], "learned 0 ab", True),
        (["learned 1 x", "learned 2 ab"], "learned 1 ab", True),
        (["learned 0 ab", "learned 2 ab"], "learned 1 ab", False),
        (["accepted 0 1 ab"], "learned 0 ab", True),
        (["accepted 0 1 x"], "learned 0 ab", False),
        (["learned 0 ab", "accepted 0 1 abc"], "learned 0 ab", True),
        (["accepted 0 1 x"], "accepted 0 1 ab", True),
        (["accepted 0 2 x"], "accepted 0 1 ab", False),
        (["promised 1"], "promised 1", True),
        (["promised 1", "promised 12"], "promised 1", False),
        (["promised 2"], "promised 1", False),
        (["learned 5 ab"], "submitting ab", True),
        (["submitting x"], "submitting ab", False),
    ],
)
def test_cut_line_counts_only_if_whole_lines_confirm_or_contradict_it(record, whole, cut, is_certain):
    record.declared |= VOTES
    for at_s, line in enumerate(whole, 1):
        record.log(at_s, line)
    record.log(5, cut, ("n2",))
    cut_last_line(record, "n2")
    printed = read(record)
    steps = [step for name in ("learned", "submitted", *VOTES) for step in printed.steps(name)]
    assert [step.line.text for step in steps if step.agent == "n2"] == ([cut] if is_certain else [])
    assert len(steps) == len(whole) + is_certain
    assert [step.line.text for step in printed.uncertain_steps] == ([] if is_certain else [cut])


@pytest.mark.parametrize(("other", "certain"), [("x", 2), ("abc", 0), ("ab", 0)])
def test_two_cut_lines_count_if_they_differ_however_they_would_go_on(record, other, certain):
    for node, value in (("n1", "ab"), ("n2", other)):
        record.log(1, f"learned 0 {value}", (node,))
        cut_last_line(record, node)
    assert len(read(record).decisions) == certain


def test_cut_value_is_not_contradicted_by_a_line_of_an_unknown_instance(record):
    record.declared["learned"] = r"learned (?P<value>.*)"
    record.log(1, "learned x", ("n1",), incarnation=2)
    record.log(2, "learned ab", ("n2",), incarnation=2)
    cut_last_line(record, "n2", incarnation=2)
    assert [step.value for step in read(record).uncertain_steps] == ["ab"]


def test_cut_submission_is_not_contradicted_by_another_in_the_only_instance(record):
    record.declared["single_decree"] = True
    record.log(1, "submitting x")
    record.log(2, "submitting ab", ("n2",))
    cut_last_line(record, "n2")
    assert [step.value for step in read(record).uncertain_steps] == ["ab"]


@pytest.mark.parametrize(("last_group", "steps"), [("agent", 1), ("unused", 2)])
def test_cut_name_of_an_agent_is_never_certain(record, last_group, steps):
    record.declared["learned"] = rf"learned (?P<instance>\d+) (?P<value>\w+) by (?P<{last_group}>\w+)"
    record.log(1, "learned 0 a by 1", ("n2",))
    record.log(2, "learned 0 a by 1", ("n2",))
    cut_last_line(record, "n2")
    assert len(read(record).decisions) == steps


def test_lines_are_ordered_by_time_and_then_by_position(record):
    for at_s, node, text in [(1, "n2", "a"), (2, "n1", "c"), (2, "n1", "b"), (2, "n1", "c"), (3, "n1", "d")]:
        record.log(at_s, f"learned 1 {text}", (node,))
    printed = read(record)
    lines = {step.value: step.line for step in printed.decisions}
    for first, second in permutations("acbd", 2):
        assert printed.is_printed_before(lines[first], lines[second]) == ("acbd".index(first) < "acbd".index(second))
    assert not printed.is_printed_before(lines["b"], lines["b"])


@pytest.mark.parametrize(
    ("declared", "value", "items"),
    [
        ({}, "a,b", ["a,b"]),
        ({}, "", [""]),
        ({"items": r"\w*"}, "a,b", ["a", "b"]),
        ({"items": r"\d+"}, "a,b", ["a,b"]),
        ({"items": r"v=(?P<value>\w)"}, "v=a v=b", ["a", "b"]),
        ({"items": r"\w+", "no_op": "NOOP"}, "a,NOOP", ["a"]),
        ({"items": r"\w+", "no_op": "no op"}, "no op", []),
    ],
)
def test_value_holds_its_items_without_the_no_ops(record, declared, value, items):
    record.declared |= declared
    assert read(record).items_of(value) == items


def test_request_has_its_last_offer_and_the_earlier_refusals(record):
    record.declared["has_load"] = True
    submit(record, [(1, "a", "fail", "busy"), (2, "b", "fail", "full"), (3, "a", "fail", None), (4, "a", "info", None)])
    record.log(5, "learned 0 a", NODES)
    refused, taken = read(record).requests
    assert (refused.value, refused.error, refused.is_refused, refused.learned_ns) == ("b", "full", True, None)
    assert (refused.refusals, refused.redirected_ns) == ((), 0)
    assert (taken.time_ns, taken.node, taken.error, taken.is_refused) == (4 * SECOND, 2, "", False)
    assert taken.refusals == ((1 * SECOND, 0), (3 * SECOND, 1))
    assert (taken.redirected_ns, taken.learned_ns) == (3 * SECOND, 5 * SECOND)
