"""The crash tests that wait in a campaign, and their order."""

import pytest
from msgspec.structs import replace

from harness.campaigns.memory import CampaignMemory
from harness.programs.servers.crash_images.plans import Moment, Variant
from harness.programs.servers.crash_images.scheduling.backlog import FIRST_PASS_TESTS, Backlog
from harness.programs.servers.crash_images.scheduling.job import Outcome
from harness.programs.servers.crash_images.scheduling.source import Source
from harness.programs.servers.crash_images.taking import Found
from harness.programs.virtual.crash_images import Situation
from nemesis.plan import Plan
from nemesis.search_memory.table.cells import State
from nemesis.search_memory.table.summary import summarize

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


def costly(step, key, *, crashes_before=0, **situation):
    found = found_at(step)
    moment = replace(found.moment, crashes_before=crashes_before)
    return replace(
        found, situation=found.situation._replace(keys=(key,), **situation), moment=moment, replay_calls=10**6
    )


def drained(backlog):
    """Pass every test that the backlog offers, and return them."""
    tests = []
    for job in iter(backlog.next_job, None):
        backlog.finish(job, [Outcome(State.PASSED)] * len(job.tests))
        tests += job.tests
    return tests


def test_each_step_gets_its_plainest_crash_before_any_gets_another(tmp_path):
    sync = "file:sync log"
    after_sync = replace(costly(sync, "after the sync", needs_power_cut=True), replay_calls=0)
    repair = replace(costly("file:truncate log", "repair", crashes_before=1), replay_calls=0)
    backlog = Backlog(CampaignMemory(), tmp_path)
    found = [repair, found_at(WRITES[0]), after_sync, costly(sync, "before the sync")]
    backlog.add_run(Source(found, b"", WAYS, 0, calls=10**9))
    tests = [(test.found.situation.key, test.variant.way) for test in drained(backlog)]
    assert tests[:3] == [(key, WAYS[0]) for key in (WRITES[0], "before the sync", "repair")]
    assert len(tests) == 2 * len(found)


def test_first_pass_exceeds_the_share_of_the_tests_and_is_then_done(tmp_path):
    memory = CampaignMemory()
    backlog = Backlog(memory, tmp_path)
    source = Source([costly(step, step) for step in WRITES], b"", WAYS, 10**6)
    backlog.add_run(source)
    job = backlog.next_job()
    (first,) = job.tests
    assert not summarize(memory.sites.table).is_first_pass_done

    backlog.add_run(source, awaits_first_pass=True)
    others = drained(backlog)
    assert sorted(test.found.situation.step for test in (first, *others)) == WRITES
    summary = summarize(memory.sites.table)
    assert (summary.first_pass_tried, summary.first_pass_steps, summary.is_first_pass_done) == (4, 5, False)

    backlog.finish(job, [Outcome(State.PASSED)])
    summary = summarize(memory.sites.table)
    assert (summary.is_first_pass_done, summary.is_complete) == (True, False)


def test_endless_steps_do_not_keep_the_next_run_waiting(tmp_path):
    backlog = Backlog(CampaignMemory(), tmp_path)
    found = [found_at(f"file:write {number}") for number in range(FIRST_PASS_TESTS + 5)]
    backlog.add_run(Source(found, b"", WAYS, 10**6), awaits_first_pass=True)
    assert sum(len(job.tests) for job in iter(backlog.next_job, None)) == FIRST_PASS_TESTS


@pytest.mark.parametrize(("nodes", "replay_calls", "expected"), [(1, 0, 5), (1, 10**9, 0), (3, 0, 0)])
def test_long_replays_and_clusters_do_not_keep_the_next_run_waiting(tmp_path, nodes, replay_calls, expected):
    backlog = Backlog(CampaignMemory(), tmp_path)
    found = [replace(found_at(step), replay_calls=replay_calls) for step in WRITES]
    backlog.add_run(Source(found, b"", WAYS, 0, nodes=nodes), awaits_first_pass=True)
    job = backlog.next_job(only_first_pass=True)
    assert len(job.tests if job else ()) == expected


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
