"""docs/reference/rules.md leaves out no rule."""

import fnmatch
import re
from pathlib import Path

import pytest

from harness.checkers.linearizability.explain import RULES
from harness.checkers.linearizability.outcome import NAME
from harness.checkers.transactions.explain import MEANINGS
from harness.record import excuses
from tests.harness.documents.rule_ids import rule_ids
from tools.documents.rules import Rule, checkers_with_rules, document, rules_of

ROOT = Path(__file__).parents[3]
HARNESS = ROOT / "harness"
CHECKERS = ("checkers/", "paxos/oracles/", "paxos/checkers/", "paxos/backends/simulated/")
FAMILIES = {
    "checkers/linearizability/": "linearizability",
    "checkers/transactions/": "linearizability",
    "checkers/consistency/": "consistency",
    "foreign/histories/etcd": "etcd",
}
"""The family that is put before the short ids of these files."""
NEVER_VIOLATED = {"budget", "two-models", "types", "unknown"}
"""Why a history has no verdict."""
ENGINES = {"counting", "values"}
"""`Result.violation` takes these where other functions of that name take the rule."""


@pytest.fixture(scope="module")
def defined():
    """The ids that the page lists and that the code describes, and those of the excuses."""
    described = {name for checker in checkers_with_rules() for rule in checker.rules for name in rule.names}
    described |= {f"{NAME}/{name}" for name in (*RULES, *MEANINGS)}
    return described.intersection(re.findall(r"`(\S+?)`", document())) | excuses.KNOWN.keys()


@pytest.fixture(scope="module")
def sources():
    paths = {str(path.relative_to(HARNESS)): path for path in HARNESS.rglob("*.py")}
    return {name: path.read_text() for name, path in paths.items() if not name.startswith("examples/")}


def test_every_whole_rule_id_in_the_code_is_defined(defined, sources):
    families = tuple({name.partition("/")[0] + "/" for name in defined} - {"lease/"})  # also the paths of etcd's API
    named = {
        name
        for path, text in sources.items()
        for name in re.findall(r'"([a-z0-9-]{2,}/[a-z0-9-]+)"', text)
        if name.startswith(families) or path.startswith(CHECKERS)
    }
    assert {"crash/unprovoked", "vote/contradicts-quorum", "library/leak"} <= named
    assert " ".join(sorted(named - defined)) == ""


@pytest.mark.slow
def test_every_string_that_becomes_a_rule_is_defined(defined, sources):
    found = rule_ids(
        {path: text for path, text in sources.items() if re.search(r"Violation|violation\(|rule[:=]|Failed\(", text)}
    )
    assert {"total-changed", "watch-reliable", "unit-test/failed"} <= {name for _, name in found}

    def is_defined(path, name):
        family = next((family for prefix, family in FAMILIES.items() if path.startswith(prefix)), "*")
        return name in defined or fnmatch.filter(defined, f"{family}/{name}")

    rules = ((path, name) for path, name in found if name not in NEVER_VIOLATED | ENGINES)
    undefined = sorted(f"{name} in {path}" for path, name in rules if not is_defined(path, name))
    assert not undefined, "list these under `Rules` in the module's docstring:\n" + "\n".join(undefined)


def test_rule_bullets_may_span_lines_and_name_several_rules() -> None:
    text = """Something.

Rules (their source)
--------------------
* a/one, a/two: first line
  and second: with a colon.
* b/three (if seen): short.

More: text.
"""
    assert rules_of(text) == [
        Rule(("a/one", "a/two"), "first line and second: with a colon."),
        Rule(("b/three",), "short."),
    ]
    assert rules_of("Nothing.") == []
