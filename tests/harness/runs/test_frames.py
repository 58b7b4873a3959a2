"""Every reported latency and availability follows from the frames of ``harness.load``, by the manual's definitions."""

import json
from itertools import pairwise
from pathlib import Path

import numpy as np
import pytest

import harness

SHARES = {"p50": 0.5, "p90": 0.9, "p99": 0.99, "p99.9": 0.999, "max": 1}


def fault(kind, target, duration, at="600ms"):
    return {"kind": kind, "target": target, "at": at, "duration": duration}


PLANS = {
    "healthy": [],
    "a short stop": [fault("pause", "all", "60ms")],
    "a failover": [fault("kill", "leader", "700ms")],
    "timeouts and operations that never start": [fault("pause", "all", "1200ms")],
}


@pytest.fixture(scope="module", params=PLANS)
def run(request, tmp_path_factory):
    store = tmp_path_factory.mktemp("store")
    timing = {"operation_timeout": "500ms"}
    plan = {"duration": "2s", "workload": {"rate": 60, "clients": 2}, "timing": timing, "faults": PLANS[request.param]}
    (store / "plan.json").write_text(json.dumps(plan))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TORTURE_PICTURES", "0")
        harness.run(plan=store / "plan.json", backend="simulator", store=store)
    return harness.load(store / "latest")


def percentiles_ns(times_s):
    times_ns = np.round(times_s.dropna() * 1e9)
    if times_ns.empty:
        return {}
    return {name: np.quantile(times_ns, share, method="inverted_cdf") for name, share in SHARES.items()}


def stops_s(operations, until_s):
    """The gaps between two successes, each from when a request was first waiting in it."""
    started = operations[operations.type != "unstarted"]
    given_up_s = started.end_s.fillna(started.due_s + started.latency_s)
    gaps = pairwise(sorted(set(started.end_s[started.type == "ok"])))
    stops = [(max(before, started.due_s[given_up_s > before + 1e-10].min()), after) for before, after in gaps]
    return [(begin, end) for begin, end in stops if begin < until_s]


def test_latencies(run):
    operations = run.operations
    assert percentiles_ns(operations.latency_s) == run.metrics["due_latency_ns"]
    assert round(1e9 * harness.quantile(operations.latency_s, 0.99)) == run.metrics["due_latency_ns"]["p99"]
    answered = operations.dropna(subset="end_s").groupby("type")
    assert {type_: percentiles_ns(rows.end_s - rows.due_s) for type_, rows in answered} == run.metrics["latency_ns"]
    faults = run.faults
    assert percentiles_ns(faults.recovery_after_end_s[faults.took_effect]) == run.metrics["recovery_ns"]


def test_served_share(run):
    due = run.operations[run.operations.due_s <= run.results.healed_ns / 1e9]
    assert (due.type == "ok").mean() == pytest.approx(run.metrics["served_share"])
    assert (due.type == "unstarted").sum() == run.metrics["operations_unstarted"]
    assert len(run.history) == run.results.counts["operations"]


@pytest.mark.parametrize("kind", ["all", "reads", "writes"])
def test_availability(run, kind):
    operations, outages, reported = run.operations, run.outages, run.metrics
    if kind != "all":
        operations = operations[(operations.f == "read") == (kind == "reads")]
        outages = run.outages_of(kind)
        reported = run.metrics["availability_by_kind"][kind]
    share = reported["availability" if kind == "all" else "share"]
    assert 1 - outages.length_s.sum() * 1e9 / reported["measured_ns"] == pytest.approx(share)
    assert operations.end_s[operations.type == "ok"].min() == reported["measured_from_ns"] / 1e9
    lengths_s = [end - begin for begin, end in stops_s(operations, run.results.healed_ns / 1e9)]
    assert max(lengths_s) == pytest.approx(reported["longest_stop_ns"] / 1e9)
    over_threshold_s = [length_s for length_s in lengths_s if length_s > 0.1]
    assert over_threshold_s == pytest.approx(outages.length_s[outages.length_s > 0.1].tolist())


def test_loading_changes_no_file(run):
    def files():
        return {path: path.stat().st_mtime_ns for path in run.directory.rglob("*")}

    before = files()
    loaded = harness.load(run)
    assert (len(loaded.operations), len(loaded.faults)) == (len(run.operations), len(run.plan.faults))
    assert files() == before


def test_mistakes_are_explained(run, tmp_path):
    with pytest.raises(harness.UserError, match="reads, writes"):
        run.outages_of("read")
    (tmp_path / "plan.json").write_bytes(Path(run, "plan.json").read_bytes())
    with pytest.raises(harness.UserError, match="torture check"):
        harness.load(tmp_path)
