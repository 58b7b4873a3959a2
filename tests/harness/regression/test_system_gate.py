"""The gate for a user's system: its files, and what it compares."""

import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.commands.cli import main
from harness.examples import my_store
from harness.host.ownership import LIST
from harness.record.figures import Figures
from harness.regression.gate import load_options
from harness.regression.measure import Measured
from harness.runs.system_plan import PlanOptions
from harness.systems.loading.from_plan import system_of
from nemesis.plan import SECOND, Plan

Gate = Callable[..., dict[str, Any]]
OPTIONS = ("", "--nodes 5", "--workload plain-register", "--set log=short", "--set log=long")


def recovers_as_fast_as_it_times_out(plan: Plan) -> Measured:
    recovery_ns = int(system_of(plan).operation_timeout_s * SECOND) + plan.seed % 97
    return Measured(Figures(1, recovery_ns, 1, 0, 1000, 1, 0, 0, 100, 90))


@pytest.fixture
def gate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Gate:
    """Runs the gate on a copy of the example store, with made-up measurements."""

    def gate(*words: str) -> dict[str, Any]:
        with pytest.raises(SystemExit):
            main(["gate", "--system", "my_store.py", "--jobs", "1", "--json", *words])
        return json.loads(capsys.readouterr().out)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.regression.gate.measure", recovers_as_fast_as_it_times_out)
    monkeypatch.setattr("harness.commands.gate.measure_for_baseline", lambda *_: ())  # as in an older baseline
    monkeypatch.setattr(
        "harness.regression.system.judge.judge_with_baseline", lambda _request, _baseline, result: result
    )
    monkeypatch.setattr("harness.commands.gate_output.write", lambda *_: [])
    shutil.copy(my_store.__file__, tmp_path)
    return gate


@pytest.mark.parametrize("written", OPTIONS)
def test_baseline_with_other_options_is_refused(gate: Gate, written: str) -> None:
    file = Path("my_store.py")
    file.write_text(file.read_text() + "\nMyStore.settings = {'log': ('short', 'long')}\n")
    assert gate("--write-baseline", "--salts", "1", *written.split())["exit_code"] == 0
    assert gate(*written.split())["exit_code"] == 0
    for given in set(OPTIONS) - {written}:
        refused = gate(*given.split())
        assert refused["exit_code"] == 2
        assert f"measured with {written}" in refused["error"]
        assert f"this gate has {given}" in refused["error"]


def test_baseline_that_lacks_its_options_says_so(gate: Gate) -> None:
    gate("--write-baseline", "--salts", "1")
    assert not any("--nodes" in note for note in gate()["notes"])
    baseline = Path("baselines/my_store/metrics.json")
    baseline.write_text(baseline.read_text().replace(',"options":[]', ""))
    assert any("--nodes" in note for note in gate()["notes"])


def test_baseline_stores_no_secret_setting(gate: Gate) -> None:
    options = load_options(PlanOptions("my_store.py", ("password=Zq81mvTT4k",)))
    assert options[0].startswith("--set password=")
    assert "Zq81mvTT4k" not in options[0]


def test_current_system_file_is_compared_with_its_baseline(gate: Gate) -> None:
    file = Path("my_store.py")
    assert "--write-baseline" in gate()["error"]
    assert gate("--write-baseline", "--salts", "1")["exit_code"] == 0
    assert {path.name for path in Path("baselines/my_store").iterdir()} == {"plans.jsonl", "metrics.json", LIST}
    assert gate()["exit_code"] == 0
    assert gate("--duration", "20s")["exit_code"] == gate("--mutant", "P01")["exit_code"] == 2
    file.write_text(file.read_text() + "\nMyStore.operation_timeout_s = 3.0\n")
    slower = gate()
    assert slower["exit_code"] == 4
    assert [one["metric"] for one in slower["comparisons"][0]["findings"] if one["decision"] == "worse"] == [
        "recovery time"
    ]


SLOWER_ELECTIONS = """
from harness.systems.bundled import raft_kv

class Tuned(raft_kv.RaftKv):
    name = "tuned"

    def files(self, node, cluster):
        return {"server.py": raft_kv.SERVER.read_text().replace("(0.15, 0.30)", "TIMEOUTS")}

    def command(self, node, cluster):
        return [word.replace(str(raft_kv.SERVER), f"{node.folder}/server.py") for word in super().command(node, cluster)]
"""


@pytest.mark.nightly
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")
def test_a_real_server_with_slower_elections_fails_the_gate(tmp_path, monkeypatch, capsys):
    def gate(timeouts, *words):
        Path("tuned.py").write_text(SLOWER_ELECTIONS.replace("TIMEOUTS", timeouts))
        with pytest.raises(SystemExit):
            main(["gate", "--system", "tuned.py", "--json", *words])
        return json.loads(capsys.readouterr().out)

    monkeypatch.chdir(tmp_path)
    assert gate("(0.15, 0.30)", "--write-baseline", "--salts", "1", "--duration", "3s")["exit_code"] == 0
    assert gate("(0.15, 0.3)")["exit_code"] == 0
    slower = gate("(0.30, 0.60)")
    assert slower["exit_code"] == 4
    assert "recovery time" in [
        one["metric"] for one in slower["comparisons"][0]["findings"] if one["decision"] == "worse"
    ]
