"""A failure that only the trial sees is a finding, through every command."""

import sys
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.errors import HarnessFault, UserError
from harness.runs.execute import execute
from harness.runs.workers.deadline import OutOfTime

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="virtual time")]

NODE = """
import socket, sys
me, harm, first, *peers = sys.argv[1:]
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind((me, 7000))
sock.settimeout(0.2)
log, told, silent = [], 0, 0
while True:
    try:
        kind, *words = sock.recv(10000).decode().split()
    except TimeoutError:
        kind = "tick"
    silent = 0 if kind == "log" or me == first else silent + (kind == "tick")
    while harm == "loop" and log and silent > 10:  # only the second run of the trial cuts a node off
        silent += 1
    if kind == "value" and me != first:
        sock.sendto(f"value {words[0]}".encode(), (first, 7000))
    elif kind == "value" and words[0] not in log and not (harm == "stall" and log):
        log.append(words[0])
    elif kind == "log" and len(words) > len(log):
        log = words
    if me == first and kind != "log":
        for peer in peers:
            sock.sendto(" ".join(["log", *log]).encode(), (peer, 7000))
    for instance in range(told, len(log)):
        is_wrong = harm == "disagree" and me != first
        print("learned", instance, "other" if is_wrong else log[instance], flush=True)
        assert harm != "panic" or me == first or not instance, "broken invariant"
    told = len(log)
"""
SYSTEM = """
import socket
from pathlib import Path
from harness import Consensus

HERE = Path({folder!r})

class Relay(Consensus):
    nodes = 3
    learned = {learned!r}
    recovery_s = 3

    def command(self, node, cluster):
        harm = (HERE / "harm").read_text()
        addresses = [peer.address for peer in cluster.nodes]
        return [{python!r}, "-S", HERE / "node.py", node.address, harm, *addresses]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.sendto(b"value " + value.encode(), (node.address, 7000))
"""
RULES = {"disagree": "agreement/", "panic": "crash/", "stall": "progress/"}


def harmed_in_the_trial(folder, monkeypatch, harm, learned=r"learned (?P<instance>\d+) (?P<value>.*)"):
    """A system file whose program is correct once the preparation is over."""
    (folder / "node.py").write_text(NODE)
    (folder / "harm").write_text(harm)
    (folder / "relay.py").write_text(SYSTEM.format(folder=str(folder), python=sys.executable, learned=learned))
    prepare = harness.api.running.prepare

    def prepare_and_cure(*arguments):
        preparation = prepare(*arguments)
        (folder / "harm").write_text("none")
        return preparation

    monkeypatch.setattr("harness.api.running.prepare", prepare_and_cure)
    return str(folder / "relay.py")


@pytest.fixture(autouse=True)
def _running_is_imported():
    assert harness.run and harness.retest


def run_once(system, store):
    result = harness.run(system, backend="in-process", faults="none", duration="1s", store=store)
    return result.verdict, result.directory


def run_campaign(system, store):
    options = {"runs": 1, "jobs": 1, "shrink_for": 0, "explain": False}
    result = harness.simulate(system, faults="none", duration="1s", store=store, **options)
    return result.verdict, Path(result.findings[0].directory) if result.findings else None


@pytest.mark.nightly_except("disagree-run_campaign", "stall-run_once")
@pytest.mark.parametrize("command", [run_once, run_campaign])
@pytest.mark.parametrize("harm", RULES)
def test_failure_in_the_trial_fails_the_command_and_replays(tmp_path, monkeypatch, harm, command):
    verdict, directory = command(harmed_in_the_trial(tmp_path, monkeypatch, harm), tmp_path / "store")
    assert verdict == "FAIL"
    kept = harness.load(directory)
    assert kept.violations[0].rule.startswith(RULES[harm])
    assert str(directory) in kept.results.reproduce
    (tmp_path / "harm").write_text(harm)
    again = harness.run(plan=directory / "plan.json", backend="in-process", store=tmp_path / "again")
    assert again.violations[0].rule == kept.violations[0].rule


@pytest.mark.nightly
def test_loop_that_only_the_trial_may_have_seen_keeps_the_search_from_a_pass(tmp_path, monkeypatch):
    system = harmed_in_the_trial(tmp_path, monkeypatch, "loop")
    result = harness.simulate(system, runs=3, jobs=1, duration="1s", store=tmp_path / "store")
    assert result.verdict == "INCONCLUSIVE"
    assert "crash/endless-loop" in result.sentence


