"""What a release stored still opens whole, and today's commands work on it.

Each archive in ``stored/`` holds what these commands of that release wrote, without the reports. Never update one.

    torture init my_store.py
    torture run --duration 1s --rate 20 --seed 1 --name paxos --faults none
    torture simulate --mutant P01 --runs 2 --jobs 1 --shrink-for 10s --store paxos
    torture simulate --system "my_store.py --no-sync" --nodes 1 --duration 4s --rate 20
        --runs 6 --jobs 1 --fail-fast --store own
    torture shrink FAILURE --budget 30
    torture known known.toml FAILURE --note "ticket 12"
    torture bundle FAILURE --out bug.bundle.zip

Since efa636d6 it also has a ``Consensus`` that prints its votes. In ``broken/``, its acceptors ignore their promises.

    torture init --paxos my_paxos.py
    torture run --system my_paxos.py --backend virtual --faults kill,pause --duration 4s --rate 5 --seed 1 --store passed
    torture simulate --system broken/my_paxos.py --duration 5s --runs 4 --jobs 1 --fail-fast --shrink-for 0
        --no-explain --store failed

Since ddf44876 it has a campaign of that ``Consensus`` that passed.

    torture simulate --system my_paxos.py --duration 5s --runs 3 --jobs 1 --store searched

Since b5b8071f the plans of its searches have episodes. It also has such a run that passed, and the failure is shrunk.

    torture run --system my_paxos.py --backend virtual --duration 5s --seed 1 --store episodes
    torture shrink FAILURE --budget 8 --for 25s --jobs 1 --confirm 0 --no-explain
"""

import json
import subprocess
import sys
import tomllib
from pathlib import Path

import msgspec
import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.backends.registry import BACKENDS
from harness.commands.cli import main
from harness.record.results import read_results
from harness.stored.plans import REMOVED_FIELDS, load_plan
from nemesis.plan import encode_plan

ARCHIVES = sorted(Path(__file__).with_name("stored").glob("*.tar.xz"))
REAL_RUN = "store/latest"
PAXOS_FAILURE = "paxos/campaign/latest/failure-election-no-pre-vote-0"
OWN_FAILURE = "own/campaign/latest/failure-durability-lost-write-0"
CONSENSUS_RUN = "passed/latest"
CONSENSUS_FAILURE = "failed/campaign/latest/failure-promise-broken-0"
CONSENSUS_CAMPAIGN = "searched/campaign/latest"
EPISODES_RUN = "episodes/latest"
LOST_WRITE = "durability/lost-write"
SWITCHES = [f".{section}.{name}".replace("..", ".") for section, names in REMOVED_FIELDS.items() for name in names]

needs_virtual_time = pytest.mark.skipif(bool(why_no_virtual_time()), reason=why_no_virtual_time() or "")


def archive_of(release):
    return ARCHIVES[0].with_name(f"{release}.tar.xz")


def stored_by(*releases):
    archives = list(map(archive_of, releases))
    return pytest.mark.parametrize("stored", archives, ids=releases, indirect=True)


older_ones_at_night = pytest.mark.nightly_except("*070f097c*")
with_consensus = stored_by("efa636d6", "ddf44876", "b5b8071f")


@pytest.fixture(params=ARCHIVES, ids=lambda archive: archive.name.partition(".")[0])
def stored(request, tmp_path):
    folder = tmp_path / "stored"
    folder.mkdir()
    subprocess.run(["tar", "-xf", request.param, "-C", folder], check=True)
    return folder


@pytest.fixture
def torture(stored, tmp_path, monkeypatch):
    """Runs a command among the stored files, and returns its JSON."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))  # bundles are unpacked there

    def run(*words):
        command = [sys.executable, "-m", "harness", *words, "--json"]
        ended = subprocess.run(command, cwd=stored, capture_output=True, text=True)
        assert ended.returncode in (0, 1), ended.stderr
        return json.loads(ended.stdout)

    return run


@pytest.fixture
def read(stored, monkeypatch, capsys):
    """Like ``torture``, for commands that start no node. They need no process of their own."""
    monkeypatch.chdir(stored)

    def run(*words):
        with pytest.raises(SystemExit) as ended:
            main([*words, "--json"])
        printed = capsys.readouterr()
        assert ended.value.code in (0, 1), printed.err
        return json.loads(printed.out)

    return run


def lost(old, new, path=""):
    """The paths of the values in ``old`` that ``new`` lacks or has changed. Additional keys are fine."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [one for key in old for one in lost(old[key], new.get(key, ...), f"{path}.{key}")]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [one for index, value in enumerate(old) for one in lost(value, new[index], f"{path}[{index}]")]
    return [] if old == new else [path]


def test_comparison_finds_missing_and_changed_values():
    old = {"kept": [{"a": 1}], "changed": [{"a": 1}], "missing": None}
    assert lost(old, {"kept": [{"a": 1, "added": 2}], "changed": [{"a": 2}]}) == [".changed[0].a", ".missing"]


