"""The mutation tool edits one thing at a time, and calls a mutant caught only if the edit makes a check fail."""

import ast
import subprocess

import pytest

from benchmarks.children import ROOT
from benchmarks.mutation.edits import mutants_of
from benchmarks.mutation.trials import Trials, observe
from paxos_impl.learning.tally import Tally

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
