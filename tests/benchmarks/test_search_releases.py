"""A bug is credited in every release that has it, and a comparison names the bugs that were lost."""

from benchmarks.search.releases import comparison, summary
from harness.devtools.known_bugs.releases.catalogue import Bug, may_have, read_releases
from harness.devtools.known_bugs.releases.tables import totals
from harness.devtools.known_bugs.state import BugResult, Score

BUG = Bug(id="bug", buggy="etcd-3.5.1", fixed="etcd-3.5.16", since="3.4.8", shows=())


def score(release, **result):
    return Score(release, (), "abc", "hash", "storm", 600, {"FAIL": 1}, {BUG.id: BugResult(**result)}, ())


def test_bug_is_looked_for_between_its_introduction_and_its_fix():
    candidates = [name for name, release in read_releases().items() if may_have(release, BUG)]
    assert candidates == ["etcd-3.4.9", "etcd-3.4.23", "etcd-3.5.1"]


def test_find_in_another_release_counts_once_and_a_miss_there_does_not():
    finds = [score("etcd-3.4.9", found_s=5), score("etcd-3.4.23", found_s=7)]
    assert totals([BUG], [score(BUG.buggy), *finds]).startswith("found 1 of 1")
    assert totals([BUG], [score("etcd-3.4.9")]).startswith("found 0 of 0")


def test_bug_whose_find_is_no_longer_confirmed_is_lost():
    *_, gained, lost = comparison([BUG], [score(BUG.buggy, found_s=5)], [score(BUG.buggy, found_s=5, refuted=1)])
    assert (gained, lost) == ("gained: none", "lost: bug")


def test_summary_counts_each_confirmed_find_and_each_bug_once():
    scores = [
        score(BUG.buggy, found_s=5),
        score("etcd-3.4.9", found_s=5),
        score(BUG.buggy, found_s=5, refuted=1),
        score("etcd-3.4.9"),
        score(BUG.buggy),
    ]
    table, *totals_lines = summary([BUG], scores)
    assert table.splitlines()[2:] == ["| etcd-3.5.1 | 1 | 1, 0, 0 |", "| etcd-3.4.9 | 1 | 1, 0 |"]
    assert totals_lines == ["finds: 2 of 5", "different bugs: 1 of 1", "never found: none"]
