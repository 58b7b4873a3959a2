"""The counts and the advice in a campaign's summary agree with each other."""

import msgspec
import pytest
from msgspec.structs import replace

from harness.campaigns.tally import CampaignResult
from harness.checkers.blackbox.eventually import backlog_advice
from harness.commands.campaign_output import print_campaign
from harness.findings.finding import NEW, NOT_CONFIRMED, STEP_IS_GONE, Finding
from harness.record.search_files import SITES
from nemesis.faults import Fault
from nemesis.storm.memory import Memory
from nemesis.storm.table.summary import summarize
from reports.sites import Curve
from tests.nemesis.test_storm import plan_of

ROWS = {"request:add: * -> SET a": {"ways": {"lost-reply": {"seen": 1, "calls": 1, "passed": 26}}}}
SECTION = {"context": ["requests", "web", "", [], ""], "rows": ROWS}
MEMORY = msgspec.convert(
    {"episodes": 30, "table": {"ways": ["lost-reply"], "sections": {"requests (web)": SECTION}}}, Memory
)


@pytest.fixture
def summary(tmp_path, capsys):
    def show(**fields):
        plain = CampaignResult(5, 900, 400, 0, 0, 2.0, False, [], {}, str(tmp_path), processor_s=10)
        print_campaign(replace(plain, **fields), [])
        return " ".join(capsys.readouterr().out.split())

    return show


def test_crash_tests_are_told_apart_from_runs_and_other_faults(summary):
    assert "10.0 s (2.00 s a run)" in summary()
    text = summary(table=replace(summarize(MEMORY.table), crashes=12))
    assert "10.0 s (crash tests included)" in text
    assert "12 of 12 crashes were tested; it recovered from these and from 14 other faults" in text


def test_unfinished_runs_are_not_said_to_be_free(summary):
    assert "processor time: not measured" in summary(runs=0, processor_s=0)


def test_requests_count_as_steps_of_the_search(summary, tmp_path):
    (tmp_path / SITES).write_bytes(msgspec.json.encode(MEMORY))
    assert "hit 1 of the table's 1 request and" in summary()


def test_one_step_is_singular():
    assert [Curve("steps", 9, recent, "").growth for recent in (1, 2)] == ["1 step", "2 steps"]


def test_retest_is_not_recommended_once_its_step_is_gone(summary, tmp_path):
    finding = Finding(NEW, "Loss", (), directory=str(tmp_path), plan="a.json", variations_failed=3, state=NOT_CONFIRMED)
    assert "torture retest" in summary(earlier_findings=[finding])
    assert "torture retest" not in summary(earlier_findings=[replace(finding, retest=STEP_IS_GONE)])


def test_rate_is_not_blamed_for_the_calls_of_the_search():
    solo = Fault("surge", params={"solo": "*"}, scenario="1: survey")
    assert "--rate" in backlog_advice(plan_of())
    assert "--rate" not in backlog_advice(replace(plan_of(), faults=(solo,)))
