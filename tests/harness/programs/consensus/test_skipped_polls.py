"""The programs run past the polls at which nothing is due. A run must be the same as if they stopped at each."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from benchmarks import yardstick
from harness.programs.consensus.running.log_watch import LogWatch
from harness.programs.virtual.backend import VirtualBackend
from harness.runs.execute import execute
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import MILLISECOND, SECOND

pytestmark = pytest.mark.slow

SYSTEM = Path(yardstick.__file__).with_name("programs") / "paxos_system.py"
ENDS = {
    "time": {},
    "calls": {"max_calls": 2000},
    "closing episodes": {"closing_ns": 2 * SECOND},
    "overtime": {"usual_end_ns": 1500 * MILLISECOND},
}


@pytest.mark.parametrize("end", ENDS)
def test_skipped_polls_change_nothing(end, tmp_path, monkeypatch):
    plan = plan_for(PlanOptions(str(SYSTEM), seed=list(ENDS).index(end), virtual=True))
    virtual = replace(plan.virtual, poll_ns=100 * MILLISECOND, end_early=True, **ENDS[end])
    plan = replace(plan, virtual=virtual)
    polls = []
    poll_clients = VirtualBackend._poll_clients
    monkeypatch.setattr(VirtualBackend, "_poll_clients", lambda backend: (polls.append(1), poll_clients(backend)))

    def run():
        polls.clear()
        results = execute(plan, tmp_path, backend="in-process", report=False).results
        return (results.verdict, results.environment["digest"]), len(polls)

    lazy, few_polls = run()
    monkeypatch.setattr(LogWatch, "skip_idle_polls", lambda watch: None)
    eager, all_polls = run()
    assert lazy == eager
    assert few_polls < all_polls
