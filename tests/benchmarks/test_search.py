"""The benchmark of the search: its oracle, its statistics, and that the search cannot see what it counts."""

import json
import os
import random
import re
import subprocess
import sys
import tomllib
from types import SimpleNamespace

import msgspec
import pytest
from click import ClickException
from click.testing import CliRunner

from benchmarks.children import ROOT
from benchmarks.search import findings
from benchmarks.search.__main__ import main
from benchmarks.search.ablations import ABLATIONS, copy_without
from benchmarks.search.campaigns import Episode, Run, read_runs, run_campaign
from benchmarks.search.oracle import BLIND, BUGS, CLASSIC, Record, sightings
from benchmarks.search.rates import Tally, mean_ratio, ratio
from benchmarks.search.tables import RAREST, by_part
from benchmarks.search.witness_system import RECORDS, keep_record
from harness.examples import raft_kv
from nemesis.plan import Fault, Plan


def seen(node, kind, **fields):
    return node, f"\t{kind} {json.dumps(fields)}"


def start(node, last=0, **disk):
    disk = {"torn": False, "first_record": 1, "snapshot": 0, "has_overwrite": False} | disk
    return seen(node, "start", address=node, term=0, last=last, **disk)


def vote_request(voter, last, candidate, candidate_last):
    flags = {"is_free": True, "restored_vote": False, "only_snapshot": False}
    return seen(voter, "vote_request", candidate=candidate, last=(1, last), candidate_last=(1, candidate_last), **flags)


def triggered(*events):
    """Each event is a node and its line, or a node alone for a power cut."""
    timeline = list(enumerate([start("a"), start("b"), start("c"), *events]))
    lines = [(time_ns, *event) for time_ns, event in timeline if isinstance(event, tuple)]
    cuts = [(time_ns, event) for time_ns, event in timeline if isinstance(event, str)]
    return {sighting.bug for sighting in sightings(Record(lines, cuts, [])) if sighting.is_triggered}


COMMIT = ("a", 'applied 5: 1 {"op": "write"}')
WRITE = seen("b", "write", role="follower", index=5)
RESTART = start("b", last=5)
STALE_CANDIDATE = vote_request("b", 5, "c", 4)


def test_benchmark_knows_every_planted_bug():
    blind = tomllib.loads((ROOT / "tests" / "blind_bugs" / "raft.toml").read_text())["bug"]
    assert (raft_kv.BUGS, tuple(bug["id"] for bug in blind)) == (CLASSIC, BLIND)
    assert len(set(RAREST) & set(BUGS)) == len(BUGS) / 3


@pytest.mark.parametrize(
    ("events", "is_triggered"),
    [
        pytest.param((WRITE, COMMIT, "b", RESTART, STALE_CANDIDATE), True, id="both lack the entry"),
        pytest.param((WRITE, COMMIT, seen("b", "tick"), "b", RESTART, STALE_CANDIDATE), False, id="synced by a tick"),
        pytest.param((WRITE, COMMIT, RESTART, STALE_CANDIDATE), False, id="only killed"),
        pytest.param((WRITE, "b", RESTART, STALE_CANDIDATE), False, id="not committed"),
        pytest.param((WRITE, COMMIT, "b", RESTART, seen("b", "confirmed"), STALE_CANDIDATE), False, id="repaired"),
        pytest.param((WRITE, COMMIT, "b", RESTART, vote_request("b", 5, "c", 5)), False, id="the candidate has it"),
    ],
)
def test_lost_entry_counts_only_if_a_quorum_would_lack_it(events, is_triggered):
    assert ("ack-before-fsync" in triggered(*events)) == is_triggered


@pytest.mark.parametrize(("final_term", "is_triggered"), [(1, False), (2, True)])
def test_early_commit_counts_only_if_the_entry_is_overwritten_later(final_term, is_triggered):
    events = seen("a", "old_term_on_quorum", index=5, term=1), ("c", f"applied 5: {final_term} null")
    assert ("commit-old-term" in triggered(*events)) == is_triggered


@pytest.mark.parametrize(("commit", "bugs"), [(5, set()), (4, {"read-without-quorum"})])
def test_read_counts_only_if_it_would_miss_a_write(commit, bugs):
    assert triggered(COMMIT, seen("b", "read", commit=commit, has_lease=False)) == bugs


def runs_with(chance, draw):
    """Ten minutes, in which an episode triggers each rare bug with this chance."""

    def episode():
        return Episode(("election",), 1, set(), {bug for bug in RAREST if draw.random() < chance})

    return [Run(30, [episode() for _ in range(20)]) for _ in range(20)]


def test_bug_that_was_never_triggered_shows_no_gain_for_the_shorter_side():
    assert ratio(Tally([Run(600, [])]), Tally([Run(60, [])]), RAREST[0]).value == pytest.approx(1)


