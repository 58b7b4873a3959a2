"""Measures how soon the library's TCP server recovers from faults, from outside and in virtual time."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from msgspec.structs import replace

from harness.paxos.meters import requests
from harness.paxos.meters.latency import client_costs, wait_after_faults
from harness.paxos.meters.requests import Failed, MeasureServer, Sample
from harness.paxos.meters.rows import RecordedRun
from nemesis.plan import decode_plan

LIMIT_S = 600


def measure(request: MeasureServer) -> Sample | Failed:
    store = Path(tempfile.mkdtemp(dir=request.store))
    file = store / "plan.json"
    file.write_bytes(request.plan)
    options = ["--system", "paxos_server", "--backend", "virtual", "--plan", str(file), "--store", str(store)]
    command = [sys.executable, "-m", "harness", "run", *options, "--json"]
    printed = json.loads(subprocess.run(command, capture_output=True, timeout=LIMIT_S, check=False).stdout)
    if printed.get("verdict") not in ("PASS", "INCONCLUSIVE"):
        return Failed("harness/unmeasured", printed.get("sentence") or printed.get("error", ""))
    directory = Path(printed["run_directory"])
    zero_ns = json.loads((directory / "results.json").read_text())["started_ns"]
    history = [
        replace(row, time_ns=row.time_ns - zero_ns, intended_ns=(row.intended_ns or row.time_ns) - zero_ns)
        for row in RecordedRun(directory).history()
    ]
    plan = decode_plan(request.plan)
    longest_wait = client_costs(history, 0, plan.duration_ns)[requests.GAP]
    return {requests.GAP: longest_wait} | wait_after_faults(history, plan)
