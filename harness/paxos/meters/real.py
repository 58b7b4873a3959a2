"""Checks or measures one plan on real processes."""

import json
import os
import tempfile
from collections import Counter, defaultdict
from pathlib import Path

from harness.paxos.meters import requests
from harness.paxos.meters.latency import client_costs
from harness.paxos.meters.requests import Checked, Failed, Sample
from harness.record.rows import RecordedRun
from harness.runs.execute import execute
from nemesis.plan import Plan, encode_plan

_TOTALS = (requests.MEMORY, requests.OPEN_FILES)
"""The costs that are not divided by the number of commands."""


def check(plan: Plan, store: Path) -> Checked | Failed:
    done = execute(plan, store, backend="processes", report=False)
    results = done.results
    if results.verdict == "ERROR":
        return Failed("harness/error", results.sentence)
    if not results.violations:
        return Checked(sentence=results.sentence, undecided=results.verdict != "PASS", directory=str(done.directory))
    first = results.violations[0]
    return Checked(first.rule, first.sentence, encode_plan(plan), directory=str(done.directory))


def measure(plan: Plan, store: Path) -> Sample | Failed:
    reports = Path(tempfile.mkdtemp(dir=store))
    os.environ[requests.COSTS_VARIABLE] = str(reports)
    done = execute(plan, store, backend="processes", report=False)
    for first in done.results.violations:
        return Failed(first.rule, first.sentence)
    history = list(RecordedRun(done.directory).history())
    successes_ns = [row.time_ns for row in history if row.type == "ok"]
    agents = [json.loads(file.read_text()) for file in reports.iterdir()]
    if not successes_ns or len(agents) < plan.cluster.nodes:
        return Failed("harness/unmeasured", f"not all nodes reported their costs ({done.results.sentence})")
    costs: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for agent in agents:
        for name, parts in agent.items():
            divisor = 1 if name in _TOTALS else len(successes_ns)
            costs[name].update({part: amount / divisor for part, amount in parts.items()})
    sample: Sample = {name: dict(parts) for name, parts in costs.items()}
    return sample | client_costs(history, min(successes_ns), max(successes_ns) + 1)
