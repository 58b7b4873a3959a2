"""The processor time of a run in virtual time, and the shares of the servers and of line coverage.

``SYSTEMS`` in the environment names other systems to measure, separated by commas.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from benchmarks.children import ROOT, Children
from benchmarks.measure import Report, Table
from benchmarks.peers import PeerFailed
from harness.backends.probe.abilities import why_no_virtual_time

PEERS = Path(__file__).with_name("peers")
SMALL_SERVER = str(PEERS / "primary_backup.py")
SEEDS = int(os.environ.get("SEEDS", "4"))
COLUMNS = ("system", "s per run", "servers' share", "coverage's share", "operations")
NOTE = (
    "A fixed plan with one processor: 10 s at 50 operations a second, a partition, a kill and two power cuts. The time "
    "is that of all processes, with start-up and checking, after one run to warm up."
    " Coverage's share is the time saved by turning it off, so noise can make it negative."
)
Run = dict[str, Any]
"""The figures of one run, as ``peers/timed_runs.py`` prints them."""


def report(quick: bool, say: Callable[[str], None]) -> Report:
    if missing := why_no_virtual_time():
        raise PeerFailed(missing)
    rows, notes = [], [NOTE]
    with tempfile.TemporaryDirectory() as temporary:
        scratch = Path(temporary)
        for system in os.environ.get("SYSTEMS", SMALL_SERVER if quick else f"{SMALL_SERVER},etcd").split(","):
            needed = {SMALL_SERVER: "go", "etcd": "etcd"}.get(system)
            if needed and not shutil.which(needed):
                notes.append(f"{Path(system).stem} was not measured: {needed} is not installed.")
                continue
            if system == SMALL_SERVER:
                _output(["go", "build", "-o", str(scratch), str(PEERS / "primary_backup.go")])
            say(Path(system).stem)
            rows.append(_measure(system, scratch, 1 if quick else SEEDS))
    return Report((Table("processor time of a run", COLUMNS, tuple(rows), tuple(notes)),))


def _output(command: list[str]) -> bytes:
    done = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if done.returncode:
        raise PeerFailed(f"{' '.join(command)}: {done.stderr.decode(errors='replace').strip()}")
    return done.stdout


def _measure(system: str, scratch: Path, seeds: int) -> tuple[str, ...]:
    """One row of ``COLUMNS``."""
    runs = _run_in_turns(system, scratch, seeds)
    current_s = _processor_s(runs["current"])
    servers_share = sum(run["nodes_processor_s"] for run in runs["current"]) / current_s
    coverage_share = 1 - _processor_s(runs["without coverage"]) / current_s
    return (
        Path(system).stem,
        f"{current_s / seeds:.2f}",
        f"{servers_share:.0%}",
        f"{coverage_share:.0%}",
        str(_mean_operations(runs["current"])),
    )


def _processor_s(runs: list[Run]) -> float:
    return float(sum(run["harness_s"] + run["processor_s"] for run in runs))


def _mean_operations(runs: list[Run]) -> int:
    return int(sum(run["counts"]["ok"] for run in runs)) // len(runs)


def _run_in_turns(system: str, scratch: Path, seeds: int) -> dict[str, list[Run]]:
    """Give each seed to both variants in turn. ``scratch`` holds the built server."""
    log = scratch / "errors.log"
    command = [sys.executable, "-P", str(PEERS / "timed_runs.py"), system, str(scratch / "store")]
    with Children() as children:

        def start(*options: str) -> subprocess.Popen[str]:
            env = os.environ | {"PATH": f"{scratch}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT)}
            return children.start([*command, *options], log, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

        runners = {"current": start(), "without coverage": start("plain")}
        for runner in runners.values():
            _run(runner, seed=0, log=log)  # to warm up
        runs: dict[str, list[Run]] = {variant: [] for variant in runners}
        for seed in range(1, seeds + 1):
            for variant, runner in runners.items():
                runs[variant].append(_run(runner, seed, log))
    return runs


def _run(process: subprocess.Popen[str], seed: int, log: Path) -> Run:
    assert process.stdout is not None
    print(seed, file=process.stdin, flush=True)
    line = process.stdout.readline()
    if not line:
        raise PeerFailed(log.read_text()[-2000:])
    run: Run = json.loads(line)
    if run["verdict"] == "ERROR":
        raise PeerFailed(run["sentence"])
    return run
