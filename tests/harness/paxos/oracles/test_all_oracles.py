"""The online oracles together."""

import re
from pathlib import Path

from harness.paxos.oracles import all_oracles as online
from harness.paxos.oracles.all_oracles import OnlineOracles
from tests.harness.checkers.conftest import Trace, X, Y


def test_ordinary_leader_change_passes(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1)
    trace(0, "chosen", (1, 0), 1, X)
    trace(0, "applied", None, 1, X, [5, []])
    trace.lead((2, 1), 1, 2)
    trace.propose((2, 1), 1, X)
    trace.vote((2, 1), 1, X, 1, 2)
    trace(1, "chosen", (2, 1), 1, X)
    trace(1, "applied", None, 1, X, [5, []])
    trace.propose((2, 1), 2, Y)
    trace(2, "chosen", None, 1, X)
    assert trace.rules == []


def test_a_violation_names_agents_and_values() -> None:
    oracles = OnlineOracles(frozenset({0, 1, 2}), 2, {0: "r0", 1: "r1", 2: "r2"})
    oracles.observe(0, 0, 1, "promised", (2, 1))
    oracles.observe(0, 0, 9, "accepted", (1, 2), 7, X)
    violation = oracles.violations[0]
    assert violation.agents == ("r0",)
    assert violation.slot == 7
    assert violation.time_ns == 9
    assert "write k 'x'" in violation.values[0]
    assert "ballot 2.1" in violation.sentence


def test_unhandled_event_kinds_are_ignored(trace: Trace) -> None:
    trace(0, "stale", None, 0, None, 2)
    assert trace.rules == []


def test_each_oracle_documents_the_rules_it_reports() -> None:
    a_rule = r"(?:ballot|decision|promise|proposal|snapshot|vote)/[a-z0-9-]+"
    judged: dict[str, set[str]] = {}
    explained: dict[str, set[str]] = {}
    for path in Path(online.__file__).parent.glob("*.py"):
        _, docstring, source = path.read_text().split('"""', 2)
        if "self.sink." in source:
            judged[path.name] = set(re.findall(f'"({a_rule})"', source))
            explained[path.name] = set(re.findall(a_rule, docstring))
    assert len(judged) > 20 and judged == explained
