"""The crash tests that wait in a campaign, and their order."""

from harness.backends.virtual.crash_images import Situation
from harness.campaigns.crash_images.backlog import Backlog
from harness.campaigns.crash_images.source import Source
from harness.campaigns.memory import CampaignMemory
from harness.runs.crash_images.plans import Moment, Variant
from harness.runs.crash_images.taking import Found
from nemesis.plan import Plan
from nemesis.storm.table.summary import summarize

WAYS = ("power-lost", "kill")
WRITES = [f"file:write table-{letter}" for letter in "abcde"]


def found_at(step):
    situation = Situation("n1", "load", step, step, 0, keys=(step,))
    return Found(situation, Moment(Plan(final_power_cut=True), step, "n1"), [Variant(way) for way in WAYS], b"", 0, 0)


def order_of(steps, directory, failures=()):
    memory = CampaignMemory()
    memory.blame(dict(failures))
    backlog = Backlog(memory, directory)
    backlog.add_run(Source([found_at(step) for step in steps], b"", WAYS, 0, calls=10**9))
    return [test for job in iter(backlog.next_job, None) for test in job.tests]


def test_rare_operation_comes_early_and_no_step_repeats_before_its_like(tmp_path):
    steps = [test.found.situation.step for test in order_of([*WRITES, "file:rename a -> b"], tmp_path)]
    assert steps[1] == "file:rename a -> b"
    assert [step for step in steps if step in WRITES] == 2 * WRITES


def test_fault_that_keeps_ending_runs_is_tested_last(tmp_path):
    usual = order_of(WRITES, tmp_path)[0]
    assert (usual.variant.way, usual.found.moment.plan.final_power_cut) == ("power-lost", True)
    tests = order_of(WRITES, tmp_path, {"power cuts": 3, "crashes": 3})
    assert [test.variant.way for test in tests] == 5 * ["kill"] + 5 * ["power-lost"]
    assert not any(test.found.moment.plan.final_power_cut for test in tests)


def test_continued_table_stays_open_although_its_images_are_gone(tmp_path):
    memory = CampaignMemory()
    Backlog(memory, tmp_path).add_run(Source([found_at(step) for step in WRITES], b"", WAYS, 0))
    Backlog(memory, tmp_path)
    summary = summarize(memory.sites.table)
    assert (summary.is_complete, summary.open, summary.unreached) == (False, 10, 0)
