"""Sizes: a state of one million keys at full load, and killed leaders with large values and other work on the machine.

A *pause* is a time without a reply to any client. *Leaderships* counts how often a node completed phase 1.
"""

import itertools
import os
import statistics
import subprocess
import sys
import tempfile
from bisect import bisect
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec
import psutil

from benchmarks.failover import kill_plan
from benchmarks.measure import Report, Table, busy_share
from benchmarks.peers import PeerFailed
from harness.paxos.runners import in_real_time
from harness.record.agent_events import agent_events
from harness.record.rows import RecordedRun
from harness.runs.progress import Status
from harness.runs.run import record_run
from nemesis.plan import SECOND, Cluster, Deployment, Plan, Workload
from paxos_impl.state.sessions import StateImage
from paxos_impl.storage.log import EMPTY_CHECKPOINT, checkpoint_name, frame_in_pieces

KEYS = 1_000_000
QUICK_KEYS = 50_000
VALUE_BYTES = 100
SECONDS = 60
QUICK_SECONDS = 5
KILLS = 40
QUICK_KILLS = 3
CLIENTS = 256
LARGE_VALUE_BYTES = 4096
BUSY_PROCESSES = 3
PERIOD_NS = 2 * SECOND
_BUSY = "while True: pass"


def report(quick: bool, say: Callable[[str], None]) -> Report:
    return Report((_large_state(quick, say), _killed_leaders(quick, say)))


# -- a large state ----------------------------------------------------------------------------------------------------


def _large_state(quick: bool, say: Callable[[str], None]) -> Table:
    keys, seconds = (QUICK_KEYS, QUICK_SECONDS) if quick else (KEYS, SECONDS)
    plan = in_real_time(load_plan(seconds, keys))
    plan = msgspec.structs.replace(plan, duration_ns=round(plan.duration_ns / plan.timing.scale))
    busy, peaks = busy_share(0.5), Peaks()
    with _recorded(plan, peaks, lambda data: fill(data, plan, keys)) as record:
        answers_ns = _answers_ns(record)
        steps = sum((events.counts for events in agent_events(record, "trace").values()), Counter[str]())
    leaders, snapshots = steps["leader"], steps["snapshot"]
    if len(answers_ns) < 2:
        raise PeerFailed("sizes: nobody was served")
    pause_ms = max(later - before for before, later in itertools.pairwise(answers_ns)) / 1e6
    rate = len(answers_ns) * 1e9 / (answers_ns[-1] - answers_ns[0])
    say(f"{keys:,} keys: {leaders} leaderships, longest pause {pause_ms:.0f} ms")
    return Table(
        "A large state, no fault",
        (
            "keys",
            "bytes each",
            "seconds",
            "replies per second",
            "snapshots",
            "leaderships",
            "longest pause",
            *Peaks.COLUMNS,
            "CPUs busy before",
        ),
        (
            (
                f"{keys:,}",
                str(VALUE_BYTES),
                str(seconds),
                f"{rate:,.0f}",
                str(snapshots),
                str(leaders),
                f"{pause_ms:.0f} ms",
                *peaks.cells(),
                f"{busy:.0%}",
            ),
        ),
        ("Three replicas start with that state on disk; 64 clients, each with one write in flight.",),
    )


def load_plan(seconds: int, keys: int = KEYS) -> Plan:
    workload = Workload(clients=64, rate=0.0, keys=keys, mix={"write": 1.0}, value_bytes=VALUE_BYTES)
    return Plan(name="large-state", duration_ns=seconds * SECOND, final_power_cut=False, workload=workload, faults=())


def fill(data: Path, plan: Plan, keys: int) -> None:
    """Give each replica a checkpoint with this many keys, as if it had written them earlier."""
    state = {f"key{number}": f"{number:0{VALUE_BYTES}}" for number in range(keys)}
    image = msgspec.msgpack.encode(StateImage(1, 0, state, {}))
    checkpoint = msgspec.structs.replace(EMPTY_CHECKPOINT, slot=1, state=image, floor=1, commit=1)
    for name in names(plan):
        (data / name).mkdir(parents=True)
        with (data / name / checkpoint_name(1)).open("wb") as file:
            file.writelines(frame_in_pieces(checkpoint))
            os.fsync(file.fileno())


# -- killed leaders ---------------------------------------------------------------------------------------------------


def _killed_leaders(quick: bool, say: Callable[[str], None]) -> Table:
    kills = QUICK_KILLS if quick else KILLS
    return Table(
        "Killed leaders, large values, a busy machine",
        ("deployment", "served again", "election timeout", "median (timeouts)", "maximum", *Peaks.COLUMNS),
        (_killed_leaders_of("collapsed", kills, say), _killed_leaders_of("classic", kills, say)),
        (
            f"{CLIENTS} clients write values of {LARGE_VALUE_BYTES:,} bytes to 1,000 keys, "
            f"beside {BUSY_PROCESSES} busy processes.",
            "The figure for each kill is the longest pause before the next kill, so it includes repeated elections.",
        ),
    )


