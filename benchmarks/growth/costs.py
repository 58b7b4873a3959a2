"""The processor time and the memory of a command, with all processes that it starts, and how they grow."""

import itertools
import math
import os
import subprocess
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import psutil

from benchmarks.children import Children
from harness.backends.isolation.namespaces import adopt_orphans
from harness.host import procfs

FACTOR = 10
LIMIT = 12
SAMPLE_EVERY_S = 0.05
SAMPLES_PER_MEMORY_SAMPLE = 3
LEAST_WORK_S = 0.3
LEAST_WORK_SHARE = 0.25
"""The usual work counts as at least that time, and this share of the baseline. Less would be lost in the noise."""
SLACK_MB = 25
"""So much work may fit into memory that start-up needs at another time, without raising the peak."""


class Cost(NamedTuple):
    processor_s: float
    memory_mb: float
    """The peak of the sum over all processes. A page that they share counts once."""


def measure(
    command: list[str], folder: Path, environment: Mapping[str, str], limit_s: float = math.inf
) -> tuple[Cost, int | None]:
    """Run the command in the folder, and return its cost and exit code. Its output goes to ``output.txt`` there.

    A command that uses more processor time than ``limit_s`` is killed, and has no exit code.

    The processes are sampled, because the kernel's sums for children omit those that nobody has waited for, such as a
    tracer. The caller must have no other children. It adopts those that outlive their parents.
    """
    adopt_orphans()
    spent_s: dict[int, float] = {}
    peak_bytes = 0
    is_over_limit = False
    log = folder / "output.txt"
    with Children() as children, log.open("a") as output:
        process = children.start(command, log, folder, stdin=subprocess.DEVNULL, stdout=output, env=environment)
        for sample in itertools.count():
            tree = procfs.descendants(os.getpid())
            if not tree:
                break
            spent_s |= _processor_times_s(tree)
            if sample % SAMPLES_PER_MEMORY_SAMPLE == 0:
                peak_bytes = max(peak_bytes, sum(map(_proportional_bytes, tree)))
            if is_over_limit := sum(spent_s.values()) > limit_s:
                _kill(tree)
            time.sleep(SAMPLE_EVERY_S)
            if process.poll() is not None:
                _reap_orphans()
    return Cost(sum(spent_s.values()), peak_bytes / 1e6), None if is_over_limit else process.returncode


def _processor_times_s(pids: list[int]) -> dict[int, float]:
    times_s = {}
    for pid in pids:
        with suppress(OSError):  # it has ended
            times_s[pid] = procfs.stat(pid).processor_s
    return times_s


def _proportional_bytes(pid: int) -> int:
    with suppress(psutil.NoSuchProcess, psutil.AccessDenied):  # the kernel denies access to a process that is ending
        return int(psutil.Process(pid).memory_full_info().pss)
    return 0


def _kill(pids: list[int]) -> None:
    for pid in pids:
        with suppress(psutil.NoSuchProcess):
            psutil.Process(pid).kill()


def _reap_orphans() -> None:
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG) != (0, 0):
            pass


def _usual_work_s(baseline: Cost, usual: Cost) -> float:
    return max(usual.processor_s - baseline.processor_s, LEAST_WORK_S, LEAST_WORK_SHARE * baseline.processor_s)


def hopeless_s(baseline: Cost, usual: Cost) -> float:
    """The processor time at which the tenfold work is far beyond the limit. A quadratic one could take all night."""
    return baseline.processor_s + 2 * LIMIT * _usual_work_s(baseline, usual)


class Growth(NamedTuple):
    """The costs of the smallest size, of that plus the usual work, and of that plus ten times the work.

    The ratios leave out the baseline, so that start-up hides nothing.
    """

    baseline: Cost
    usual: Cost
    tenfold: Cost

    @property
    def time_ratio(self) -> float:
        return (self.tenfold.processor_s - self.baseline.processor_s) / _usual_work_s(self.baseline, self.usual)

    @property
    def memory_ratio(self) -> float:
        usual_mb = max(0, self.usual.memory_mb - self.baseline.memory_mb)
        tenfold_mb = max(0, self.tenfold.memory_mb - self.baseline.memory_mb)
        return (tenfold_mb + SLACK_MB) / (usual_mb + SLACK_MB)

    @property
    def is_linear(self) -> bool:
        return max(self.time_ratio, self.memory_ratio) <= LIMIT
