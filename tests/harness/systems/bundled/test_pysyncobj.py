"""The server around PySyncObj keeps its data when the library compacts its log, which it does every five minutes."""

import pytest
from msgspec.structs import replace

from harness.backends.probe.abilities import why_no_virtual_time
from harness.runs.execute import execute
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.faults import Fault
from nemesis.plan import SECOND

pytestmark = [pytest.mark.nightly, pytest.mark.skipif(bool(why_no_virtual_time()), reason="virtual time")]
AFTER_COMPACTION_NS = 305 * SECOND
LONG_ABSENCE = Fault("kill", "agent:n3", at_ns=SECOND, duration_ns=AFTER_COMPACTION_NS)
LATE_RESTART = Fault("kill", "agent:n1", at_ns=AFTER_COMPACTION_NS, duration_ns=SECOND)


@pytest.mark.parametrize(("nodes", "fault"), [(3, LONG_ABSENCE), (1, LATE_RESTART)], ids=["from leader", "from disk"])
def test_node_recovers_its_data_from_a_snapshot(tmp_path, nodes, fault):
    pytest.importorskip("pysyncobj")
    options = PlanOptions("pysyncobj", seed=1, nodes=nodes, kinds=(), duration_ns=320 * SECOND, clients=3, rate=1.0)
    plan = replace(plan_for(options), faults=(fault,), final_power_cut=False)

    results = execute(plan, tmp_path, backend="virtual", report=False).results

    assert results.verdict == "PASS", results.sentence