def test_stall_in_the_trial_of_a_search_is_a_finding(tmp_path, monkeypatch):
    system = harmed_in_the_trial(tmp_path, monkeypatch, "stall")
    result = harness.simulate(system, runs=1, jobs=1, fail_fast=True, explain=False, store=tmp_path / "store")
    assert [finding.rule.partition("/")[0] for finding in result.findings] == ["progress"]
    assert not harness.load(result.findings[0].directory).plan.faults


@pytest.mark.nightly
def test_failure_is_kept_if_the_time_limit_ends_the_trial(tmp_path, monkeypatch):
    monkeypatch.setattr("harness.programs.consensus.trial.trial_runs.measure_pace", use_up_the_time)
    system = harmed_in_the_trial(tmp_path, monkeypatch, "panic")
    result = harness.simulate(system, runs=1, jobs=1, fail_fast=True, explain=False, store=tmp_path / "store")
    assert (result.verdict, result.findings[0].rule.partition("/")[0]) == ("FAIL", "crash")


def test_no_search_passes_after_the_harness_has_failed_in_the_trial(tmp_path, monkeypatch):
    def fail_under_faults(procedure):
        if procedure._run.plan.faults:
            raise HarnessFault("it hung")

    monkeypatch.setattr("harness.programs.consensus.running.procedure.ConsensusProcedure.settle", fail_under_faults)
    system = harmed_in_the_trial(tmp_path, monkeypatch, "none")
    with pytest.raises(HarnessFault, match=r"a run of the trial has no verdict.*it hung") as raised:
        harness.simulate(system, runs=1, jobs=1, store=tmp_path / "store")
    assert Path(str(raised.value).rpartition(" is in ")[2], "results.json").is_file()


def use_up_the_time(*_):
    raise OutOfTime


def test_retest_does_not_pass_after_a_failure_in_its_trial(tmp_path, monkeypatch):
    _, directory = run_campaign(harmed_in_the_trial(tmp_path, monkeypatch, "disagree"), tmp_path / "store")
    prepare = harness.api.retesting.prepare_to_retest

    def prepare_with_a_panic(*arguments):
        (tmp_path / "harm").write_text("panic")
        pace = prepare(*arguments)
        (tmp_path / "harm").write_text("none")
        return pace

    monkeypatch.setattr("harness.api.retesting.prepare_to_retest", prepare_with_a_panic)
    monkeypatch.setattr("harness.api.retesting.MAX_RUNS", 1)
    result = harness.retest(directory, jobs=1, changed="the disagreement", store=tmp_path / "store")
    assert result.verdict == "FAIL"  # the plan is not shrunk, so any failure counts as its own
    assert "in the trial, another run broke crash/" in result.sentence
    assert harness.load(result.plans[0].run).verdict == "FAIL"


@pytest.mark.slow
@pytest.mark.parametrize(("harm", "runs_left"), [("none", 0), ("disagree", 1)])
def test_interrupted_trial_leaves_only_a_failed_run_behind(tmp_path, monkeypatch, harm, runs_left):
    def execute_and_interrupt(*arguments, **options):
        execute(*arguments, **options)
        raise KeyboardInterrupt

    monkeypatch.setattr("harness.programs.consensus.trial.trial_runs.execute", execute_and_interrupt)
    with pytest.raises(KeyboardInterrupt):
        run_once(harmed_in_the_trial(tmp_path, monkeypatch, harm), tmp_path / "store")
    assert len(list((tmp_path / "store").glob("*/2*/plan.json"))) == runs_left


def test_unharmed_trial_leaves_no_run_behind(tmp_path, monkeypatch):
    verdict, directory = run_once(harmed_in_the_trial(tmp_path, monkeypatch, "none"), tmp_path / "store")
    assert verdict == "PASS"
    assert [plan.parent for plan in (tmp_path / "store").glob("*/*/plan.json")] == [directory]


@pytest.mark.nightly
def test_mistaken_pattern_is_no_finding(tmp_path, monkeypatch):
    system = harmed_in_the_trial(tmp_path, monkeypatch, "none", learned=r"chose (?P<instance>\d+) (?P<value>.*)")
    with pytest.raises(UserError, match="in a run without faults"):
        run_campaign(system, tmp_path / "store")
    assert len(list((tmp_path / "store").glob("*/*/plan.json"))) == 1
