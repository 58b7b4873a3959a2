"""Searches a small Paxos with a planted mistake, with the command that a user would type."""

import json
import subprocess
import sys
import tempfile
from typing import Any

from harness.paxos.meters.requests import Checked, FindMistake


def find(request: FindMistake) -> Checked:
    """A campaign ends at its first finding. If that breaks other rules than those wanted, another campaign follows."""
    runs = 0
    processor_s = 0.0
    while True:
        campaign = _campaign(request, request.seed + runs, request.tries - runs)
        runs += campaign.get("runs", 0)
        processor_s += campaign.get("processor_s", 0.0)
        rules = [rule for found in campaign.get("findings", ()) for rule in (found["rule"], *found["other_rules"])]
        wanted = next((rule for rule in rules if rule.startswith(request.rules)), "")
        if wanted or not rules or not campaign.get("runs") or runs >= request.tries:
            return Checked(wanted, campaign.get("sentence", ""), runs=runs, tracer_s=processor_s)


def _campaign(request: FindMistake, seed: int, runs: int) -> dict[str, Any]:
    with tempfile.TemporaryDirectory(dir=request.store, ignore_cleanup_errors=True) as store:
        command = [sys.executable, "-m", "harness", "simulate", *request.options, f"--seed={seed}", f"--runs={runs}"]
        command += ["--jobs=1", "--fail-fast", "--shrink-for=0", "--no-explain", "--json", f"--store={store}"]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    try:
        printed: dict[str, Any] = json.loads(done.stdout)
    except ValueError:
        _, _, last_line = done.stderr.strip().rpartition("\n")
        return {"sentence": last_line}
    return printed