def _killed_leaders_of(deployment: Deployment, kills: int, say: Callable[[str], None]) -> tuple[str, ...]:
    workload = Workload(clients=CLIENTS, rate=0.0, keys=1000, mix={"write": 1.0}, value_bytes=LARGE_VALUE_BYTES)
    plan = msgspec.structs.replace(in_real_time(kill_plan(kills, workload, PERIOD_NS)), cluster=Cluster(deployment))
    timeout_ns = round(plan.timing.election_timeout_ns * plan.timing.scale)
    peaks = Peaks()
    with _busy_processes(BUSY_PROCESSES), _recorded(plan, peaks) as record:
        kills_ns = [one.time_ns for one in record.faults() if (one.kind, one.edge) == ("kill", "begin")]
        waits_ns = longest_pauses_ns(kills_ns, _answers_ns(record), round(PERIOD_NS * plan.timing.scale))
    if not waits_ns:
        raise PeerFailed("sizes: nobody was served after a kill")
    median = statistics.median(waits_ns) / timeout_ns
    most = max(waits_ns) / timeout_ns
    say(f"killed leaders, {deployment}: median {median:.2f} election timeouts, most {most:.2f}")
    served = f"{len(waits_ns)} of {kills}"
    return deployment, served, f"{timeout_ns / 1e6:.0f} ms", f"{median:.2f}", f"{most:.2f}", *peaks.cells()


def longest_pauses_ns(kills_ns: Sequence[int], answers_ns: Sequence[int], period_ns: int) -> list[int]:
    """For each kill, the longest gap between two replies that ends within ``period_ns``.

    A kill without a reply in the second half of its period is omitted, because the cluster did not recover from it.
    """
    longest = []
    for kill_ns in kills_ns:
        times_ns = answers_ns[max(0, bisect(answers_ns, kill_ns) - 1) : bisect(answers_ns, kill_ns + period_ns)]
        if len(times_ns) > 1 and times_ns[-1] > kill_ns + period_ns // 2:
            longest.append(max(later - before for before, later in itertools.pairwise(times_ns)))
    return longest


# -- both -------------------------------------------------------------------------------------------------------------


class Peaks:
    """The peak memory of any process of the run, and the peak disk use of any node, sampled once a second."""

    COLUMNS = ("peak memory", "peak disk use")

    def __init__(self) -> None:
        self.memory_bytes = self.disk_bytes = self._next_ns = 0

    def sample(self, status: Status) -> None:
        if status.phase != "torture" or status.elapsed_ns < self._next_ns:
            return
        self._next_ns = status.elapsed_ns + SECOND
        with suppress(psutil.NoSuchProcess, FileNotFoundError):  # a process or file may vanish meanwhile
            for process in psutil.Process().children(recursive=True):
                self.memory_bytes = max(self.memory_bytes, process.memory_info().rss)
            for folder in (status.directory / "data").iterdir():
                self.disk_bytes = max(self.disk_bytes, sum(file.stat().st_size for file in folder.iterdir()))

    def cells(self) -> tuple[str, str]:
        return f"{self.memory_bytes / 1e6:.0f} MB", f"{self.disk_bytes / 1e6:.0f} MB"


def _answers_ns(record: RecordedRun) -> list[int]:
    return sorted(operation.time_ns for operation in record.history() if operation.type == "ok")


def names(plan: Plan) -> list[str]:
    return [f"r{node}" for node in range(plan.cluster.nodes)]


@contextmanager
def _recorded(plan: Plan, peaks: Peaks, prepare: Callable[[Path], None] | None = None) -> Iterator[RecordedRun]:
    with tempfile.TemporaryDirectory(prefix="paxos-benchmark-", ignore_cleanup_errors=True) as store:
        ran = record_run(plan, Path(store), prepare=prepare, progress=peaks.sample)
        if ran.errors or ran.interrupted:
            raise PeerFailed(f"sizes: {'; '.join(ran.errors) or 'interrupted'}")
        yield RecordedRun(ran.directory)


@contextmanager
def _busy_processes(count: int) -> Iterator[None]:
    """Run ``count`` processes that spin, to compete with the cluster for the CPUs."""
    running = [subprocess.Popen([sys.executable, "-c", _BUSY]) for _ in range(count)]
    try:
        yield
    finally:
        for process in running:
            process.kill()
        for process in running:
            process.wait()
