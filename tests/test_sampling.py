import subprocess

import pytest

from harness.record.own_commit import git_environment
from tests.sampling import SAMPLES, VARIABLE, cases_that_stay, chosen_sample, sample_of


def test_samples_have_equal_sizes_and_cover_every_case():
    for count in range(1, 40):
        names = [f"test[{number}]" for number in range(count)]
        samples = [sample_of(names, sample) for sample in range(SAMPLES)]
        assert set().union(*samples) == set(names)
        (size,) = set(map(len, samples))
        assert size < count / SAMPLES + 1


def test_slow_test_with_one_case_is_in_exactly_one_sample():
    names = [f"test_{number}" for number in range(100)]
    samples = [[name for name in names if cases_that_stay([name], "nightly", sample)] for sample in range(SAMPLES)]
    assert sorted(name for sample in samples for name in sample) == sorted(names)
    assert all(samples)


def test_quick_sample_does_not_depend_on_the_commit():
    for names in (["test"], [f"test[{number}]" for number in range(10)]):
        (kept,) = {frozenset(cases_that_stay(names, "slow", sample)) for sample in range(SAMPLES)}
        assert kept


def test_commit_chooses_the_sample_unless_the_variable_does(tmp_path, monkeypatch):
    monkeypatch.delenv(VARIABLE)
    subprocess.run(["git", "init", "-q", tmp_path], env=git_environment(), check=True)
    chosen = set()
    for commit in range(1, SAMPLES + 1):
        (tmp_path / ".git" / "HEAD").write_text(f"{commit:040x}\n")
        chosen.add(chosen_sample(tmp_path))
    assert chosen == set(range(SAMPLES))
    monkeypatch.setenv(VARIABLE, "3")
    assert chosen_sample(tmp_path) == 3


@pytest.mark.parametrize("value", ["5", "-1", "all"])
def test_unknown_sample_is_refused(value, tmp_path, monkeypatch):
    monkeypatch.setenv(VARIABLE, value)
    with pytest.raises(pytest.UsageError, match=VARIABLE):
        chosen_sample(tmp_path)
