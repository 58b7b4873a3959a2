"""Scores the regression gate on a folder of patches: `python -m benchmarks.gate_score FOLDER --budget 1m`.

Each patch is applied to a private clone of HEAD, whose own gate then judges it. A patch whose name begins with "h" is
harmless, and must pass. Any other one must fail.
"""

import json
import math
import resource
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import click
import psutil

from harness.commands.options import Duration
from harness.host.temporary import TemporaryDirectory
from harness.paxos.gate.revision import borrow_compiled, environment_for
from harness.paxos.gate.sources import PACKAGES
from harness.record.own_commit import PACKAGE_ROOT
from harness.regression.repository import Repository

FAILING = (1, 4)
ONLY_THE_VERDICT = """
import json, pathlib, sys
from harness.api.listener import Listener
from harness.commands.gate import BUDGET_S
from harness.paxos.gate.judge import Options, judge

budget_s = float(sys.argv[1])
jobs = int(sys.argv[2])
options = Options(pathlib.Path("store"), budget_s or BUDGET_S, jobs, "HEAD", keeps_evidence=False, is_complete=not budget_s)
result = judge(options, Listener())
print(json.dumps({"schedules": result.schedules, "sentence": result.sentence}))
sys.exit(result.exit_code)
"""
"""Explaining a failure and writing the reports often takes longer than finding it."""


class Score(NamedTuple):
    harmless: bool
    exit_code: int | None
    """None if the patch does not apply."""
    sentence: str

    @property
    def is_right(self) -> bool:
        return self.exit_code == 0 if self.harmless else self.exit_code in FAILING


def used_by_tree_s(pid: int) -> float:
    """The processor time of a process and its descendants, including those that they have waited for."""
    total_s = 0.0
    with suppress(psutil.NoSuchProcess):
        top = psutil.Process(pid)
        for process in (top, *top.children(recursive=True)):
            with suppress(psutil.NoSuchProcess):
                times = process.cpu_times()
                total_s += times.user + times.system + times.children_user + times.children_system
    return total_s


def run_gate(command: list[str], tree: Path, limit_s: float) -> subprocess.CompletedProcess[str]:
    """Interrupts the gate once it has used that much processor time."""
    pipe = subprocess.PIPE
    with subprocess.Popen(command, cwd=tree, env=environment_for(tree), stdout=pipe, stderr=pipe, text=True) as gate:
        while True:
            with suppress(subprocess.TimeoutExpired):
                output, errors = gate.communicate(timeout=1)
                return subprocess.CompletedProcess(command, gate.returncode, output, errors)
            if used_by_tree_s(gate.pid) > limit_s:
                gate.send_signal(signal.SIGINT)
                limit_s = math.inf


def judge_patch(
    clone: Repository, patch: Path, budget_s: float, jobs: int, results: Path | None, limit_s: float = math.inf
) -> Score:
    harmless = patch.name.startswith("h")
    clone.git("reset", "--hard", "--quiet")
    clone.git("clean", "-d", "--force", "--quiet")
    applying = subprocess.run(
        ["git", "apply", "--3way", patch.absolute()], cwd=clone.top, capture_output=True, text=True
    )
    if applying.returncode:
        return Score(harmless, None, f"does not apply: {applying.stderr.strip().splitlines()[-1]}")
    command = [sys.executable, "-c", ONLY_THE_VERDICT, str(budget_s), str(jobs)]
    if results is not None:
        command = [sys.executable, "-m", "harness", "gate", "--base", "HEAD", "--json", "--jobs", str(jobs)]
        command += ["--store", str(results.absolute() / patch.stem)]
        if budget_s:
            command += ["--budget", f"{budget_s}s"]
    done = run_gate(command, clone.top, limit_s)
    try:
        printed = json.loads(done.stdout)
    except ValueError:
        return Score(harmless, 2, f"no result: {done.stderr.strip()[-300:]}")
    return Score(harmless, done.returncode, f"{printed.get('schedules', 0)} runs: {printed.get('sentence')}")


def processor_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


@click.command(help=__doc__)
@click.argument("paths", nargs=-1, required=True, type=click.Path(exists=True, path_type=Path))
@click.option("--budget", type=Duration(), help="The budget of each gate.  [default: none]")
@click.option("--jobs", default=2, show_default=True)
@click.option("--results", type=click.Path(path_type=Path), help="Write the reports of each gate into this folder.")
@click.option("--stop-after", type=Duration(), help="Interrupt each gate after so much processor time. That is a miss.")
def main(paths: tuple[Path, ...], budget: int | None, jobs: int, results: Path | None, stop_after: int | None) -> None:
    limit_s = stop_after / 1e9 if stop_after else math.inf
    patches = [patch for path in paths for patch in (sorted(path.glob("*.patch")) if path.is_dir() else [path])]
    scores = []
    with TemporaryDirectory() as scratch:
        Repository(scratch).git("clone", "--quiet", "--shared", str(PACKAGE_ROOT), "clone")
        for package in PACKAGES:  # as after `make set-up`
            borrow_compiled(scratch / "clone" / package, PACKAGE_ROOT / package)
        for patch in patches:
            began_s = time.monotonic()
            used_s = processor_s()
            score = judge_patch(Repository(scratch / "clone"), patch, (budget or 0) / 1e9, jobs, results, limit_s)
            scores.append(score)
            times = f"{time.monotonic() - began_s:.0f} s, {processor_s() - used_s:.0f} processor s"
            mark = "right" if score.is_right else "WRONG"
            click.echo(f"{mark}  {patch.stem}: exit code {score.exit_code}, {times}, {score.sentence[:200]}")
    for harmless, outcome in ((False, "bad patches caught"), (True, "harmless patches passed")):
        applied = [score for score in scores if score.harmless == harmless and score.exit_code is not None]
        click.echo(f"{sum(score.is_right for score in applied)} of {len(applied)} {outcome}")
    sys.exit(0 if all(score.is_right for score in scores) else 1)


if __name__ == "__main__":
    main()
