"""Planted bugs that subclass the whole ``Proposer`` or ``Learner``, as in 0bcf380, behave like bugs in the parts."""

from pathlib import Path

import pytest

from harness._compat.class_members import MovedMember
from harness.paxos.backends.simulated.simulation import Simulation
from harness.paxos.mutation.trial import plan_for
from paxos_impl.learner import Learner
from paxos_impl.mutants import registry
from paxos_impl.mutants.registry import MutantError, all_mutants, find, load_file, plant
from paxos_impl.parts import CORRECT
from paxos_impl.proposer import Proposer
from tests.paxos_impl.conftest import HandCluster

OLD_BUGS = Path(__file__).with_name("programs") / "planted_bugs_0bcf380.py"
P01_OF_0BCF380 = "69ffed34f6898fa4c5353fe1a3e78f9f3c623e09726bd8f4768a01f4a2e64feb"
P01_WITH_A01_OF_0BCF380 = "d56e5599ef0a1ae7240f9778209d0582b68cd07cbc1663ae0f9a6be812c0e57c"


def run(name, seed):
    mutants = find(name)
    return Simulation(plan_for("portfolio", seed, mutants), parts=plant(mutants), stop_at_first=True).run()


@pytest.mark.slow
@pytest.mark.parametrize("id_", ["P38", "P14", "E17", "L29", "N02", "R07"])
@pytest.mark.sampled
def test_planted_bug_in_the_old_api_gives_the_same_run_as_in_the_new_api(id_):
    runs = (run(id_, seed) for seed in range(40))
    new = next(one for one in runs if one.violations)
    old = run(f"{OLD_BUGS}:{id_}", new.plan.seed)
    assert old.violations
    assert old.digest == new.digest


@pytest.mark.parametrize("role", [Proposer, Learner])
def test_every_moved_role_attribute_is_still_accessible_under_its_old_name(role):
    cluster = HandCluster()
    cluster.start()
    made = getattr(cluster.agent(0), role.role)
    assert [name for name, one in vars(role).items() if isinstance(one, MovedMember) and not hasattr(made, name)] == []


def test_two_old_style_subclasses_can_be_combined_with_a_new_style_planted_bug():
    calls = []

    class First(Proposer):
        def next_ballot(self):
            calls.append("first")
            return super().next_ballot()

    class Second(Proposer):
        def next_ballot(self):
            calls.append("second")
            return Proposer.next_ballot(self)

    class Both(First, Second):
        pass

    skips_rounds = plant(find("EQ3"))
    cluster = HandCluster(parts=type(CORRECT)(proposer=Both, leadership=skips_rounds.leadership))
    cluster.start()
    cluster.elect(0)
    assert calls[:2] == ["first", "second"]
    assert cluster.agent(0).proposer.ballot == (3, 0)


def test_bundled_bug_imported_by_its_old_name_still_works_as_a_proposer_class():
    from paxos_impl.mutants.election import SkipsRounds

    cluster = HandCluster(parts=type(CORRECT)(proposer=SkipsRounds))
    cluster.start()
    cluster.elect(0)
    assert cluster.agent(0).proposer.ballot == (3, 0)


def test_no_bundled_bug_needs_the_compatibility_layer():
    assert [one.id for one in all_mutants().values() for _, class_ in one.classes if "make" in vars(class_)] == []


def test_plans_with_released_hashes_still_find_their_bugs():
    assert find("P01", P01_OF_0BCF380) and find("P01+A01", P01_WITH_A01_OF_0BCF380)
    with pytest.raises(MutantError, match="the plan was made with"):
        find("P10", P01_OF_0BCF380)
    with pytest.raises(MutantError, match="the plan was made with"):
        find(f"{OLD_BUGS}:P01", P01_OF_0BCF380)


@pytest.mark.parametrize(
    "file", sorted((Path(__file__).parents[1] / "blind_bugs").glob("set_*.py")), ids=lambda p: p.stem
)
def test_planted_bug_files_from_an_earlier_commit_still_load(file):
    assert load_file(file)


def test_hash_of_each_earlier_version_is_accepted():
    listed = Path(registry.__file__).with_name("released_hashes.txt").read_text().splitlines()
    hashes = [line.split()[1] for line in listed if line.startswith("P10 ")]
    assert len(set(hashes)) > 1
    assert all(find("P10", one) for one in hashes)
