"""The table reaches later calls of a step and large values, and reads before it writes again."""

import pytest

from nemesis.faults.clients import READ_BACK
from nemesis.scheduling.chained_scheduler import ChainedScheduler
from nemesis.search_memory.table.cells import LARGE_VALUES, REPLACED_VALUES, State, entries
from nemesis.search_memory.table.summary import summarize
from nemesis.triggers.call_marks import AFTER_SMALL_WRITE, Call, Marks
from nemesis.triggers.single_call import cell_of
from nemesis.triggers.sites import BEFORE_GROWING
from tests.harness.programs.servers.storm.test_table import APPEND, Program, fill

pytestmark = pytest.mark.slow
CREATE = "file:create snapshot"
WRITE = "file:write snapshot"
HEADER_BYTES = 16
PAGE_BYTES = 4096
INDEX_BYTES = 100
FOOTER_BYTES = 4
"""It fits into the last page."""


class Snapshotting(Program):
    """Each snapshot has one more page."""

    def __init__(self):
        super().__init__()
        self.at_start = []
        self.in_action = [CREATE]
        self.pages = 4
        self.calls = [("", 0)]
        self.marks = {}
        self.failed_calls = set()
        self.refused_calls = set()
        self.trials = []

    def take(self, scheduler, node, step):
        if step == APPEND:
            self.call(scheduler, APPEND)
        elif step == CREATE:
            self.pages += 1
            self.call(scheduler, CREATE)
            for size in [HEADER_BYTES, *[PAGE_BYTES] * self.pages, INDEX_BYTES, FOOTER_BYTES]:
                self.call(scheduler, WRITE, size)

    def call(self, scheduler, step, size=0):
        if not self.down:
            self.calls.append((step, size))
            self.marks.setdefault(step, Marks(step)).add(self.previous_step(0), size, needs_space=size > FOOTER_BYTES)
            if size > FOOTER_BYTES:
                self._reach(scheduler, 0, [BEFORE_GROWING + step])
            super().take(scheduler, 0, step)

    def steps_seen(self):
        marks, self.marks = self.marks, {}
        sightings = super().steps_seen()
        for seen in sightings:
            if seen.step == WRITE:
                seen.ways["enospc-once"] = seen.times - 1
        return [seen._replace(marks=marks[seen.step].by_name()) for seen in sightings]

    def previous_step(self, node):
        return Call(*self.calls[-2])

    def call_at(self, node, event):
        return {"bytes": self.calls[-1][1]}

    def record(self, edge, index, kind, *rest):
        super().record(edge, index, kind, *rest)
        if (edge, kind) == ("begin", "io_error") and "table" in self.scheduler.plan.faults[index].scenario:
            self.failed_calls.add(self.calls[-1])
        if (edge, kind) == ("begin", "disk_full") and "table" in self.scheduler.plan.faults[index].scenario:
            self.refused_calls.add(self.calls[-1])

    def run(self, scheduler):
        self.scheduler = scheduler
        return super().run(scheduler)

    def send_to_clients(self, word):
        super().send_to_clients(word)
        if word.startswith("try_size "):
            self.trials.append(word.split()[1])

    def client_report(self):
        return super().client_report() | {READ_BACK: self.trials}


@pytest.fixture(scope="module")
def filled():
    return fill(Snapshotting, max_value_bytes=10_000)


def test_header_body_and_footer_of_a_growing_snapshot_fail_and_the_plan_replays(filled):
    _, runs = filled
    failed = {size for model, _ in runs for step, size in model.failed_calls if step == WRITE}
    assert failed == {HEADER_BYTES, PAGE_BYTES, FOOTER_BYTES}
    model, plan = next(run for run in runs if (WRITE, FOOTER_BYTES) in run[0].failed_calls)
    again = Snapshotting()
    again.run(ChainedScheduler(plan, again, again.record))
    assert again.rows == model.rows


def test_full_disk_hits_the_first_and_the_last_call_that_need_space(filled):
    assert {size for model, _ in filled[1] for _, size in model.refused_calls} == {HEADER_BYTES, INDEX_BYTES}


def test_sync_of_a_rare_small_record_fails():
    class Deleting(Snapshotting):
        records = 0

        def take(self, scheduler, node, step):
            self.records += 1
            self.call(scheduler, APPEND, 4 if self.records % 41 else 1)
            self.call(scheduler, "file:sync log")

        def record(self, edge, index, kind, *rest):
            super().record(edge, index, kind, *rest)
            if (edge, kind) == ("begin", "io_error"):
                preceding.add(self.previous_step(0))

    preceding = set()
    memory, _ = fill(Deleting)
    assert [one.state for one in entries(memory.table) if AFTER_SMALL_WRITE in one.context.name] == [State.PASSED]
    assert (APPEND, 1) in preceding


def test_second_sync_of_a_commit_fails_before_a_power_cut():
    class Committing(Snapshotting):
        def take(self, scheduler, node, step):
            for size in (INDEX_BYTES, PAGE_BYTES):
                self.call(scheduler, APPEND, size)
                self.call(scheduler, "file:sync log")

        def record(self, edge, index, kind, *rest):
            super().record(edge, index, kind, *rest)
            fault = self.scheduler.plan.faults[index]
            if (edge, kind) == ("begin", "io_error"):
                preceding[fault.scenario] = self.previous_step(0)
            if (edge, kind) == ("begin", "power") and "table" in fault.scenario:
                cut_after.add(preceding.pop(fault.scenario, None))

    preceding = {}
    cut_after = set()
    fill(Committing, kinds=("io_error", "power", "surge"))
    assert {(APPEND, INDEX_BYTES), (APPEND, PAGE_BYTES)} <= cut_after


def test_largest_values_are_followed_by_small_ones(filled):
    surges = [fault for _, plan in filled[1] for fault in plan.faults if REPLACED_VALUES in fault.scenario]
    assert [fault.params.get("value_bytes") for fault in surges[:2]] == [10_000, None]


def test_last_read_of_a_start_fails_although_the_surveys_saw_only_one():
    class Rotating(Snapshotting):
        def restart(self, agents):
            self.at_start = [read]
            return super().restart(agents)

        def take(self, scheduler, node, step):
            self.call(scheduler, step, PAGE_BYTES)
            if step == read and (read, PAGE_BYTES) in self.failed_calls:
                self.call(scheduler, step, INDEX_BYTES)

    read = "file:read log"
    _, runs = fill(Rotating)
    assert any((read, INDEX_BYTES) in model.failed_calls for model, _ in runs)


def test_faults_meet_values_that_span_pages(filled):
    memory, runs = filled
    faults = [fault for _, plan in runs for fault in plan.faults]
    large = {fault.scenario for fault in faults if fault.params.get("value_bytes", 0) > PAGE_BYTES}
    assert (APPEND, "eio-once") in {cell_of(fault) for fault in faults if fault.scenario in large}
    assert LARGE_VALUES not in summarize(memory.table).left_out


def test_reads_follow_each_strike_and_some_are_followed_by_a_power_cut(filled):
    events = []
    for model, plan in filled[1]:
        for _, edge, index, kind, _, evidence in model.rows:
            if evidence.get("outcome") == "passed":
                events.append("verify")
            elif edge == "begin" and plan.faults[index].params.get("recent"):
                events.append("read")
            elif edge == "begin" and kind != "surge":
                cell = cell_of(plan.faults[index])
                events.append("strike" if plan.faults[index].name == "aimed" and cell.step == APPEND else kind)
    assert "strike verify" not in " ".join(events)
    assert "strike read power read verify" in " ".join(events)
