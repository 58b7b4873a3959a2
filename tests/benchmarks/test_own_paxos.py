"""The benchmark starts its programs as they are meant to run."""

import json
import multiprocessing
import subprocess
import sys

import pytest
from click.testing import CliRunner

from benchmarks.own_paxos.__main__ import main
from benchmarks.own_paxos.catalogue import GROUPS
from benchmarks.own_paxos.searches import SAFETY, Searched
from harness.backends.probe.abilities import why_no_virtual_time
from nemesis.plan import SECOND


@pytest.mark.nightly
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")
def test_slower_program_has_a_longer_takeover(tmp_path):
    """The factor of ``--slower`` reaches the nodes, which inherit none of the shell's own variables."""
    options = [*GROUPS["correct"][0].options("20"), "--backend=virtual", "--duration=60s", f"--store={tmp_path}"]
    subprocess.run([sys.executable, "-m", "harness", "run", "--seed=0", *options], check=False, timeout=300)
    plan = json.loads(next(tmp_path.rglob("plan.json")).read_text())
    assert plan["pace"]["takeover_ns"] > 5 * SECOND


def test_program_whose_runtime_is_missing_is_skipped_with_a_message(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    result = CliRunner().invoke(main, ["correct", "--only=nodejs-none", "--seed=0"])
    assert result.exit_code == 0
    assert "install `node`" in result.output
    assert "0 of 0" in result.output


@pytest.mark.nightly
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")
def test_search_finds_a_leader_that_never_repeats_a_request(tmp_path):
    """Any later takeover would cure its stall."""
    subject = GROUPS["leader"][0]._replace(bug="no_resend")
    options = [*subject.options(), "--runs=40", "--fail-fast", "--shrink-for=0", "--no-explain", "--json"]
    command = [sys.executable, "-m", "harness", "simulate", "--seed=0", "--jobs=1", f"--store={tmp_path}", *options]
    result = json.loads(subprocess.run(command, check=False, capture_output=True, timeout=1200).stdout)
    assert {finding["rule"].split("/")[0] for finding in result["findings"]} in ({"progress"}, {"catch-up"})


def test_searches_run_side_by_side_and_each_result_has_its_own_name(monkeypatch):
    both_have_begun = multiprocessing.get_context("fork").Barrier(2)

    def search(options, store, budget_s, torture, wanted):
        both_have_begun.wait(timeout=60)
        return Searched([{"rule": "vote/x" if "coroutines" in store.name else ""}], budget_s)

    subjects = [GROUPS["coroutines"][0], GROUPS["leader"][0]]
    monkeypatch.setitem(GROUPS, "leader", subjects)
    monkeypatch.setattr("benchmarks.own_paxos.searches.search", search)
    result = CliRunner().invoke(main, ["leader", "--seed=0", "--jobs=2", "--floor=2"])
    found, missed, total, *_ = result.output.splitlines()
    assert (found.split()[0], "vote/x" in found) == (subjects[0].name, True)
    assert (missed.split()[0], "vote/x" in missed) == (subjects[1].name, False)
    assert ("1 of 2" in total, result.exit_code) == (True, 1)


@pytest.mark.nightly
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")
def test_search_finds_the_mistake_that_needs_a_held_thread(tmp_path):
    options = [*GROUPS["threads"][0].options(), "--runs=200", "--fail-fast", "--shrink-for=0", "--no-explain", "--json"]
    command = [sys.executable, "-m", "harness", "simulate", "--seed=0", "--jobs=1", f"--store={tmp_path}", *options]
    result = json.loads(subprocess.run(command, check=False, capture_output=True, timeout=1200).stdout)
    assert [finding["rule"].startswith(SAFETY) for finding in result["findings"]] == [True]
