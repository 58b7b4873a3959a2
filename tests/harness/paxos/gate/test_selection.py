"""Which tests and planted bugs a change gets."""

import pytest

from harness.paxos.gate import planted_bugs
from harness.paxos.gate.nearest_tests import NearestTests
from harness.paxos.meters.planted_bugs import missing
from harness.paxos.meters.requests import FindBug
from harness.record.own_commit import PACKAGE_ROOT

TESTS = {
    "nemesis/test_aim.py": "",
    "nemesis/test_links.py": "",
    "harness/test_run.py": "from nemesis import (\n    aim,\n    links,\n)",
    "harness/test_other.py": "from nemesis.plan import links",
    "paxos_impl/test_a.py": "",
    "paxos_impl/test_b.py": "log.compact()",
}


@pytest.mark.parametrize(
    ("files", "names"),
    [
        (["nemesis/links.py"], ["links", "run", "aim"]),
        (["nemesis/faults/drop.py"], ["aim", "links"]),
        (["paxos_impl/disk.py", "nemesis/links.py"], ["b", "links", "a", "run", "aim"]),
    ],
)
def test_each_changed_file_gets_its_nearest_test_first(files, names, tmp_path):
    for path, text in TESTS.items():
        (tmp_path / "tests" / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "tests" / path).write_text(text)
    ordered = NearestTests(tmp_path).of_change(files, [("paxos_impl/disk.py", "Log.compact")])
    assert [path.rpartition("/test_")[2].removesuffix(".py") for path in ordered] == names


@pytest.mark.slow
@pytest.mark.parametrize(("bug", "checks"), planted_bugs.CHECKS.items())
def test_planted_bug_fails_its_checks_as_soon_as_a_base_must(bug, checks, tmp_path):
    tries = int(planted_bugs.BASE_SHARE * planted_bugs.TRIES_FOR_CHECKS)
    assert missing(FindBug(bug, tries, checks, store=str(tmp_path))) == ()


def test_kill_matrix_has_an_easy_bug_for_the_main_rules():
    rules = {request.rule for request in planted_bugs.easiest_bugs(PACKAGE_ROOT / planted_bugs.MATRIX)}
    assert {"vote/two-values", "promise/broken", "decision/no-quorum"} <= rules
