"""The page of a campaign: counts by strategy, failures with their first plan, and the cells that were never tried."""

import json
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from harness.campaigns.memory import CampaignMemory, learned_in
from harness.record.search_files import SITES, write_json
from nemesis.search_memory.memory import STEADY, Memory
from nemesis.search_memory.table.counts import Context, Counts, Table
from nemesis.triggers.single_call import Cell
from reports.listing import entries
from reports.pages.campaign import grid, read_campaign, situations, write_campaign_page
from reports.pages.index import write_index

MakeCampaign = Callable[..., Path]


def test_failures_link_to_their_first_run_wherever_the_store_was_moved(
    make_campaign: MakeCampaign, tmp_path: Path
) -> None:
    html = write_campaign_page(make_campaign(tmp_path / "store" / "campaign" / "20260101T000000-1")).read_text()
    assert "Violation found" in html and "1 of 3 runs broke a rule." in html
    assert 'href="failure-vote-lost-2/report.html"' in html and "/somewhere/else" not in html
    assert f"torture shrink {tmp_path}/store/campaign/20260101T000000-1/failure-vote-lost-2" in html
    assert "<script>document.title" not in html and "\u202e" not in html


def test_failed_cell_links_to_its_first_run(make_campaign: MakeCampaign, tmp_path: Path) -> None:
    directory = make_campaign(tmp_path / "campaign")
    table = Table.of_cell(Context(STEADY), Cell("file:write log", "kill"), Counts(seen=1, failed=1))
    table.ways = ["kill"]
    write_json(tmp_path / SITES, Memory(table=table))
    memory = CampaignMemory()
    for seed in (2, 3):
        memory.add(learned_in(tmp_path), seed)
    write_json(directory / SITES, memory.sites)
    _, cell = write_campaign_page(directory).read_text().split('<td class="cell failed" title="failed">')
    assert cell.startswith('<a href="failure-vote-lost-2/report.html"')


def test_campaign_counts_strategies_and_warns_of_damaged_rows(make_campaign: MakeCampaign, tmp_path: Path) -> None:
    directory = make_campaign(tmp_path / "campaign")
    with (directory / "rows.jsonl").open("a") as rows:
        rows.write('{"strategy": "ai')
    campaign = read_campaign(directory)
    aimed, calm = sorted(campaign.by_strategy, key=lambda strategy: -strategy.runs)
    assert (aimed.name, aimed.runs, aimed.failures, aimed.first_failure) == ("critical-steps", 2, 1, 2)
    assert (calm.runs, calm.failures, calm.first_failure) == (1, 0, None)
    assert campaign.warnings == ("rows.jsonl: 1 damaged rows are left out",)


def test_untried_fault_and_target_pairs_are_listed() -> None:
    found = grid({"kill leader": 3, "kill one": 1, "drop leader": 2, "partition cluster": 1})
    assert found is not None
    assert found.targets == ("one", "leader", "cluster")
    assert dict(found.rows)["drop"] == (0, 2, 0)
    assert found.empty == ("partition never at one or leader", "drop never at one")
    assert "power" in found.unused and "kill" not in found.unused
    assert grid({}) is None
    assert grid({"kill node": 4, "drop node": 1, "drop all": 1}).empty == ("kill never at all nodes together",)


def test_coverage_points_are_listed_rarest_first(make_campaign: MakeCampaign, tmp_path: Path) -> None:
    directory = make_campaign(tmp_path / "campaign")
    told = situations(read_campaign(directory))
    assert [(name, runs) for name, _, runs in told] == [("late leader", 0), ("same round", 1), ("catch-up", 3)]
    assert all(about for _, about, _ in told)
    html = write_campaign_page(directory).read_text()
    assert "a leader proposes although there is a leader with a higher ballot" in html


def test_campaign_page_handles_no_failures_and_missing_counts(make_campaign: MakeCampaign, tmp_path: Path) -> None:
    html = write_campaign_page(make_campaign(tmp_path / "campaign", failures=False, cells={})).read_text()
    assert "Passed" in html and "3 runs, no violation." in html
    assert "recorded before they were counted" in html


def test_the_index_lists_campaigns_with_their_verdict(make_campaign: MakeCampaign, tmp_path: Path) -> None:
    directory = make_campaign(tmp_path / "store" / "campaign" / "20260101T000000-17")
    write_campaign_page(directory)
    (entry,) = entries(tmp_path / "store")
    assert (entry.verdict, entry.directory) == ("FAIL", directory)
    assert entry.brief is not None and entry.brief.seed == 17
    assert "1 of 3 runs broke a rule: vote/lost" in write_index(tmp_path / "store").read_text()
    (directory / "campaign.json").write_text("{")
    assert [entry.verdict for entry in entries(tmp_path / "store")] == ["NONE"]


def test_missing_or_damaged_campaign_file_raises(tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError):
        write_campaign_page(tmp_path)
    (tmp_path / "campaign.json").write_text('{"runs": ')
    with pytest.raises(msgspec.DecodeError, match="truncated"):
        write_campaign_page(tmp_path)


def test_aborted_campaign_does_not_pass(make_campaign: MakeCampaign, tmp_path: Path) -> None:
    directory = make_campaign(tmp_path / "store" / "campaign" / "20260101T000000-1", failures=False)
    told = json.loads((directory / "campaign.json").read_text())
    (directory / "campaign.json").write_text(json.dumps(told | {"trouble": "memory ran out"}))
    html = write_campaign_page(directory).read_text()
    assert "Passed" not in html and "ended after 3 runs without a violation: memory ran out." in html
    (entry,) = entries(tmp_path / "store")
    assert entry.verdict == "ERROR"
