"""Every defect fails and every oddity passes, for every workload and level.

Each store meets each model both with and without the final power cut. The rows that share a model take turns.
"""

from collections import defaultdict

import pytest

from harness.checkers.consistency_levels import ISOLATION, MODELS, WEAK
from harness.workloads.catalogue import WORKLOADS, find_workload
from tests.harness.conformance.backend import run
from tests.harness.conformance.rows import ROWS
from tests.harness.conformance.stores import DEFECTS, ODDITIES


def rows_by_model(store):
    groups = defaultdict(list)
    for row in ROWS:
        if row.applies(store):
            groups[find_workload(row.workload).model].append(row)
    return groups.values()


def cells(stores):
    found = []
    for number, store in enumerate(stores):
        for rows in rows_by_model(store):
            turns = rows if len(rows) > 1 else rows * 2
            for turn, row in enumerate(turns, number):
                power_cut = turn % 2 == 1
                name = f"{row.workload}-{store.__name__}-{'cut' if power_cut else 'uncut'}"
                found.append(pytest.param(row, store, power_cut, id=name))
    return found


def test_every_workload_and_level_has_a_row():
    required = set(WORKLOADS)
    for name, workload in WORKLOADS.items():
        if workload.model in MODELS:
            required |= {f"{name}@{level}" for level in WEAK}
        elif workload.model == "multi-register":
            required |= {f"{name}@{level}" for level in ISOLATION[1:]}
    assert required <= {row.workload.partition("@ttl_ms")[0] for row in ROWS}


@pytest.mark.slow
@pytest.mark.parametrize(("row", "store", "power_cut"), cells(DEFECTS))
def test_defect_fails(row, store, power_cut, tmp_path, monkeypatch):
    results = run(row, store, tmp_path / "run", monkeypatch, power_cut=power_cut)
    assert results.verdict == "FAIL", results.sentence
    assert not [check.summary for check in results.checks if check.verdict == "ERROR"]


@pytest.mark.slow
@pytest.mark.parametrize(("row", "store", "power_cut"), cells(ODDITIES))
def test_oddity_passes(row, store, power_cut, tmp_path, monkeypatch):
    results = run(row, store, tmp_path / "run", monkeypatch, power_cut=power_cut)
    assert results.verdict == "PASS", results.sentence
    for check in results.checks:
        assert (check.coverage.checked > 0) == (check.verdict == "PASS"), check
