"""Every defect fails and every oddity passes, for every workload and level, with and without the final power cut."""

import pytest

from harness.consistency_levels import ISOLATION, MODELS, WEAK
from harness.workloads.catalogue import WORKLOADS
from tests.harness.conformance.backend import run
from tests.harness.conformance.rows import ROWS
from tests.harness.conformance.stores import DEFECTS, ODDITIES


def cells(stores):
    """Each pair of a row and a store runs in both ways. They alternate between the default tests and the slow ones."""
    found = []
    for row_number, row in enumerate(ROWS):
        for number, store in enumerate(stores, row_number):
            for power_cut in (False, True) if row.applies(store) else ():
                marks = [pytest.mark.slow] if number % 2 == power_cut else []
                name = f"{row.workload}-{store.__name__}-{'cut' if power_cut else 'uncut'}"
                found.append(pytest.param(row, store, power_cut, id=name, marks=marks))
    return found


def test_every_workload_and_level_has_a_row():
    required = set(WORKLOADS)
    for name, workload in WORKLOADS.items():
        if workload.model in MODELS:
            required |= {f"{name}@{level}" for level in WEAK}
        elif workload.model == "multi-register":
            required |= {f"{name}@{level}" for level in ISOLATION[1:]}
    assert required <= {row.workload.partition("@ttl_ms")[0] for row in ROWS}


@pytest.mark.parametrize(("row", "store", "power_cut"), cells(DEFECTS))
def test_defect_fails(row, store, power_cut, tmp_path, monkeypatch):
    results = run(row, store, tmp_path / "run", monkeypatch, power_cut=power_cut)
    assert results.verdict == "FAIL", results.sentence
    assert not [check.summary for check in results.checks if check.verdict == "ERROR"]


@pytest.mark.parametrize(("row", "store", "power_cut"), cells(ODDITIES))
def test_oddity_passes(row, store, power_cut, tmp_path, monkeypatch):
    results = run(row, store, tmp_path / "run", monkeypatch, power_cut=power_cut)
    assert results.verdict == "PASS", results.sentence
    for check in results.checks:
        assert (check.coverage.checked > 0) == (check.verdict == "PASS"), check
