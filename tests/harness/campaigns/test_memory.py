"""A campaign's memory stays small, and keeps what still applies after a rebuild."""

import json

import msgspec
import pytest

from harness.campaigns.memory import LIMIT_EVERY_RUNS, CampaignMemory
from harness.programs.lines.coverage import Coverage, ProgramCoverage, pack_outline
from harness.programs.lines.table import Function, Line, Outline
from harness.programs.servers.storm.features import avoided_features
from harness.programs.servers.storm.knowledge import Knowledge
from harness.record.search_files import MAX_STEPS, read_search
from nemesis.search_memory import forgetting
from nemesis.search_memory.memory import OTHER, STEADY, Hits, Memory
from reports.pages.sections.sites import reached

SYNC = "file:sync wal"
OLD_MESSAGE = "log:compacting: * keys"


def learn(memory, *sites, coverage=None, episodes=1, **fields):
    """Add a run in which each episode has reached these sites."""
    learned = Memory(
        episodes=episodes,
        observed={STEADY: episodes},
        sites={STEADY: {site: {OTHER: Hits(episodes, 3 * episodes)} for site in sites}},
        reached=dict.fromkeys(sites, episodes),
        **fields,
    )
    memory.add(msgspec.msgpack.encode({"sites": learned, "coverage": coverage or Coverage()}), seed=0)


def continued(memory, directory):
    for name, content in memory.documents().items():
        (directory / name).write_bytes(content)
    return CampaignMemory.load(directory)


def binary(key, **lines_by_function):
    functions = [Function(name, 100) for name in lines_by_function]
    lines = [Line(0, number, index) for index, numbers in enumerate(lines_by_function.values()) for number in numbers]
    return Coverage({key: ProgramCoverage(pack_outline(Outline("kv", ["kv.go"], functions, lines)), b"\1")})


def test_lines_follow_a_moved_function_and_those_of_an_edited_one_are_forgotten(tmp_path):
    memory = CampaignMemory()
    sites = (SYNC, "line:kv.go:10", "line:kv.go:21")
    learn(
        memory,
        *sites,
        coverage=binary("old", edited=(10, 11), moved=(20, 21)),
        strikes={site: {"stall": 2} for site in sites},
        tried={f"missed in surge: {site}": 1 for site in sites},
    )
    memory = continued(memory, tmp_path)
    learn(memory, coverage=binary("new", edited=(10, 11, 12), moved=(21, 22)))
    known = memory.sites
    assert known.strikes == {SYNC: {"stall": 2}, "line:kv.go:22": {"stall": 2}}
    assert set(known.sites[STEADY]) == set(known.reached) == {SYNC, "line:kv.go:22"}
    assert set(known.tried) == {f"missed in surge: {SYNC}", "missed in surge: line:kv.go:22"}
    assert list(continued(memory, tmp_path).coverage.programs) == ["new"]


def test_nothing_is_forgotten_without_a_rebuild(tmp_path):
    memory = CampaignMemory()
    coverage = binary("same", main=(10, 11))
    learn(memory, OLD_MESSAGE, "line:kv.go:10", coverage=coverage)
    memory = continued(memory, tmp_path)
    learn(memory, SYNC, coverage=coverage, episodes=10_000)
    assert memory.sites.all_sites() == {SYNC, OLD_MESSAGE, "line:kv.go:10"}


def test_common_site_that_a_rebuild_has_removed_expires_before_a_rare_one(tmp_path):
    memory = CampaignMemory()
    tried = {f"crash at {OLD_MESSAGE}: power": 1, f"kill in {STEADY}: {OLD_MESSAGE}": 1, "removed nodes: 0": 1}
    learn(memory, SYNC, OLD_MESSAGE, episodes=1000, tried=tried, election_votes={OLD_MESSAGE: 9})
    learn(memory, "log:rare", strikes={OLD_MESSAGE: {"kill": 1}})
    memory.note_rebuild()
    learn(memory, SYNC, episodes=90)
    assert OLD_MESSAGE in memory.sites.all_sites()

    memory = continued(memory, tmp_path)
    memory.note_rebuild()  # nightly builds must not postpone the expiry for ever
    learn(memory, SYNC, episodes=20)
    assert memory.sites.all_sites() == {SYNC, "log:rare"}
    assert OLD_MESSAGE.encode() not in memory.packed()
    assert memory.sites.tried == {"removed nodes: 0": 1}

    learn(memory, episodes=5000)
    assert memory.sites.all_sites() == {SYNC}


def test_site_of_a_new_build_is_soon_worth_aiming_at():
    memory = CampaignMemory()
    learn(memory, SYNC, episodes=100_000)
    memory.note_rebuild()
    learn(memory, SYNC, "log:new", episodes=20)
    assert Knowledge(memory.sites).reach(STEADY, "log:new") == 1
    assert memory.sites.sites[STEADY][SYNC][OTHER].per_node == 3


def test_random_words_in_a_log_do_not_fill_the_memory(monkeypatch):
    monkeypatch.setattr(forgetting, "MAX_SITES", 40)
    memory = CampaignMemory()
    for run in range(3 * LIMIT_EVERY_RUNS):
        site = f"log:session {'a' * run}"
        tried = {f"missed in surge: {site}": 1}
        learn(memory, OLD_MESSAGE, site, tried=tried, election_votes={site: -1})
    known = memory.sites
    assert OLD_MESSAGE in known.reached
    assert max(map(len, (known.reached, known.sites[STEADY], known.tried, known.election_votes))) <= 40


def test_continued_campaign_avoids_nothing_because_its_bugs_may_be_fixed(tmp_path):
    memory = CampaignMemory()
    learn(memory, SYNC)
    memory.blame({"pauses": 3})
    assert avoided_features(memory.sites) == ["pauses"]
    assert avoided_features(continued(memory, tmp_path).sites) == []


@pytest.mark.parametrize("runs", [3, MAX_STEPS, MAX_STEPS + 1, 1001])
def test_progress_is_a_bounded_curve_that_ends_at_the_latest_run(runs, tmp_path):
    memory = CampaignMemory()
    for _ in range(runs):
        learn(memory, SYNC, episodes=2)
    progress = continued(memory, tmp_path).search.progress
    assert min(runs, MAX_STEPS // 2) <= len(progress) <= MAX_STEPS
    assert all(step.episodes == 2 * step.runs for step in progress)
    assert reached(tmp_path).runs == runs


def test_progress_of_an_earlier_release_keeps_its_runs_and_its_shape(tmp_path):
    steps = [
        {"episodes": run, "sites": run, "pairs": 0, "lines_stalled": 0, "lines_covered": 0} for run in range(1, 4097)
    ]
    (tmp_path / "search.json").write_text(json.dumps({"progress": steps}))
    (tmp_path / "sites.json").write_text('{"episodes": 4096}')
    (curve,) = reached(tmp_path).curves
    assert (curve.total, curve.recent) == (4096, 1024)
    memory = CampaignMemory.load(tmp_path)
    learn(memory, SYNC)
    continued(memory, tmp_path)
    assert read_search(tmp_path).runs == 4097
    assert (tmp_path / "search.json").stat().st_size < 20_000
