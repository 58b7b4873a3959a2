"""The choice of costly tests, in small projects of its own."""

import os
import shutil
import subprocess
import sys

import pytest

from harness.errors import UserError
from harness.record.own_commit import PACKAGE_ROOT
from tests.harness.regression.repositories import clone_of, commit, git, new_repository
from tools.selection.budget import choose, shard
from tools.selection.candidates import Candidate, costly_tests
from tools.selection.change import Change, find_change
from tools.selection.costs import TABLE, UNKNOWN_S, Costs
from tools.selection.reach import distances, reaches_planted_bugs

PROJECT = {
    "README.md": "Read me.\n",
    "docs/guide.md": "A guide.\n",
    "pyproject.toml": "",
    "harness/__main__.py": "COMMANDS = ['harness.commands.matrix:command']\n",
    "harness/commands/matrix.py": "def command():\n    from nemesis import clock\n",
    "harness/faults/__init__.py": "def load(name):\n    return import_module(f'{__name__}.{name}')\n",
    "harness/faults/kill.py": "SIGNAL = 9\n",
    "harness/page.py": "TEMPLATE = 'page.html'\n",
    "harness/templates/page.html": "<p>\n",
    "nemesis/clock.py": "def now():\n    return 1\n\n\ndef later():\n    return 2\n",
    "nemesis/links.py": "DELAY = 1\n",
    "tests/nemesis/test_clock.py": "def test_it(): ...\n",
    "tests/test_command.py": "def test_it():\n    run('torture matrix')\n",
    "tests/test_faults.py": "from harness.faults import load\n\n\ndef test_it(): ...\n",
    "tests/test_guide.py": "def test_it():\n    read('guide.md')\n",
    "tests/test_import.py": "from nemesis.clock import now\n\n\ndef test_it(): ...\n",
    "tests/test_page.py": "import harness.page\n\n\ndef test_it(): ...\n",
}
TESTS = [f"{path}::test_it" for path in PROJECT if path.startswith("tests/")]
EVERY_TEST = {"clock", "command", "faults", "guide", "import", "page"}
LATER_CLOCK = {"nemesis/clock.py": PROJECT["nemesis/clock.py"].replace("2", "3")}


def write(root, files):
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text)


@pytest.fixture
def repository(tmp_path):
    repository = new_repository(tmp_path / "project")
    release = commit(repository, PROJECT)
    commit(repository, {".last-release": f"# A comment\n{release.hash}\n"})
    return repository


@pytest.fixture
def project(repository):
    return repository.top


def chosen(root, change, budget_s=100):
    """Short names, the nearest first."""
    tests = costly_tests(TESTS, change, distances(root, change), Costs(TABLE))
    return [test.id.removesuffix(".py::test_it").rpartition("_")[2] for test in choose(tests, budget_s).chosen]


@pytest.mark.parametrize(
    ("edited", "expected", "with_bugs"),
    [
        ("README.md", set(), False),
        ("docs/guide.md", {"guide"}, False),
        ("docs/kill-matrix.json", EVERY_TEST, True),
        ("harness/faults/kill.py", {"faults"}, False),
        ("harness/templates/page.html", {"page"}, False),
        ("nemesis/clock.py", {"clock", "import", "command"}, True),
        ("nemesis/links.py", {"clock"}, False),
        ("tests/test_page.py", {"page"}, False),
        ("pyproject.toml", EVERY_TEST, True),
        ("harness/used_in_an_unknown_way.py", EVERY_TEST, True),
    ],
)
def test_change_reaches_the_tests_that_may_use_it(edited, expected, with_bugs, tmp_path):
    write(tmp_path, PROJECT)
    change = Change("", frozenset([edited]))
    assert set(chosen(tmp_path, change)) == expected
    assert reaches_planted_bugs(distances(tmp_path, change)) == with_bugs


def test_edited_test_comes_first_and_then_the_shortest_chain(project):
    write(project, {**LATER_CLOCK, "tests/test_page.py": "def test_it():\n    assert 1\n"})
    change = find_change(project, "HEAD")
    assert chosen(project, change) == ["page", "clock", "import", "command"]
    assert chosen(project, change, budget_s=2.5 * UNKNOWN_S) == ["page", "clock"]


def test_ties_go_to_the_test_that_uses_more_edited_files(project):
    write(project, {"tests/test_page.py": PROJECT["tests/test_page.py"] + "import nemesis.clock\n"})
    order = chosen(project, Change("", frozenset(["nemesis/clock.py", "harness/page.py"])))
    assert order.index("page") < order.index("import")


def test_moved_code_is_reached_but_comes_after_edited_code(project):
    (project / "nemesis/clock.py").unlink()
    now, later = PROJECT["nemesis/clock.py"].split("\n\n\n")
    write(
        project, {"nemesis/time/now.py": now, "nemesis/time/later.py": later, "harness/faults/kill.py": "SIGNAL = 15"}
    )
    write(project, {"tests/test_import.py": PROJECT["tests/test_import.py"].replace("clock", "time.now")})
    change = find_change(project, "HEAD")
    assert change.edited == {"harness/faults/kill.py"}
    assert change.new_definitions == {("harness/faults/kill.py", "")}
    assert {"clock", "import"} <= set(chosen(project, change))
    edited = distances(project, change)["harness/faults/kill.py"]
    assert edited < distances(project, change)["nemesis/time/now.py"]


