"""A long campaign has no larger documents to rewrite than a short one."""

import json

import pytest

from benchmarks import synthetic_runs
from benchmarks.coordinator import measure
from harness.failures.findings import grouping


@pytest.mark.slow
def test_documents_do_not_grow_with_the_runs(tmp_path, monkeypatch):
    # A small program, whose sites are all known by the first measurement.
    monkeypatch.setattr(synthetic_runs, "TEMPLATES", 10)
    monkeypatch.setattr(synthetic_runs, "LINES", 500)
    monkeypatch.setattr(synthetic_runs, "FAILS_ONE_IN", 2)
    monkeypatch.setattr(grouping, "MAX_WAITING", 20)
    early, late = measure(tmp_path, (500, 2000), window=20)
    assert late.documents_kb < 1.1 * early.documents_kb
    campaign = tmp_path / "campaign/latest/campaign.json"
    counts = {finding["status"]: finding["count"] for finding in json.loads(campaign.read_text())["findings"]}
    assert counts == {"known": 500, "new": 500}
    assert len(campaign.with_name("rows.jsonl").read_text().splitlines()) == late.runs == 2000
    assert len(list(campaign.parent.glob("failure-*"))) == 2
