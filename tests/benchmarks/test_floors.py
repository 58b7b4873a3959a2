"""Each nightly measurement passes at its floor, and fails below it."""

from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from benchmarks.search import __main__ as search
from benchmarks.search import floors, rates
from benchmarks.search.campaigns import Episode, Run
from benchmarks.search.oracle import BUGS
from benchmarks.search.tables import OTHERS, RAREST
from benchmarks.stores import __main__ as stores
from harness.devtools.known_bugs.state import BugResult, Score, Unmatched
from harness.record import state_file
from harness.record.results import Violation
from harness.record.rows import FaultEvent


def runs_that_trigger(bugs, number=10):
    return [Run(30, [Episode((), 1, set(), set(bugs))])] * number


@pytest.mark.parametrize(
    ("after", "exit_code"),
    [
        pytest.param(runs_that_trigger(BUGS), 0, id="unchanged"),
        pytest.param(runs_that_trigger(OTHERS), 1, id="no rare bug"),
        pytest.param(runs_that_trigger(RAREST), 1, id="only rare bugs"),
        pytest.param(runs_that_trigger(BUGS, 1) + runs_that_trigger((), 2), 1, id="too few runs to tell"),
    ],
)
def test_trigger_rate_must_be_shown_to_be_above_the_floor(monkeypatch, after, exit_code):
    sides = {"before": runs_that_trigger(BUGS), "after": after}
    monkeypatch.setattr(rates, "RESAMPLES", 50)
    monkeypatch.setattr(search, "run_campaign", lambda *_: None)
    monkeypatch.setattr(search, "read_runs", lambda directory: sides[directory.name])
    result = CliRunner().invoke(search.main, ["compare", "--at-least=0.25"], catch_exceptions=False)
    assert result.exit_code == exit_code


def buggy(code="tonight", **result):
    return Score("etcd-3.5.1", (), "abc", code, "storm", 120, {}, {"etcd-defragment-crash": BugResult(**result)}, ())


def newest(**verdicts):
    return Score("etcd-3.5.30", (), "abc", "tonight", "storm", 120, verdicts, {}, ())


def floor_of(monkeypatch, directory, option, scores):
    """The exit code of the command."""
    side = SimpleNamespace(code="tonight", strategy="storm", directory=lambda _: directory)
    monkeypatch.setattr(floors.Side, "of", lambda *_: side)
    file = directory / "scores.jsonl"
    state_file.create(file)
    for score in scores:
        state_file.append(file, score)
    return CliRunner().invoke(search.main, ["floor", str(file), option], catch_exceptions=False).exit_code


def failed_redis(*titles):
    failures = tuple(Unmatched(title, 1, 5) for title in titles)
    return Score("redis-8.8.0", (), "abc", "tonight", "storm", 120, {"PASS": 1, "FAIL": 2}, {}, failures)


@pytest.mark.parametrize(
    ("option", "scores", "exit_code"),
    [
        ("--bugs=1", [buggy(found_s=5)], 0),
        ("--bugs=2", [buggy(found_s=5), buggy(found_s=5)], 1),
        ("--bugs=1", [buggy(found_s=5, refuted=1)], 1),
        ("--bugs=1", [buggy(), buggy("last night", found_s=5)], 1),
        ("--passing=1", [newest(PASS=2, INCONCLUSIVE=1)], 0),
        ("--passing=1", [newest(PASS=2, FAIL=1)], 1),
        ("--passing=1", [newest(INCONCLUSIVE=2)], 1),
    ],
)
def test_floor_counts_only_confirmed_results_of_this_source(monkeypatch, tmp_path, option, scores, exit_code):
    assert floor_of(monkeypatch, tmp_path, option, scores) == exit_code


@pytest.mark.parametrize(
    ("other_titles", "faults", "exit_code"),
    [
        ((), "n1:power n1:io_error n1:kill n1:power CRASH n1:power", 0),
        ((), "n1:sync_error n2:power n2:power CRASH", 0),
        (("Lost write",), "n1:io_error n1:power CRASH", 1),
        ((), "n1:power CRASH n1:io_error", 1),
        ((), "n2:io_error n1:power CRASH", 1),
        ((), "n1:io_error n1:power n1:power CRASH", 1),
    ],
)
def test_traced_defect_counts_only_after_its_cause(monkeypatch, tmp_path, other_titles, faults, exit_code):
    events = []
    for time_ns, step in enumerate(faults.split()):
        if step == "CRASH":
            crash = Violation("crash/cannot-restart", "it failed", time_ns, agents=("n1",))
        else:
            node, kind = step.split(":")
            events.append(FaultEvent(100 + time_ns, "begin", 0, kind, (node,), {}))
    (tmp_path / "failed/1").mkdir(parents=True)
    monkeypatch.setattr(floors, "read_results", lambda _: SimpleNamespace(violations=[crash], started_ns=100))
    monkeypatch.setattr(floors, "RecordedRun", lambda _: SimpleNamespace(faults=lambda: events))
    score = failed_redis(floors.TRACED_DEFECTS["redis-8.8.0"], *other_titles)
    assert floor_of(monkeypatch, tmp_path, "--passing=1", [score]) == exit_code


@pytest.mark.parametrize(
    ("store", "table", "failures", "exit_code"),
    [
        ("sqlite", {}, 0, 0),
        ("sqlite", {}, 1, 1),
        ("sqlite", {"filled": 79}, 0, 1),
        ("sqlite", {"is_complete": False}, 0, 1),
        ("sqlite_no_journal", {"filled": 1, "is_complete": False}, 1, 0),
        ("sqlite_no_journal", {}, 0, 1),
    ],
)
def test_sound_store_must_fill_its_table_and_an_unsafe_one_must_fail(monkeypatch, store, table, failures, exit_code):
    usual = {"filled": 80, "cells": 80, "steps": 9, "is_complete": True}
    monkeypatch.setattr(stores, "search", lambda *_: {"table": usual | table, "failures": failures, "processor_s": 1})
    assert CliRunner().invoke(stores.main, [store, "--floor=80"], catch_exceptions=False).exit_code == exit_code
