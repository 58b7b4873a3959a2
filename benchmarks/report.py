"""The report of a long run: how long it takes to build, how large it is, and how soon a browser shows it.

A real-time run records about 100,000 operations. Then `torture report` builds its page several times, each in a fresh
process, and a headless Chromium opens it. Opening is timed from the request until the second frame after the page has
loaded.
"""

import json
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from benchmarks.chromium import Browser
from benchmarks.measure import Report, Table, busy_share
from benchmarks.peers import PeerFailed

TORTURE = Path(sys.executable).with_name("torture")
SECONDS = 42
QUICK_SECONDS = 3
RUN = (
    "run",
    "--rate",
    "2500",
    "--clients",
    "64",
    "--mix",
    "read=0.5,write=0.5",
    "--faults",
    "kill,partition",
    "--seed",
    "1",
)
BUILDS = 3
OPENINGS = 5

Say = Callable[[str], None]


def report(quick: bool, say: Say) -> Report:
    with tempfile.TemporaryDirectory(prefix="report-") as scratch:
        run = record(Path(scratch), QUICK_SECONDS if quick else SECONDS)
        page = run / "report.html"
        operations = int(json.loads((run / "results.json").read_bytes())["counts"]["operations"])
        say(f"{operations:,} operations recorded and checked")
        busy = busy_share(0.5)
        before = _processor_seconds()
        builds = [build_s(run) for _ in range(1 if quick else BUILDS)]
        worked = (_processor_seconds() - before) / len(builds)
        say(f"torture report: {_spread(builds)} s, {worked:.1f} s of processor time, {page.stat().st_size:,} bytes")
        openings = opening_times_s(page, OPENINGS)
        size = page.stat().st_size
    rows = [
        _row("build: `torture report` in a fresh process", builds),
        ("size of report.html", f"{size / 1e6:.2f} MB", ""),
    ]
    notes = [
        f"{operations:,} operations: `torture {' '.join(RUN)} --duration {QUICK_SECONDS if quick else SECONDS}s`.",
        f"CPUs busy before: {busy:.0%}. A build took {worked:.1f} s of processor time.",
    ]
    if openings:
        say(f"opened in {_spread(openings)} s")
        rows.append(_row("open in headless Chromium, until painted", openings))
    else:
        notes.append("Chromium is not installed (Debian package `chromium`), so opening was not timed.")
    table = Table("The report of a long run", ("what", "median", "range"), tuple(rows), tuple(notes))
    numbers = {
        "operations": operations,
        "build_s": builds,
        "build_processor_s": worked,
        "bytes": size,
        "open_s": openings,
    }
    return Report((table,), numbers)


def _processor_seconds() -> float:
    """The processor time of all child processes that have ended."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def record(store: Path, seconds: int) -> Path:
    """Make a run of this length, and return its directory. Raises PeerFailed if it has no results."""
    done = subprocess.run(
        [TORTURE, *RUN, "--duration", f"{seconds}s", "--store", store, "--json"], stdout=subprocess.PIPE, check=False
    )
    runs = [path.parent for path in store.glob("*/*/results.json")]
    if len(runs) != 1:
        raise PeerFailed(f"torture run ended with code {done.returncode} and without results")
    return runs[0]


def build_s(run: Path) -> float:
    """Seconds that `torture report` takes."""
    began = time.perf_counter()
    subprocess.run([TORTURE, "report", run, "--json"], check=True, stdout=subprocess.DEVNULL)
    return time.perf_counter() - began


def opening_times_s(page: Path, times: int) -> list[float]:
    """The seconds until the page is painted, for each of ``times`` loads; empty if Chromium is not installed."""
    program = shutil.which("chromium")
    if program is None:
        return []
    with tempfile.TemporaryDirectory(prefix="chromium-", ignore_cleanup_errors=True) as profile:
        browser = Browser(program, Path(profile))
        try:
            return [_open(browser, page) for _ in range(times)]
        finally:
            browser.close()


def _open(browser: Browser, page: Path) -> float:
    began = time.perf_counter()
    browser.open(page)
    return time.perf_counter() - began


def _row(what: str, seconds: Sequence[float]) -> tuple[str, ...]:
    return what, f"{statistics.median(seconds):.2f} s", f"{_spread(seconds)} s"


def _spread(seconds: Sequence[float]) -> str:
    return f"{min(seconds):.2f} to {max(seconds):.2f}"
