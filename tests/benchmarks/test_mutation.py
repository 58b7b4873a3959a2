"""The mutation tool edits one thing at a time, and calls a mutant caught only if the edit makes a check fail."""

import ast
import subprocess
from contextlib import suppress
from functools import cache, cached_property, partial
from importlib import import_module
from pathlib import Path

import psutil
import pytest

from benchmarks.children import ROOT
from benchmarks.mutation import scope
from benchmarks.mutation.edits import mutants_of
from benchmarks.mutation.trials import Trials, observe
from paxos_impl.learning.tally import Tally
from tests.processes import wait_for_end

TALLY = "paxos_impl/learning/tally.py"
SOURCE = """\
class Counter:
    def add(self, slot):
        self.trace("ä", slot + 1)
        if self.name == "ä" and slot < self.top:
            self.top = max(slot, 0)
"""


def test_each_edit_is_a_patch_that_applies(tmp_path):
    mutants = list(mutants_of("counter.py", SOURCE))
    replacements = ["True", "False", "slot < self.top", "self.name == 'ä'", "slot <= self.top", "pass", "slot", "0"]
    assert [mutant.edit.split(" => ")[1] for mutant in mutants] == replacements
    path = tmp_path / "counter.py"
    for mutant in mutants:
        path.write_text(SOURCE)
        subprocess.run(["git", "apply"], input=mutant.patch().encode(), cwd=tmp_path, check=True)
        old, new = mutant.edit.split(" => ")
        assert ast.unparse(ast.parse(path.read_text())) == ast.unparse(ast.parse(SOURCE)).replace(old, new)


def one_vote_is_no_quorum():
    return Tally(lambda voters: len(voters) > 1).add(0, (1, 0), 1, ()) is None


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_only_the_mutant_that_a_check_notices_is_caught():
    trials = Trials([observe("check", one_vote_is_no_quorum, [TALLY])], budget_s=60)
    mutants = mutants_of(TALLY, (ROOT / TALLY).read_text())
    assert [mutant.edit for mutant in mutants if trials.first_failure(mutant)] == ["self.is_quorum(voters) => True"]
    assert one_vote_is_no_quorum()


class Decorated:
    @cached_property
    def kept(self):
        return True

    @staticmethod
    @cache
    def remembered():
        return True

    @staticmethod
    def inside_cache():
        return True

    @staticmethod
    @cache
    def remembered_call():
        return Decorated.inside_cache()

    @staticmethod
    def closure(first, second):
        def inner():
            return first or second

        return inner

    made_at_import = staticmethod(closure(first=0, second=1))

    def waits(self, is_stuck=False):
        if is_stuck:
            child = subprocess.Popen(["sleep", "600"], process_group=0)
            Path("pid").write_text(str(child.pid))
            child.wait()


def caught(function, *checks):
    path = str(Path(__file__).relative_to(ROOT))
    # pytest's copy of this module may not be the one that a mutant is installed in.
    decorated = import_module("tests.benchmarks.test_mutation").Decorated
    trials = Trials([observe("check", partial(check, decorated), [path]) for check in checks], budget_s=60)
    mutants = [one for one in mutants_of(path, Path(__file__).read_text()) if one.function == function]
    return [mutant.edit for mutant in mutants if trials.first_failure(mutant)]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
@pytest.mark.parametrize(
    ("function", "check"), [("kept", lambda cls: cls().kept), ("remembered", lambda cls: cls.remembered())]
)
def test_mutant_replaces_a_cached_function(function, check):
    assert caught(f"Decorated.{function}", check) == ["True => False"]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_cache_that_an_earlier_check_has_filled_hides_no_mutant():
    checks = (lambda cls: cls.remembered_call() is not None, lambda cls: cls.remembered_call())
    assert caught("Decorated.inside_cache", *checks) == ["True => False"]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_mutant_replaces_an_inner_function_that_exists_already():
    assert caught("Decorated.closure", lambda cls: cls.made_at_import()) == ["first or second => first"]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_mutant_that_waits_for_ever_is_caught_and_leaves_no_process(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert caught("Decorated.waits", lambda cls: cls().waits() is None) == ["is_stuck => True"]
    with suppress(psutil.NoSuchProcess):
        wait_for_end([psutil.Process(int(Path("pid").read_text()))])


@pytest.mark.parametrize("area", scope.AREAS)
def test_each_file_of_an_area_exists(area):
    sources, tests, functions = scope.AREAS[area]
    gone = [pattern for pattern in (*sources, *tests, *functions) if not any(ROOT.glob(pattern))]
    assert not gone, "write the new paths into benchmarks/mutation/scope.py"
