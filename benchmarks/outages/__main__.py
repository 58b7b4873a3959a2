"""`python -m benchmarks.outages [--before COMMIT] [--plans N]`: the outages in simulated plans of `make torture`.

Each revision generates and simulates its own plans. The working tree's code then measures all the records, so both
revisions are held to one definition.
"""

import shutil
import zlib
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import click
from rich.console import Console

from benchmarks.children import ROOT
from benchmarks.measure import Report, Table
from benchmarks.show import print_report
from harness.checkers.case import Case
from harness.checkers.recorded.availability import service_level_of
from harness.devtools.revisions import checked_out, run_python
from harness.errors import UserError
from harness.host.temporary import TemporaryDirectory
from harness.record import outage_causes
from harness.record.rows import RecordedRun
from harness.regression.repository import Repository
from harness.stored.plans import load_plan
from nemesis.plan import Plan

CACHE = ROOT / "build" / "outages"
RECORDER = Path(__file__).with_name("record.py")
AVOIDABLE = "avoidable outage"
TIMEOUTS = ("heartbeat_ns", "election_timeout_ns", "retransmit_ns", "client_retry_ns", "operation_timeout_ns")


class Measured(NamedTuple):
    plan: Plan
    times_ns: dict[str, int]
    """The name of a row of the table -> its time."""
    due: int
    served: int


def simulate(tree: Path, seeds: Sequence[int], directory: Path, jobs: int) -> None:
    """Record a run for each seed in ``directory``, with the code in ``tree``."""

    def run(share: Sequence[int]) -> int:
        return run_python(tree, [RECORDER, directory.absolute(), *share], cwd=tree).returncode

    with ThreadPoolExecutor(jobs) as pool:
        if any(pool.map(run, [seeds[job::jobs] for job in range(jobs)])):
            raise click.ClickException(f"the code in {tree} could not simulate the plans; see the message above")


def measure(directory: Path) -> Measured:
    plan = load_plan(directory / "plan.json")
    level = service_level_of(Case(RecordedRun(directory), plan))
    no_majority_ns, avoidable_ns = level.blame_ns(level.overall)
    totals_ns = level.totals_ns(level.overall)
    causes_ns = {f"  {outage_causes.LABELS[cause]}": totals_ns[cause] for cause in outage_causes.AVOIDABLE}
    times_ns = {AVOIDABLE: avoidable_ns, **causes_ns, "without a majority": no_majority_ns}
    return Measured(plan, times_ns, level.due, level.served)


def measure_commit(name: str, seeds: Sequence[int], jobs: int) -> list[Measured]:
    recorder = zlib.crc32(RECORDER.read_bytes())
    directory = CACHE / f"{Repository(ROOT).commit(name).hash}-{recorder:08x}"
    if missing := [seed for seed in seeds if not (directory / str(seed)).exists()]:
        with checked_out(name, ROOT) as revision:
            simulate(revision.tree, missing, directory, jobs)
    return [measure(directory / str(seed)) for seed in seeds]


def measure_working_tree(seeds: Sequence[int], jobs: int, keep: Path | None) -> list[Measured]:
    with TemporaryDirectory() as scratch:
        simulate(ROOT, seeds, scratch, jobs)
        if keep is not None:
            shutil.copytree(scratch, keep)
        return [measure(scratch / str(seed)) for seed in seeds]


def require_same_conditions(before: Plan, now: Plan) -> None:
    same_timeouts = all(getattr(before.timing, name) == getattr(now.timing, name) for name in TIMEOUTS)
    if not same_timeouts or (before.faults, before.workload) != (now.faults, now.workload):
        raise click.ClickException(f"seed {now.seed}: the two revisions generate different faults, loads or timeouts")


def totals(columns: dict[str, list[Measured]]) -> Table:
    sums: list[Counter[str]] = [Counter() for _ in columns]
    for total, runs in zip(sums, columns.values(), strict=True):
        for run in runs:
            total.update(run.times_ns)
    rows = [
        (name, *(_seconds(total[name]) for total in sums)) for name in sums[0] if any(total[name] for total in sums)
    ]
    shares = [sum(run.served for run in runs) / sum(run.due for run in runs) for runs in columns.values()]
    rows.append(("operations served", *(f"{share:.1%}" for share in shares)))
    notes = []
    if len(sums) == 2 and sums[0][AVOIDABLE]:
        notes.append(f"The avoidable outage is {sums[1][AVOIDABLE] / sums[0][AVOIDABLE]:.2f} times what it was.")
    plans = len(next(iter(columns.values())))
    return Table(f"Outages in {plans} simulated plans of `make torture`", ("", *columns), tuple(rows), tuple(notes))


def by_seed(columns: dict[str, list[Measured]]) -> Table:
    rows = [
        (str(runs[0].plan.seed), *(_seconds(run.times_ns[AVOIDABLE]) for run in runs))
        for runs in zip(*columns.values(), strict=True)
    ]
    return Table("Avoidable outage of each plan", ("seed", *columns), tuple(rows))


def _seconds(time_ns: int) -> str:
    return f"{time_ns / 1e9:.2f} s"


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--before", metavar="COMMIT", help="Also measure this revision. Its runs are cached in build/outages.")
@click.option("--plans", type=click.IntRange(1), default=40, show_default=True, help="The number of plans.")
@click.option("--seed", type=click.IntRange(0), default=0, show_default=True, help="The seed of the first plan.")
@click.option("--jobs", type=click.IntRange(1), default=1, show_default=True, help="Simulations at a time.")
@click.option("--each", is_flag=True, help="Also list the avoidable outage of each plan.")
@click.option("--keep", type=click.Path(path_type=Path), help="Keep the working tree's runs in this new directory.")
def main(before: str | None, plans: int, seed: int, jobs: int, each: bool, keep: Path | None) -> None:
    """Simulate 50 s of the fault episodes of `torture run` for each plan, and add up their outages."""
    if keep is not None and keep.exists():
        raise click.UsageError(f"--keep {keep}: this exists already; name a new directory")
    seeds = range(seed, seed + plans)
    columns = {}
    try:
        if before is not None:
            columns[before] = measure_commit(before, seeds, jobs)
    except UserError as error:
        raise click.UsageError(str(error)) from None
    columns["working tree"] = measure_working_tree(seeds, jobs, keep)
    for runs in zip(*columns.values(), strict=True):
        require_same_conditions(runs[0].plan, runs[-1].plan)
    tables = (by_seed(columns), totals(columns)) if each else (totals(columns),)
    print_report(Report(tables), Console())


if __name__ == "__main__":
    main()
