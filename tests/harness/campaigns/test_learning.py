"""The search on a real program: sites as triggers, the memory of a campaign, and what it reports."""

import json
import re
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import abilities, why_no_virtual_time
from harness.campaigns.memory import CampaignMemory, remembering
from harness.errors import UserError
from harness.record.search_files import read_search, read_sites
from nemesis.faults import Fault
from nemesis.wording.injected_faults import narrative

STORE = str(Path(__file__).with_name("compacting_store.py"))
needs_virtual_time = pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")


@pytest.mark.slow
@pytest.mark.parametrize("backend", ["virtual", "boxes"])
def test_file_operations_and_log_lines_can_trigger_faults(backend, tmp_path):
    if why := why_no_virtual_time() if backend == "virtual" else abilities().boxes or abilities().disks:
        pytest.skip(why)
    faults = [
        {"kind": "pause", "target": "it", "trigger": "log:compacting * keys", "duration": "10ms", "name": "first"},
        {"kind": "pause", "target": "it", "trigger": "fault:first", "after": "20ms", "duration": "10ms"},
        {"kind": "kill", "target": "it", "trigger": "2nd file:create snapshot-*.tmp", "duration": "10ms"},
    ]
    result = harness.run(STORE, backend=backend, faults=faults, duration="3s", rate=40, seed=1, store=tmp_path)
    assert [one.landed for one in result.results.faults[:3]] == [True] * 3
    first_log = (Path(result.directory) / "logs" / "n1.1.log").read_text()
    assert first_log.count("compacting") == 3  # at the start, and twice under load


@pytest.mark.slow
@needs_virtual_time
def test_run_that_is_repeated_does_not_know_what_its_discarded_try_has_learned(tmp_path):
    with remembering(CampaignMemory().packed()) as memory:
        result = harness.run(STORE, backend="virtual", faults="kill", duration="1s", seed=1, store=tmp_path)
    assert read_sites(Path(result.directory)).episodes
    assert not memory.episodes


@pytest.fixture(scope="module")
def campaign(tmp_path_factory):
    options = {"faults": "power", "fail_fast": True, "jobs": 1, "store": tmp_path_factory.mktemp("store")}
    return harness.simulate(f"{STORE} careless", runs=6, explain=False, **options)


@pytest.mark.nightly
@needs_virtual_time
def test_campaign_learns_the_steps_of_a_compaction_and_injects_faults_between_them(campaign):
    assert campaign.verdict == "FAIL" and not campaign.mismatches
    memory = read_sites(Path(campaign.directory))
    assert {"file:rename snapshot-*.tmp -> snapshot", "log:compacting * keys"} <= memory.observable_sites()
    assert "file:rename snapshot-*.tmp -&gt; snapshot" in campaign.report.read_text()


@pytest.mark.nightly
@needs_virtual_time
def test_resumed_campaign_reuses_its_learned_sites_options_and_next_seed(campaign, tmp_path):
    first = Path(campaign.directory)
    second = Path(
        harness.simulate(resume=first, runs=2, jobs=2, duration="2s", explain=False, store=tmp_path).directory
    )
    rows = [json.loads(line) for line in (second / "rows.jsonl").read_text().splitlines()]
    assert sorted(row["seed"] for row in rows) == [campaign.runs, campaign.runs + 1]
    assert len(read_search(second).progress) == campaign.runs + 2
    assert read_sites(second).episodes > read_sites(first).episodes
    assert {kind for kinds in read_sites(second).strikes.values() for kind in kinds} == {"power"}
    with pytest.raises(UserError, match="searched compacting_store"):
        harness.simulate("raft_kv", resume=first, runs=1, store=tmp_path)


@pytest.mark.nightly
@needs_virtual_time
def test_summary_of_a_shrunk_failure_names_the_fault_injection_site(campaign):
    """With the default time limit, a busy machine would not get as far as the sites."""
    summary = harness.shrink(campaign.clusters[0].directory, time_limit="20m", confirm=0, explain=False).summary
    assert re.search(r"(lost power|was killed) (after|before) `\w+ [\w*.-]+", summary)  # a kill is the milder fault


@pytest.mark.nightly
@needs_virtual_time
def test_campaign_on_the_correct_store_passes(tmp_path):
    assert harness.simulate(STORE, runs=10, faults="power,kill", store=tmp_path).verdict == "PASS"


def test_directory_without_saved_search_state_cannot_be_resumed(tmp_path):
    with pytest.raises(UserError, match=r"search\.json is missing"):
        harness.simulate(resume=tmp_path, runs=1, store=tmp_path)


def test_fault_summary_names_the_nodes_and_injection_sites():
    stall, kill = Fault("stall", "it", trigger="agent n2 line:txn.go:55"), Fault("kill", "it", trigger="fault:strike")
    assert narrative([(stall, ["n2"]), (kill, ["n2"])]) == "n2 had a thread held at `txn.go:55`, then was killed"
