"""The activity record shows each store and each send, whichever call has made it."""

from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.record.activity import Act, read_activity
from tests.harness.programs.virtual.tracer import storing_nodes


@pytest.mark.slow
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")
def test_each_way_to_store_or_send_is_recorded(tmp_path: Path) -> None:
    plan = tmp_path / "plan.json"
    plan.write_text('{"duration": "200ms", "faults": []}')
    harness.run(storing_nodes.__file__, plan=plan, backend="virtual", store=tmp_path / "store")
    rows = read_activity(tmp_path / "store/latest")
    seen = {}
    for node, way in enumerate(storing_nodes.WAYS):
        acts = [row.act for row in rows if row.node == node]
        seen[way] = {Act.STORE, Act.SEND}.intersection(acts[acts.index(Act.PRINT) :])
    expected = {way: {Act.STORE} for way in storing_nodes.STORES}
    assert seen == expected | {"splice_to_socket": {Act.SEND}, "nothing": set()}
