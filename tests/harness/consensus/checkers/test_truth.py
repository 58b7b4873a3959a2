"""A rule fails if it was truly broken and the lines can show that, and never otherwise; see ``truth/``."""

import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.record.excuses import STEP_IN_DOUBT
from tests.harness.consensus.checkers.truth import trials
from tests.harness.consensus.checkers.truth.program import PRINTERS

needs_virtual_time = pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")


def check_all(attempt, seeds, tmp_path):
    """Returns how many have failed, and rightly so."""
    failed = 0
    for seed in seeds:
        (tmp_path / str(seed)).mkdir()
        trial = attempt(seed, tmp_path / str(seed))
        assert not trial.errors, trial.style
        failed += bool(trial.rules)
    return failed


@pytest.mark.slow
@pytest.mark.parametrize("printer", PRINTERS)
def test_verdicts_on_modelled_records_are_true(printer, tmp_path):
    seeds = range(PRINTERS.index(printer), 250, len(PRINTERS))
    assert check_all(trials.modelled, seeds, tmp_path)


@needs_virtual_time
@pytest.mark.slow
def test_real_program_that_buffers_its_lines_is_excused(tmp_path):
    """Its lines are so late that it fails if the activity is not recorded."""
    trial = trials.real(18, tmp_path)
    assert (trial.style.printer, trial.style.mistake) == ("buffer", "")
    assert not trial.rules
    [results] = tmp_path.glob("store/system/*-*/results.json")
    assert STEP_IN_DOUBT in results.read_text()


@needs_virtual_time
@pytest.mark.slow
@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(len(PRINTERS)), ids=PRINTERS)
def test_verdict_on_a_real_program_is_true(seed, tmp_path):
    trial = trials.real(seed, tmp_path)
    assert trial.truth.votes
    assert not trial.errors, trial.style


@needs_virtual_time
@pytest.mark.nightly
@pytest.mark.parametrize(
    ("attempt", "count"), [(trials.modelled, 2000), (trials.real, 60)], ids=["records", "programs"]
)
def test_verdicts_on_many_are_true(attempt, count, tmp_path):
    assert check_all(attempt, range(count), tmp_path) > count / 20
