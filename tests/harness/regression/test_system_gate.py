"""The gate for a user's system: its files, and what it compares."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.cli import main
from harness.examples import my_store
from harness.record.figures import Figures
from harness.regression.measure import Measured
from harness.systems.loading.from_plan import system_of
from nemesis.plan import SECOND, Plan


def recovers_as_fast_as_it_times_out(plan: Plan) -> Measured:
    recovery_ns = int(system_of(plan).operation_timeout_s * SECOND) + plan.seed % 97
    return Measured(Figures(1, recovery_ns, 1, 0, 1000, 1, 0, 0, 100, 90))


def test_current_system_file_is_compared_with_its_baseline(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def gate(*words: str) -> dict[str, Any]:
        with pytest.raises(SystemExit):
            main(["gate", "--system", "my_store.py", "--jobs", "1", "--json", *words])
        return json.loads(capsys.readouterr().out)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.regression.gate.measure", recovers_as_fast_as_it_times_out)
    monkeypatch.setattr(
        "harness.regression.system.judge.measure_for_baseline", lambda *_: ()
    )  # as in an older baseline
    monkeypatch.setattr(
        "harness.regression.system.judge.judge_with_baseline", lambda _request, _baseline, result: result
    )
    monkeypatch.setattr("harness.commands.gate_output.write", lambda *_: [])
    file = Path(shutil.copy(my_store.__file__, tmp_path))
    assert "--write-baseline" in gate()["error"]
    assert gate("--write-baseline", "--salts", "1")["exit_code"] == 0
    assert {path.name for path in Path("baselines/my_store").iterdir()} == {"plans.jsonl", "metrics.json"}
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
