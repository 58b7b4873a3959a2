"""`torture events` prints a record in the order of time."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from harness.commands.cli import torture
from harness.errors import UserError
from harness.paxos.simulated_run import write_simulated_run
from harness.stored.plans import load_plan

SAMPLE = Path(__file__).parents[3] / "docs" / "sample"


@pytest.fixture(scope="module")
def run(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("run")
    write_simulated_run(load_plan(SAMPLE / "plan.json"), directory)
    return directory


def events(*arguments: object) -> str:
    result = CliRunner().invoke(torture, ["events", *map(str, arguments)], standalone_mode=False)
    if result.exception is not None:
        raise result.exception
    return result.output


@pytest.mark.slow
def test_events_from_all_sources_are_sorted_by_time(run: Path) -> None:
    lines = events(run).splitlines()
    times = [float(line.split()[0]) for line in lines]
    assert times == sorted(times)
    assert {"faults", "client", "network", "r2"} <= {line.split()[1] for line in lines}


def test_intended_and_actual_start_have_the_same_origin(run: Path) -> None:
    invocations = [event for event in json.loads(events(run, "--json"))["events"] if event.get("type") == "invoke"]
    assert invocations
    assert all(0 <= event["intended_ns"] <= event["time_ns"] for event in invocations)


@pytest.mark.slow
def test_events_can_be_filtered(run: Path) -> None:
    lines = events(run, "--who", "r2,faults", "--since", "1s", "--until", "1300ms").splitlines()
    assert lines and {line.split()[1] for line in lines} <= {"r2", "faults"}
    assert all(1 <= float(line.split()[0]) <= 1.3 for line in lines)
    assert min(float(line.split()[0]) for line in events(run, "--since", "0s").splitlines()) >= 0
    told = json.loads(events(run, "--slot", 1, "--json"))
    assert told["events"] and {event["slot"] for event in told["events"]} == {1}
    with pytest.raises(UserError, match="'r9' has no events"):
        events(run, "--who", "r9")
