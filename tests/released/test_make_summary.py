"""The summary that the Makefiles of earlier releases print at the end of `make torture`."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from harness.commands.make_summary import summary_lines, worst_exit_code
from harness.paxos.simulated_run import write_simulated_run
from harness.record.results import Results
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Plan


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """One run and one campaign, as both halves leave them."""
    store = tmp_path_factory.mktemp("store")
    (store / "latest").mkdir()
    kill = Fault("kill", "leader", at_ns=300 * MILLISECOND, duration_ns=100 * MILLISECOND)
    results: Results = write_simulated_run(Plan(duration_ns=800 * MILLISECOND, faults=(kill,)), store / "latest")
    assert results.exit_code == 0
    campaign = store / "campaign" / "latest"
    campaign.mkdir(parents=True)
    (campaign / "campaign.json").write_text('{"runs": 1234, "failures": 0, "more": []}')
    for place in ("latest", "campaign/latest"):
        (store / place / "report.html").touch()
    return store


def test_summary_of_a_pass_lists_both_reports(store: Path) -> None:
    title, real, simulated, where, *pages = summary_lines(store, 0, 0)
    assert title == "Summary"
    assert real.startswith("  PASS         Real processes: ") and "operations succeeded while 1 faults" not in real
    assert real.endswith("while 1 fault hit the cluster, and no rule was broken.")
    assert simulated == "  PASS         Simulator: 1,234 simulated runs broke no rule."
    assert where.startswith("Reports")
    assert [page.split()[0] for page in pages] == [
        str(store / "latest" / "report.html"),
        str(store / "campaign" / "latest" / "report.html"),
    ]


def test_summary_does_not_call_a_failure_a_pass(store: Path) -> None:
    assert (
        "  INCONCLUSIVE Real processes: no violation was found, but the run did not pass."
        in summary_lines(store, 3, 0)[1]
    )
    assert summary_lines(store, 1, 0)[1].startswith("  FAIL         Real processes: a rule was broken.")
    assert summary_lines(store, 2, 0)[1] == "  NOT DONE     Real processes: could not start; see the output above"


def test_summary_of_an_interrupted_run_omits_the_simulator_result(store: Path) -> None:
    assert summary_lines(store, 130, 0)[1:3] == [
        "  NOT DONE     Real processes: was interrupted",
        "Reports",
    ]


def test_summary_has_a_line_for_the_run_with_separate_roles(store: Path) -> None:
    assert summary_lines(store, 0, 0, roles=130)[2:4] == ["  NOT DONE     Separate roles: was interrupted", "Reports"]


def test_summary_invents_nothing_if_results_are_missing(tmp_path: Path) -> None:
    assert summary_lines(tmp_path, 70, 70) == [
        "Summary",
        "  ERROR        Real processes: the harness failed; see the output above",
        "  ERROR        Simulator: the harness failed; see the output above",
    ]


@pytest.mark.parametrize(
    ("codes", "both"),
    [((0, 0), 0), ((3, 0), 3), ((0, 1), 1), ((70, 1), 1), ((3, 70), 70), ((130, 0), 130), ((0, 9), 9)],
)
def test_exit_code_is_the_worse_of_run_and_simulate(codes: tuple[int, int], both: int) -> None:
    assert worst_exit_code(codes) == both


@pytest.mark.slow
def test_it_still_runs_as_a_module(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "harness.commands.make_summary", "130", "130", "130"]
    ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert ended.returncode == 130
    assert "was interrupted" in ended.stdout