def test_interval_of_a_rate_usually_holds_the_true_rate():
    draw = random.Random(1)
    rates = [Tally(runs_with(0.02, draw)).rate(bug) for bug in RAREST * 5]
    assert sum(rate.low < 0.8 < rate.high for rate in rates) >= 36
    assert all(rate.high < 2.5 for rate in rates)


@pytest.mark.slow
@pytest.mark.parametrize("factor", [1, 3])
def test_interval_of_the_mean_ratio_holds_the_true_ratio_and_tells_one_from_three(factor):
    draw = random.Random(factor)
    mean = mean_ratio(runs_with(0.02, draw), runs_with(factor * 0.02, draw), RAREST)
    assert factor / 2 < mean.low < factor < mean.high < 2 * factor


@pytest.mark.nightly
def test_campaign_on_the_witness_counts_triggers_but_learns_no_site_from_them(tmp_path):
    run_campaign(ROOT, "--runs 1 --duration 1s", 1, 600, tmp_path / "1")
    runs = read_runs(tmp_path)
    assert Tally(runs).triggered["fsync-before-flush"]
    assert "first failover" in by_part(runs)
    memory = json.loads((tmp_path / "1" / "store" / "campaign" / "latest" / "sites.json").read_text())
    first_words = {site.removeprefix("log:").split()[0] for site in memory["reached"] if site.startswith("log:")}
    assert {"applied", "became"} <= first_words <= {"applied", "became", "started", "installed", "fatal:"}


def test_faults_while_the_cluster_forms_are_no_episode(tmp_path, monkeypatch):
    forming = Fault("pause", "agent:n1", at_ns=0, scenario="forming cluster", while_forming=True)
    later = Fault("pause", "agent:n1", at_ns=9, scenario="1: election", from_ns=5)
    (tmp_path / "plan.json").write_bytes(msgspec.json.encode({"seed": 7, "faults": [forming, later]}))
    monkeypatch.setenv(RECORDS, str(tmp_path))
    keep_record(SimpleNamespace(directory=tmp_path, logs=[], faults=[]))
    assert json.loads((tmp_path / "7.json").read_text())["episodes"] == [[5, "1: election"]]


@pytest.mark.slow
def test_error_quotes_the_campaign_because_its_directory_may_be_temporary(tmp_path):
    with pytest.raises(ClickException, match="--nonesuch"):
        run_campaign(ROOT, "--nonesuch", 1, 600, tmp_path / "1")


@pytest.mark.slow
@pytest.mark.parametrize("mechanism", ABLATIONS)
def test_ablation_replaces_only_names_that_exist(mechanism):
    """After a renaming, it would otherwise change nothing, and the mechanism would seem useless."""
    for name, code in ABLATIONS[mechanism].items():
        source = (ROOT / name).read_text()
        replaced = re.findall(r"def \w+\(|[A-Z_]{2,}", code)
        assert replaced
        assert [word for word in replaced if word not in source] == []


@pytest.mark.slow
def test_ablated_copy_is_what_a_process_imports(tmp_path, monkeypatch):
    monkeypatch.setattr(
        "benchmarks.search.ablations.SOURCE", ["harness", "nemesis"]
    )  # the other packages are not changed
    tree = copy_without(ROOT, ABLATIONS, tmp_path)
    code = "from harness.programs.servers.storm.scheduler import ONLY_ON_REQUEST as off, compose; print(*sorted(off))"
    environment = os.environ | {"PYTHONPATH": f"{tree}:{ROOT}"}
    output = subprocess.check_output([sys.executable, "-P", "-c", code], cwd=ROOT, env=environment, text=True)
    assert {"surge", "withhold"} < set(output.split())


@pytest.mark.parametrize("verdict", ["PASS", "FAIL", "INCONCLUSIVE", "ERROR"])
def test_failure_counts_only_if_its_plan_passes_without_the_bug(monkeypatch, tmp_path, verdict):
    without_bug = SimpleNamespace(results=SimpleNamespace(verdict=verdict, sentence="", interrupted=False))
    monkeypatch.setattr(findings, "execute", lambda *arguments, **options: without_bug)
    monkeypatch.setattr(findings, "load_plan", lambda path: Plan())
    monkeypatch.setattr(findings, "search", lambda *arguments, counts: (counts(tmp_path), tmp_path))
    is_counted = findings.time_to_finding(*findings.row_and_control("commit-old-term"), trial=1, limit_s=1)
    assert is_counted == (verdict == "PASS")


def test_unknown_revision_and_unknown_bug_are_refused():
    for arguments in (["compare", "--before", "nonesuch"], ["findings", "nonesuch"]):
        result = CliRunner().invoke(main, arguments)
        assert result.exit_code == 2
        assert "nonesuch" in result.output