def test_deleted_definition_and_broken_syntax_are_edits(project):
    write(project, {"nemesis/clock.py": "def now():\n    return 1\n", "nemesis/links.py": "DELAY = = 1"})
    assert find_change(project, "HEAD").edited == {"nemesis/clock.py", "nemesis/links.py"}


@pytest.mark.slow
def test_default_base_is_the_last_release_and_then_the_merge_base(repository, project):
    commit(repository, LATER_CLOCK)
    git(repository, "checkout", "-q", "-b", "feature")
    commit(repository, {"docs/guide.md": "More."})
    assert find_change(project).edited == {".last-release", "nemesis/clock.py", "docs/guide.md"}
    commit(repository, {".last-release": "0" * 40})
    change = find_change(project)
    assert change.edited == {".last-release", "docs/guide.md"}
    assert "merge base" in change.description
    with pytest.raises(UserError, match="no commit 'typo'"):
        find_change(project, "typo")


def test_without_history_every_test_is_reached_and_the_reason_is_given(repository, project):
    export = shutil.copytree(project, project / "export", ignore=shutil.ignore_patterns(".git"))
    for root, reason in (
        (export, "no git history"),
        (clone_of(repository, "--depth", "1").top, "neither the last release"),
    ):
        change = find_change(root)
        assert reason in change.description
        assert set(chosen(root, change)) == EVERY_TEST


def test_long_table_does_not_take_the_whole_budget():
    table = [Candidate(f"near[{case}]", distance=1, cost_s=1, position=case) for case in range(50)]
    choice = choose([*table, Candidate("far", 4, 1), Candidate("huge", 0, 11), Candidate("other", None, 1)], 10)
    assert "far" in [test.id for test in choice.chosen]
    assert (len(choice.chosen), len(choice.did_not_fit), len(choice.unreached)) == (10, 42, 1)


def test_shards_have_each_test_once_and_ignore_the_other_tests():
    ids = [f"test[{number}]" for number in range(100)]
    shards = [shard(ids, number, 6) for number in range(1, 7)]
    assert all(shards)
    assert sorted(test for one in shards for test in one) == sorted(ids)
    assert shard(ids[1:], 3, 6) == [test for test in shards[2] if test != ids[0]]


def test_costs_are_renewed_from_passed_tests_and_follow_a_moved_file(tmp_path):
    cases = '<testcase name="test_a[1]" time="2"/><testcase name="test_a[x::y]" time="6"/>'
    skipped = '<testcase name="test_b" time="0"><skipped/></testcase>'
    write(tmp_path, {"costs.json": '{"test_a": 9, "test_b": 7}', "times.xml": f"<suite>{cases}{skipped}</suite>"})
    Costs(tmp_path / "costs.json").renew([tmp_path / "times.xml"], tests_per_core=2)
    costs = Costs(tmp_path / "costs.json")
    assert [costs.of(f"moved.py::{name}") for name in ("test_a[3]", "test_b", "test_c")] == [2, 7, UNKNOWN_S]


TABLE_OF_CASES = """
import pytest

@pytest.mark.slow
@pytest.mark.sampled
@pytest.mark.parametrize("case", range(20))
def test_table(case): ...
"""


@pytest.mark.slow
def test_same_tree_chooses_the_same_tests_whatever_its_commit(repository, project):
    write(project, {"tests/conftest.py": (PACKAGE_ROOT / "tests/sampling.py").read_text(), ".gitignore": "build/\n"})
    shutil.rmtree(project / "tests/nemesis")
    for test in project.glob("tests/test_*.py"):
        test.unlink()  # they import modules that only this small project has
    write(project, {"tests/test_table.py": TABLE_OF_CASES})

    def select(hash_seed):
        command = [sys.executable, "-P", "-B", "-m", "tools.selection", "--budget", str(5 * UNKNOWN_S)]
        variables = {
            "PYTHONPATH": str(PACKAGE_ROOT),
            "PYTHONHASHSEED": hash_seed,
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        }
        printed = subprocess.check_output(command, cwd=project, env=os.environ | variables, text=True)
        return printed, [
            (project / f"build/selection/{name}.txt").read_text().split() for name in ("chosen", "did-not-fit")
        ]

    printed, lists = uncommitted = select("1")
    assert [len(ids) for ids in lists] == [5, 11]
    assert "11 in tests/test_table.py" in printed
    commit(repository, {})
    for year in ("2020", "2021"):
        git(repository, "commit", "-q", "--amend", "--no-edit", f"--date={year}-02-03T04:05:06")
        assert select(year) == uncommitted
