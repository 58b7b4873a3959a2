"""What each run costs a campaign's coordinator, early and late in one long campaign.

The coordinator, ledger and store are the real ones; the runs are made up (``synthetic_runs.py``).
"""

import itertools
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from pathlib import Path

import msgspec
import psutil

from benchmarks import synthetic_runs
from benchmarks.measure import Report, Table
from benchmarks.peers import PeerFailed
from harness.campaigns.build import Build
from harness.campaigns.coordinator import Coordinator, Work
from harness.campaigns.history import History
from harness.campaigns.ledger import Ledger
from harness.campaigns.memory import CampaignMemory
from harness.campaigns.shrink_budget import ShrinkBudget
from harness.campaigns.store import CampaignStore
from harness.campaigns.tally import CampaignState
from harness.campaigns.tasks import Task, seeds
from harness.campaigns.triage import Triage
from harness.campaigns.views import write_all_reports
from harness.failures.reproducing.runner import HANG_S, runner_for
from harness.runs.checking import index_store

RUNS = (10_000, 500_000)
QUICK_RUNS = (1000, 5000)
WINDOW = 400
"""How many runs are measured at each point."""
RUNS_PER_SKIPPING_COMMIT = 250
REPORT_SAMPLES = 3


class Cost(msgspec.Struct, frozen=True):
    runs: int
    median_ms: float
    mean_ms: float
    written_kb: float
    resident_mb: float
    documents_kb: float
    report_ms: float


LABELS = {
    "median_ms": "processor time per run, median (ms)",
    "mean_ms": "processor time per run, mean (ms)",
    "written_kb": "written per run (kB)",
    "resident_mb": "resident memory (MB)",
    "documents_kb": "size of the JSON documents (kB)",
    "report_ms": "processor time for the page and the store's index (ms)",
}


def report(quick: bool, say: Callable[[str], None]) -> Report:
    costs = []
    with tempfile.TemporaryDirectory(prefix="torture-") as store:
        for cost in measure(Path(store), QUICK_RUNS if quick else RUNS, WINDOW):
            say(f"run {cost.runs:,}: {cost.median_ms:.2f} ms")
            costs.append(cost)
    early, late = costs
    rows = []
    for field, label in LABELS.items():
        before, after = getattr(early, field), getattr(late, field)
        rows.append((label, f"{before:,.1f}", f"{after:,.1f}", f"{after / before:.2f} ×"))
    notes = (
        f"`python -m benchmarks coordinator`. Each column covers the {WINDOW} runs before it, which go through the "
        "coordinator's loop with a commit for each.",
        f"The other runs go through the same `Ledger.add`, but with one commit for {RUNS_PER_SKIPPING_COMMIT} runs.",
        f"A run has one episode, and reaches {synthetic_runs.SITES_PER_RUN} of {len(synthetic_runs.SITES)} sites in one "
        f"of {len(synthetic_runs.CONTEXTS)} contexts. One in {synthetic_runs.FAILS_ONE_IN} fails, as a known finding or "
        "as a duplicate. Nothing is shrunk.",
        "Each commit rewrites `sites.json`, so the cost is proportional to the number of sites that a program has.",
    )
    columns = ("coordinator", f"run {early.runs:,}", f"run {late.runs:,}", "ratio")
    return Report((Table("Cost of a run", columns, tuple(rows), notes),), {"costs": msgspec.to_builtins(costs)})


def measure(store: Path, points: Sequence[int], window: int) -> Iterator[Cost]:
    """Run one campaign, and measure the ``window`` runs before each of the points."""
    runner = runner_for("virtual")
    memory = CampaignMemory()
    workers = synthetic_runs.SyntheticWorkers()
    tasks = seeds("storm", 0, None)
    with closing(CampaignStore(store, "campaign", 0, runner)) as kept:
        kept.become_latest()
        triage = Triage(synthetic_runs.KNOWN, runner, kept, memory, ShrinkBudget(1, None, each_s=0))
        build = Build()
        ledger = Ledger("synthetic", runner, CampaignState(), kept, memory, triage, History([], build), build)
        for runs in points:
            _skip(ledger, workers, itertools.islice(tasks, runs - window - ledger.state.runs))
            yield _measure_window(ledger, workers, itertools.islice(tasks, window))


def _skip(ledger: Ledger, workers: synthetic_runs.SyntheticWorkers, tasks: Iterator[Task]) -> None:
    while batch := list(itertools.islice(tasks, RUNS_PER_SKIPPING_COMMIT)):
        for task in batch:
            ledger.add(task, workers.row(task))
        ledger.commit()
        ledger.publish()


def _measure_window(ledger: Ledger, workers: synthetic_runs.SyntheticWorkers, tasks: Iterator[Task]) -> Cost:
    process = psutil.Process()
    used_s: dict[int, float] = {}

    def note_time(state: CampaignState) -> None:
        used_s.setdefault(state.runs, time.process_time() - workers.processor_s)

    note_time(ledger.state)
    written_before = process.io_counters().write_chars
    work = Work(HANG_S, "", ledger.runner, ledger.store.scratch)
    Coordinator(tasks, ledger, lambda: workers, work, 1, False, False).run(note_time)
    written = process.io_counters().write_chars - written_before
    times_ms = [1e3 * (after - before) for before, after in itertools.pairwise(used_s.values())]
    directory = ledger.store.directory
    report_ms = min(_report_ms(directory) for _ in range(REPORT_SAMPLES))
    return Cost(
        runs=ledger.state.runs,
        median_ms=statistics.median(times_ms),
        mean_ms=statistics.fmean(times_ms),
        written_kb=written / len(times_ms) / 1e3,
        resident_mb=process.memory_info().rss / 1e6,
        documents_kb=sum(path.stat().st_size for path in directory.glob("*.json")) / 1e3,
        report_ms=report_ms,
    )


def _report_ms(directory: Path) -> float:
    """The work of `torture report`, and the reading that `torture list` does."""
    began_s = time.process_time()
    if warnings := write_all_reports(directory) + index_store(directory.parents[1]):
        raise PeerFailed("; ".join(warnings))
    return 1e3 * (time.process_time() - began_s)
