"""Checks the library's TCP server, or measures how soon it recovers from faults, from outside and in virtual time."""

import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from harness.paxos.meters import hits, requests
from harness.paxos.meters.latency import client_costs, wait_after_faults
from harness.paxos.meters.plans import server_plan_from
from harness.paxos.meters.requests import Checked, CheckServer, Failed, MeasureServer, Sample
from harness.record.rows import RecordedRun
from nemesis.plan import decode_plan

SYSTEM = "paxos_server"
LIMIT_S = 600
CHECK_OPTIONS = ("--duration", "10s", "--rate", "30")


def check(request: CheckServer) -> Checked | Failed:
    if not any(Path("harness", "systems").rglob(f"{SYSTEM}.py")):  # its folder depends on the revision
        return Checked(runs=0)
    printed = _run(Path(tempfile.mkdtemp(dir=request.store)), "--seed", str(request.seed), *CHECK_OPTIONS)
    if printed.get("verdict") in (None, "ERROR"):
        return Failed("harness/error", printed.get("sentence") or printed.get("error", ""))
    directory = Path(printed["run_directory"])
    _mark_announced_lines(directory)
    results = json.loads((directory / "results.json").read_text())
    tracer_s = float(results["environment"].get("processor_s", 0.0))
    for first in _violations(results):
        return Checked(first["rule"], first["sentence"], directory=str(directory), tracer_s=tracer_s)
    return Checked(sentence=printed["sentence"], undecided=printed["verdict"] != "PASS", tracer_s=tracer_s)


def _violations(results: dict[str, Any]) -> list[dict[str, Any]]:
    return [violation for check in results["checks"] for violation in check.get("violations", ())]


def _mark_announced_lines(run: Path) -> None:
    with hits.mapped() as marks:
        for log in filter(Path.is_file, (run / "logs").rglob("*")):
            for index in re.findall(rf"{hits.ANNOUNCEMENT}(\d+)", log.read_text(errors="replace")):
                marks[int(index)] = 1


def _run(store: Path, *options: str) -> dict[str, Any]:
    command = [sys.executable, "-m", "harness", "run", "--system", SYSTEM, "--backend", "virtual", *options]
    command += ["--store", str(store), "--json"]
    environment = os.environ | {"TORTURE_PICTURES": "0"}  # they take seconds, and a run that is kept gets a new report
    done = subprocess.run(command, env=environment, capture_output=True, timeout=LIMIT_S, check=False)
    printed: dict[str, Any] = json.loads(done.stdout)
    return printed


def measure(request: MeasureServer) -> Sample | Failed:
    store = Path(tempfile.mkdtemp(dir=request.store))
    file = store / "plan.json"
    file.write_bytes(server_plan_from(request.plan))
    printed = _run(store, "--plan", str(file))
    if printed.get("verdict") in (None, "ERROR"):
        return Failed("harness/unmeasured", printed.get("sentence") or printed.get("error", ""))
    directory = Path(printed["run_directory"])
    _mark_announced_lines(directory)
    results = json.loads((directory / "results.json").read_text())
    for first in _violations(results):
        return Failed(first["rule"], first["sentence"])
    zero_ns = results["started_ns"]
    history = [
        replace(row, time_ns=row.time_ns - zero_ns, intended_ns=(row.intended_ns or row.time_ns) - zero_ns)
        for row in RecordedRun(directory).history()
    ]
    plan = decode_plan(request.plan)
    longest_wait = client_costs(history, 0, plan.duration_ns)[requests.GAP]
    return {requests.GAP: longest_wait} | wait_after_faults(history, plan)
