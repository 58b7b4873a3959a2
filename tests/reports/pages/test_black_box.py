"""What the report shows of a black-box failure: log lines, traffic, leaders and the agreement view, on one clock."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from harness.commands import events
from harness.record.results import Violation
from harness.record.wire import WIRE
from reports.figures.lanes import event_lanes, node_lanes
from reports.figures.wire_diagram import wire_diagram
from reports.loading import load
from reports.model import RunModel
from reports.pages.sections.log_view import MAX_LINES, log_view
from reports.pages.sections.operations import time_ticks
from reports.paxos.slot_grid import log_grids
from tests.reports import failures


@pytest.fixture(scope="module")
def model(tmp_path_factory: pytest.TempPathFactory) -> RunModel:
    return load(failures.lost_write(tmp_path_factory.mktemp("run")))


def first(model: RunModel) -> Violation:
    assert model.results is not None
    return next(one for check in model.results.checks for one in check.violations)


def test_log_line_has_the_same_timestamp_in_log_file_events_command_and_report(model: RunModel) -> None:
    assert "    5.100 became leader" in (model.directory / "logs" / "n1.2.log").read_text()
    printed = CliRunner().invoke(events.command, [str(model.directory), "--who", "n1", "--json"]).output
    assert [row["time_ns"] for row in json.loads(printed)["events"] if "became" in row["what"]] == [5_100_000_000]
    view = log_view(model, first(model))
    assert view is not None
    assert [entry.time_ns for entry in view.entries if entry.text == "became leader"] == [5_100_000_000]


def test_truncated_log_view_still_shows_the_notable_lines(model: RunModel) -> None:
    view = log_view(model, first(model))
    assert view is not None
    assert view.lines == MAX_LINES < view.total
    assert [entry.node for entry in view.entries if entry.weight == "notable"] == ["n3", "n1"]


def test_the_timeline_has_leaders_log_events_and_the_violation(model: RunModel) -> None:
    lanes = {
        lane.kind: [(bar.targets[0], bar.begin_ns / 1e9, bar.end_ns / 1e9) for bar in lane.bars]
        for lane in event_lanes(model)
        if lane.device != "forced"
    }
    leading = [lane for lane in node_lanes(model) if lane.device == "leader"]
    terms = [(lane.kind, bar.begin_ns / 1e9, bar.end_ns / 1e9) for lane in leading for bar in lane.bars]
    assert terms == [("n1", 5.2, 24), ("n2", 0, 4.2)]
    assert lanes["elected"] == [("n1", 5.1, 5.1)]
    assert lanes["violation"][0][1] == 6.01


def test_the_diagram_has_the_messages_syncs_and_lines_around_the_violation(model: RunModel) -> None:
    found = wire_diagram(model, first(model))
    assert found is not None
    events = [row.event for row in found.drawing.rows]
    assert {(event.node, event.lane) for event in events} >= {("clients", "node"), ("n2", "disk")}
    assert [event.nodes for event in events if event.lane == "fault"] == [("n1", "n2", "n3"), ("n1",)]
    assert any(event.text.startswith("logs: ") for event in events)
    assert [line.kind for row in found.drawing.rows for line in row.lines].count("lost") == 1
    assert [event.time_ns for event in events if event.is_key] == [6_010_000_000]
    assert found.notes == ["34 of 83 steps are drawn."]


def test_agreement_grid_shows_mismatches_between_values_logged_by_nodes(tmp_path: Path) -> None:
    model = load(failures.divergence(tmp_path))
    (grid,) = log_grids(model)
    assert [check.stats["compared"] for check in model.checks if check.name == "agreement"] == [grid.compared]
    assert [(one.slot, one.values) for one in grid.mismatches] == [("17", (("n1 and n2", "same"), ("n3", "other")))]
    assert not (tmp_path / WIRE).exists() and wire_diagram(model, first(model)) is None


@pytest.mark.parametrize(
    ("begin_ns", "end_ns", "labels"),
    [
        (5_141_600_000, 8_300_000_000, ["6 s", "7 s", "8 s"]),
        (5_141_600_000, 5_190_000_000, ["5.15 s", "5.16 s", "5.17 s", "5.18 s", "5.19 s"]),
        (5_141_550_000, 5_142_200_000, ["5.141 s +0.6 ms", "+0.8 ms", "+1 ms", "+1.2 ms"]),
    ],
)
def test_time_axis_ticks_are_round_numbers(begin_ns: int, end_ns: int, labels: list[str]) -> None:
    assert [label for _, label in time_ticks(begin_ns, end_ns)] == labels
