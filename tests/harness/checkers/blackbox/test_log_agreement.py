"""Log patterns that must agree or never decrease, and state digests."""

from pathlib import Path
from typing import Any

import pytest

from harness.clients import digests
from harness.record.results import Verdict
from harness.systems.system import Cluster, Node, System
from tests.harness.checkers.blackbox.recordings import NODES, Run

PATTERNS = r"agreement = {'entry': r'^applied (?P<key>\d+): (?P<value>.*)\n', 'leader': r'leads term (?P<key>\d+)'}"
DIGEST = "def digest(self, node, cluster): ..."


@pytest.mark.parametrize(
    ("node", "incarnation", "text", "end", "rules"),
    [
        ("n2", 1, "applied 7: abc", "\n", []),
        ("n2", 1, "\x1b[32mapplied 7: abc\x1b[0m", "\r\n", []),
        ("n2", 1, "applied 8: x", "\n", []),
        ("n2", 1, "applied 7: x", "\n", ["agreement/two-values"]),
        ("n1", 2, "applied 7: x", "\n", ["agreement/two-values"]),
        ("n1", 2, "leads term 1", "\n", []),
        ("n2", 1, "leads term 1", "\n", ["agreement/two-claims"]),
        ("n2", 1, "applied 7: ab", "", []),  # killed in the middle of the line
        ("n2", 1, "leads term 1", "", []),
    ],
)
def test_nodes_must_log_the_same_value_for_each_key(
    tmp_path: Path, node: str, incarnation: int, text: str, end: str, rules: list[str]
) -> None:
    run = Run(tmp_path, PATTERNS)
    run.log(1, "n1", "leads term 1\napplied 7: abc")
    run.log(2, node, text, incarnation, end)
    assert run.rules("agreement") == rules
    assert run.results().verdict is (Verdict.FAIL if rules else Verdict.PASS)


@pytest.mark.parametrize(
    ("attribute", "value", "incarnation", "fault", "fails"),
    [
        ("never_decreases", "10", 1, "kill", False),
        ("never_decreases", "0xb", 1, "kill", False),
        ("never_decreases", "9", 1, "kill", True),
        ("never_decreases", "9", 2, "power", True),
        ("never_decreases", "9", 2, "wipe", False),
        ("never_decreases_until_restart", "9", 2, "kill", False),
        ("never_decreases_until_restart", "9", 1, "kill", True),
    ],
)
def test_logged_number_must_not_decrease(
    tmp_path: Path, attribute: str, value: str, incarnation: int, fault: str, fails: bool
) -> None:
    run = Run(tmp_path, rf"{attribute} = {{'term': r'term (?P<value>\w+)'}}")
    run.log(1, "n1", "term 10")
    run.log(2, "n2", "term 3")
    run.fault(fault, 3, 4, "n1")
    run.log(5, "n1", f"term {value}", incarnation)
    assert run.rules("agreement") == ["agreement/decreased"] * fails


@pytest.mark.parametrize("text", ["something else", "term high"])
def test_patterns_that_match_no_line_do_not_pass(tmp_path: Path, text: str) -> None:
    run = Run(tmp_path, r"never_decreases = {'term': r'term (?P<value>\w+)'}")
    run.log(1, "n1", text)
    assert run.check("agreement").verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(
    ("values", "stable", "verdict"),
    [
        ("aaa", False, Verdict.PASS),
        ("aa", True, Verdict.PASS),
        ("aba", True, Verdict.FAIL),
        ("aba", False, Verdict.INCONCLUSIVE),
        ("a", True, Verdict.INCONCLUSIVE),
    ],
)
def test_digests_must_be_equal_once_they_stop_changing(
    tmp_path: Path, values: str, stable: bool, verdict: Verdict
) -> None:
    run = Run(tmp_path, DIGEST)
    run.note(22, "digests", digests=dict(zip(NODES, values, strict=False)), errors={}, stable=stable, waited_s=20)
    check = run.check("agreement")
    assert check.verdict is verdict
    assert [one.agents for one in check.violations] == [("n2",)] * (verdict is Verdict.FAIL)


def test_lagging_node_gets_time_to_converge_and_digest_order_is_ignored() -> None:
    answers: dict[str, Any] = {"n1": iter([{"a": 1, "b": 2}] * 3), "n2": iter([{}, {"a": 1}, {"b": 2, "a": 1}])}

    class Lagging(System):
        def digest(self, node: Node, cluster: Cluster) -> object:
            return next(answers[node.name])

    comparison = digests.DigestComparison(Lagging(), Cluster(tuple(Node(name, 0, "", Path()) for name in answers)))
    found = next(evidence for agreed, evidence in comparison.rounds([0]) if agreed)
    assert found["digests"]["n1"] == found["digests"]["n2"]
    assert not found["errors"]
