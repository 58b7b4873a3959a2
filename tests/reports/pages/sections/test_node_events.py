"""Each event of a black-box node is shown with the log lines that followed it."""

from dataclasses import replace
from pathlib import Path

from harness.record.rows import FaultEvent, RowWriter
from reports.loading import load
from reports.pages.sections.node_events import moments

SECOND = 10**9


def test_log_lines_are_grouped_under_the_preceding_event(tmp_path: Path) -> None:
    writer = RowWriter(tmp_path / "faults" / "nemesis.rows")
    writer.write(
        [
            FaultEvent(102 * SECOND, "begin", 0, "kill", ("n2",), {}),
            FaultEvent(103 * SECOND, "note", -1, "exit", ("n1",), {"code": 3}),
            FaultEvent(109 * SECOND, "note", -1, "load", (), {"began_ns": 101 * SECOND}),
        ]
    )
    writer.close()
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs" / "n1.1.log").write_text(
        "    7.000 starting\n    0.000 -- here the load begins --\n    1.500 no leader\n    1.900 giving up\n"
    )
    plan = {"system": {"name": "mine.py"}, "cluster": {"nodes": 2}}
    model = replace(load(tmp_path), plan=plan, started_ns=100 * SECOND, duration_ns=10 * SECOND)
    found = [(moment.time_ns // SECOND, moment.what, [line.text for line in moment.lines]) for moment in moments(model)]
    assert found == [
        (0, "start", ["starting"]),
        (2, "kill of n2 begins", ["no leader", "giving up"]),
        (3, "n1 exited with code 3", []),
    ]
    assert moments(replace(model, plan={})) == ()
