"""``python -m benchmarks.retest_odds [NAME …] [--before DIRECTORY]``: are a retest's odds true, and what does it cost?

For each bug in ``cases.json``, the plan's failure rates are measured as `torture shrink` does it. Then retests run on
the *unfixed* build, each under new seeds. None should pass, and about as many of their runs should pass as the
measurement predicts. With ``--before``, both releases then retest the fixed build, and their processor time is taken.
"""

import json
import tempfile
from pathlib import Path
from typing import Any

import click
import msgspec
from msgspec.structs import replace

from benchmarks.children import ROOT
from harness.devtools.revisions import run_python
from harness.failures.reproducing import odds
from harness.failures.reproducing.packing import pack_of
from harness.failures.reproducing.retest import MAX_RUNS, Retest
from harness.failures.reproducing.runner import Best, runner_for
from harness.failures.reproducing.shrinking.goal import Goal
from harness.failures.reproducing.shrinking.runs import ShrinkRuns
from harness.failures.reproducing.shrinking.shrinker import Shrinker
from harness.failures.reproducing.shrinking.tactics import BlackBoxTactics
from harness.failures.reproducing.trials import Trials
from harness.runs.plan_file import complete_plan
from harness.runs.system_plan import PlanOptions
from harness.stored.plans import load_plan
from nemesis.plan import Plan, encode_plan

RUNNER = runner_for("virtual")
AS_GENERATED = {"virtual": {"lazy_leader": True, "end_early": True}, "durable_first_boot": True}
SEEDS_TO_FAIL = 15
SEEDS_APART = 1000
TIMED_COMMAND = """
import atexit, os, runpy, sys
from harness.{package}.recorded_runner import RecordedRunner

traced_s = []
read = RecordedRunner.read

def read_and_count(*arguments):
    attempt = read(*arguments)
    traced_s.append(attempt.backend_processor_s)
    return attempt

RecordedRunner.read = read_and_count
atexit.register(lambda: print(sum(os.times()[:4]) + sum(traced_s), file=sys.stderr))
runpy.run_module("harness", run_name="__main__")
"""
"""The tracer and the nodes are not children of the command, so each run reports their processor time."""


class Case(msgspec.Struct):
    bug: str
    fixed: str
    """Both as ``--system`` takes them."""
    plan: dict[str, Any]


class MeasuringOnly(BlackBoxTactics):
    def reduce(self, best: Best) -> None:
        pass


TACTICS = MeasuringOnly(deterministic=True)


def measured(case: Case, jobs: int) -> Plan:
    plan = complete_plan(msgspec.json.encode(AS_GENERATED | case.plan), "the plan", PlanOptions(case.bug))
    for seed in range(SEEDS_TO_FAIL):
        runs = ShrinkRuns(RUNNER, TACTICS, jobs=jobs)
        result = Shrinker(replace(plan, seed=seed), 1, runs=runs, goal=Goal(measure=True)).shrink()
        if result.rule:
            return result.plan
    raise click.ClickException(f"the plan passed under {SEEDS_TO_FAIL} seeds with {case.bug}")


def check_odds(plan: Plan, retests: int, trials_wanted: int, jobs: int, scratch: Path) -> str:
    """Returns how many retests passed, and how many trials did, in the form that a retest uses."""
    rates = plan.reproducer
    assert rates is not None
    packs = rates.packs if odds.prefers_packs(rates, MAX_RUNS) else None
    if packs:
        runs = [pack_of(plan, TACTICS, number, packs.size).plan for number in range(1, trials_wanted + 1)]
    else:
        runs = [TACTICS.variation(plan, number) for number in range(1, trials_wanted + 1)]
    with Trials(RUNNER, TACTICS, jobs, scratch) as trials:
        # A run that missed the sites counts too, which can only make the odds look worse.
        passed_trials = sum(not attempt.rule for attempt in trials.run(runs))
        passed_retests = 0
        for number in range(1, retests + 1):
            retest = Retest("", replace(plan, seed=plan.seed + number * SEEDS_APART), (), lambda *_: "")
            passed_retests += retest.run(trials, TACTICS, MAX_RUNS, lambda _: None).verdict == "PASS"
    chance = odds.chance_of_passing(rates, 0, 1) if packs else odds.chance_of_passing(rates, 1)
    return f"{passed_trials} of {trials_wanted} ({chance * trials_wanted:.1f}) | {passed_retests} of {retests}"


def time_retest(plan: Plan, system: str, source: Path, scratch: Path) -> str:
    """Run the command of the release in ``source``. Returns its processor time, with that of all its descendants."""
    file = scratch / "shrunk.json"
    file.write_bytes(encode_plan(plan))
    options = ["--system", system, "--jobs", "1", "--store", str(scratch), "--json"]
    package = "search" if (source / "harness/search").is_dir() else "reproducing"
    command = ["-c", TIMED_COMMAND.format(package=package), "retest", str(file), *options]
    done = run_python(source, command, capture_output=True)
    (result,) = json.loads(done.stdout)["plans"]
    return f"{float(done.stderr.split()[-1]):.1f} s, {result['variations']}, {result['verdict']}"


def rates_text(plan: Plan) -> str:
    rates = plan.reproducer
    assert rates is not None
    packs = f"{rates.packs.failed} of {rates.packs.runs} × {rates.packs.size}" if rates.packs else "none"
    unused = "" if odds.prefers_packs(rates, MAX_RUNS) else " (not used)"
    return f"{rates.failed} of {rates.variations} | {packs}{unused}"


@click.command(help=__doc__)
@click.argument("names", nargs=-1)
@click.option("--cases", type=Path, default=Path(__file__).with_name("cases.json"), help="Other bugs and plans.")
@click.option("--before", type=Path, help="The source of another release, to time its retest and this one.")
@click.option("--retests", default=4, help="Retests of each unfixed bug.")
@click.option("--trials", default=10, help="Further runs of each unfixed bug.")
@click.option("--plans", type=Path, help="Keep the measured plans in this directory, and reuse those that it has.")
@click.option("--jobs", default=2, help="Runs at a time, except in the timed retests.")
def main(
    names: tuple[str, ...], cases: Path, before: Path | None, retests: int, trials: int, plans: Path | None, jobs: int
) -> None:
    known = msgspec.json.decode(cases.read_bytes(), type=dict[str, Case])
    if unknown := set(names) - set(known):
        raise click.UsageError(f"no such case: {', '.join(unknown)}; there are {', '.join(known)}")
    click.echo("bug | variations failed | packs failed | runs passed (predicted) | retests passed | retest | before")
    for name in names or known:
        with tempfile.TemporaryDirectory(prefix="torture-odds-") as temporary:
            scratch = Path(temporary)
            file = (plans or scratch) / f"{name}.json"
            if not file.is_file():
                file.write_bytes(encode_plan(measured(known[name], jobs)))
            plan = load_plan(file)
            cells = [name, rates_text(plan), check_odds(plan, retests, trials, jobs, scratch)]
            if before is not None:
                cells += [time_retest(plan, known[name].fixed, source, scratch) for source in (ROOT, before)]
            click.echo(" | ".join(cells))


if __name__ == "__main__":
    main()
