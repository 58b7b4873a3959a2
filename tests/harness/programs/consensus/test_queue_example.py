"""Whole runs of the Multi-Paxos on Queues that `torture init --queues` writes."""

from pathlib import Path

import pytest
from click.testing import CliRunner

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.commands.cli import torture
from harness.errors import UserError
from harness.regression.system.costs import IN_PIPES, MESSAGES, costs_of
from tests.harness.programs.consensus.test_runs import edit

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")]

AGENTS = "queue_agents.py"


@pytest.fixture(autouse=True)
def example(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TORTURE_PICTURES", "0")
    CliRunner().invoke(torture, ["init", "--queues"], standalone_mode=False)
    edit("queue_paxos.py", "sys.executable,", 'sys.executable, "-S",')


def run(*faults, duration="1s"):
    return harness.run("queue_paxos.py", backend="virtual", faults=list(faults), duration=duration, rate=10, seed=1)


@pytest.mark.sampled
def test_each_message_on_a_queue_is_counted():
    done = run()
    assert done.verdict == "PASS"
    costs = costs_of(Path(done.directory), *done.results.environment["usage"], counts_pipes=True)
    requests, proposals, votes, decisions, heartbeats = 3, 3, 3, 9, 6
    assert costs[MESSAGES][IN_PIPES] == pytest.approx(requests + proposals + votes + decisions + heartbeats, rel=0.15)


@pytest.mark.sampled
@pytest.mark.parametrize("method", ["forkserver", "spawn"])
def test_missing_guard_shows_the_crash_and_the_start_method(method):
    start = f"import multiprocessing\nmultiprocessing.set_start_method({method!r}, force=True)\nif True:"
    edit(AGENTS, 'if __name__ == "__main__":', start)
    with pytest.raises(UserError, match=rf"(?s){AGENTS}:\d+ with `RuntimeError.*start method {method},") as raised:
        run()
    assert "recovery_s" not in str(raised.value)


@pytest.mark.sampled
def test_other_crash_before_the_first_step_is_shown_without_that_advice():
    edit(AGENTS, "queue.SimpleQueue()", "queue.Simple()")
    with pytest.raises(UserError, match="AttributeError") as raised:
        run()
    assert "start method" not in str(raised.value)
