"""Every defect fails and every oddity passes, for every workload and level, with and without the final power cut."""

import pytest

from harness.consistency_levels import ISOLATION, MODELS, WEAK
from harness.workloads.catalogue import WORKLOADS
from tests.harness.conformance.backend import run
from tests.harness.conformance.rows import ROWS
from tests.harness.conformance.stores import DEFECTS, ODDITIES


def cells(stores):
    return [
        pytest.param(row, store, id=f"{row.workload}-{store.__name__}")
        for row in ROWS
        for store in stores
        if row.applies(store)
    ]


def test_every_workload_and_level_has_a_row():
    required = set(WORKLOADS)
    for name, workload in WORKLOADS.items():
        if workload.model in MODELS:
            required |= {f"{name}@{level}" for level in WEAK}
        elif workload.model == "multi-register":
            required |= {f"{name}@{level}" for level in ISOLATION[1:]}
    assert required <= {row.workload.partition("@ttl_ms")[0] for row in ROWS}


@pytest.mark.parametrize(("row", "store"), cells(DEFECTS))
def test_defect_fails(row, store, tmp_path, monkeypatch):
    for power_cut in (False, True):
        results = run(row, store, tmp_path / str(power_cut), monkeypatch, power_cut=power_cut)
        assert results.verdict == "FAIL", (power_cut, results.sentence)
        assert not [check.summary for check in results.checks if check.verdict == "ERROR"]


@pytest.mark.parametrize(("row", "store"), cells(ODDITIES))
def test_oddity_passes(row, store, tmp_path, monkeypatch):
    for power_cut in (False, True):
        results = run(row, store, tmp_path / str(power_cut), monkeypatch, power_cut=power_cut)
        assert results.verdict == "PASS", (power_cut, results.sentence)
        for check in results.checks:
            assert (check.coverage.checked > 0) == (check.verdict == "PASS"), check