def test_plans_and_results_keep_every_value(stored):
    plans = [*stored.rglob("plan.json"), *stored.rglob("shrunk.json")]
    results = list(stored.rglob("results.json"))
    assert plans and results
    for path in plans:
        plan = load_plan(path)
        fields = json.loads(encode_plan(plan)) | {"virtual": msgspec.structs.asdict(plan.virtual)}  # with its defaults
        assert set(lost(json.loads(path.read_bytes()), fields)) <= {".version", *SWITCHES}, path
    for path in results:
        reread = msgspec.json.encode(read_results(path.parent))
        migrated = {".schema_version", ".world", ".environment.world"}
        assert set(lost(json.loads(path.read_bytes()), json.loads(reread))) <= migrated, path
        assert read_results(path.parent).backend in BACKENDS


def test_known_findings_keep_every_value(stored, capsys):
    entries = tomllib.loads((stored / "known.toml").read_text())["finding"]
    with pytest.raises(SystemExit) as ended:
        main(["known", str(stored / "known.toml"), "--json"])
    assert ended.value.code in (0, 1)
    assert lost(entries, json.loads(capsys.readouterr().out)["findings"]) == []


@pytest.mark.slow
@pytest.mark.parametrize("run", [REAL_RUN, PAXOS_FAILURE, OWN_FAILURE])
def test_run_gets_the_same_verdicts_and_a_report(run, stored, read):
    recorded = read_results(stored / run)
    checked = read("check", run)
    assert checked["verdict"] == recorded.verdict
    assert lost({check.name: check.verdict for check in recorded.checks}, checked["checks"]) == []
    assert recorded.verdict in (stored / read("report", run)["report"]).read_text()
    assert read("events", run)["events"]


@pytest.mark.slow
@pytest.mark.parametrize(("store", "failure"), [("paxos", PAXOS_FAILURE), ("own", OWN_FAILURE)])
def test_campaign_report_links_to_its_failure(store, failure, stored, read):
    written = read("report", f"{store}/campaign/latest")
    assert written["warnings"] == []
    assert Path(failure).name in (stored / written["report"]).read_text()


@pytest.mark.slow
def test_simulated_run_fails_in_the_same_way(read):
    replayed = read("replay", f"{PAXOS_FAILURE}/plan.json")
    assert replayed["results"][0]["rule"] == "election/no-pre-vote"


@pytest.mark.slow
@needs_virtual_time
def test_bundle_reproduces_its_failure(torture):
    assert torture("replay", "bug.bundle.zip")["results"][0]["rule"] == LOST_WRITE


@pytest.mark.slow
@older_ones_at_night
@needs_virtual_time
def test_campaign_continues_and_recognises_the_known_finding(torture):
    options = ("--runs", "1", "--jobs", "1", "--known", "known.toml", "--store", "own")
    campaign = torture("simulate", "--system", "my_store.py --no-sync", "--continue", "own/campaign/latest", *options)
    assert (campaign["verdict"], campaign["failures"]) == ("PASS", 1)


@pytest.mark.slow
@with_consensus
@pytest.mark.parametrize("run", [CONSENSUS_RUN, CONSENSUS_FAILURE])
def test_consensus_run_gets_the_same_verdicts_and_a_report(run, stored, read):
    test_run_gets_the_same_verdicts_and_a_report(run, stored, read)


@pytest.mark.slow
@needs_virtual_time
@with_consensus
def test_consensus_plan_fails_in_the_same_way(torture):
    assert torture("replay", f"{CONSENSUS_FAILURE}/plan.json")["results"][0]["rule"] == "promise/broken"


@pytest.mark.slow
@needs_virtual_time
@stored_by("070f097c")
@pytest.mark.parametrize("run", [CONSENSUS_RUN, EPISODES_RUN])
def test_consensus_run_that_passed_under_the_tracer_passes_there_again(run, stored, torture, read):
    assert read_results(stored / run).verdict == "PASS"
    assert "PASS" in (stored / read("report", run)["report"]).read_text()
    torture("replay", run)
    replayed = read_results(stored / run / "replay")
    assert (replayed.backend, replayed.verdict) == ("virtual", "PASS")


@pytest.mark.slow
@needs_virtual_time
@older_ones_at_night
@stored_by("ddf44876", "b5b8071f", "25add78d", "070f097c")
def test_consensus_campaign_gets_a_report_and_continues(stored, torture, read):
    assert read("report", CONSENSUS_CAMPAIGN)["warnings"] == []
    options = ("--duration", "5s", "--runs", "1", "--jobs", "1", "--store", "searched")
    assert torture("simulate", "--system", "my_paxos.py", "--continue", CONSENSUS_CAMPAIGN, *options)["failures"] == 0


@pytest.mark.nightly
@needs_virtual_time
@stored_by("b5b8071f")
def test_shrunk_episode_is_retested(stored, torture):
    plan = f"{CONSENSUS_FAILURE}/shrunk.json"
    assert any(fault.until for fault in load_plan(stored / plan).faults if fault.episode)
    assert torture("retest", plan, "--system", "broken/my_paxos.py", "--jobs", "1")["verdict"] == "FAIL"
