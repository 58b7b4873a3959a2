"""Programs in virtual time: speed, exact replay, the cost of an intercepted call, and how runs scale."""

import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import harness
from benchmarks.children import Children
from benchmarks.measure import Report, Table
from benchmarks.peers import PeerFailed
from harness.backends.probe.abilities import why_no_virtual_time
from harness.errors import UserError
from harness.programs.virtual.messages import Program, Setup
from harness.programs.virtual.tracer_handle import Tracer
from harness.runs.execute import execute
from harness.runs.system_plan import PlanOptions, plan_for
from harness.stored.plans import load_plan
from nemesis.plan import SECOND

SYSTEMS = ("raft_kv", "etcd", "redis", "nats", "pysyncobj", "antietcd", "postgresql", "zookeeper")
SEEDS = int(os.environ.get("SEEDS", "4"))
RATE = 40.0
SECONDS = 10
CALLS = 200_000


def report(quick: bool, say: Callable[[str], None]) -> Report:
    if missing := why_no_virtual_time():
        raise PeerFailed(missing)
    rows, notes = [], []
    systems = SYSTEMS[:1] if quick else SYSTEMS
    for system in systems:
        say(system)
        try:
            rows.append(_replays(system, 1 if quick else SEEDS))
        except UserError as error:
            notes.append(f"{system} was not measured: {error}")
    notes.append(
        f"The default faults, {SECONDS} s of load at {RATE:g} operations a second. Speed is the median, with start-up."
    )
    notes.append("Every second replay runs beside two busy processes. Set SEEDS for more runs.")
    notes.append(
        "Idle time is nearly free, so a run that waits out a timeout looks fast. "
        "Compare revisions by processor time per run."
    )
    columns = ("system", "identical replays", "virtual s per processor s", "processor s per run", "calls per run")
    return Report((Table("speed and exact replay", columns, tuple(rows), tuple(notes)), _costs(quick, say)))


def _run(system: str, seed: int, seconds: int, store: Path) -> tuple[Path, dict[str, Any]]:
    plan = plan_for(PlanOptions(system=system, seed=seed, duration_ns=seconds * SECOND, rate=RATE, virtual=True))
    done = execute(plan, store, backend="virtual", adaptive=True, report=False)
    return done.directory, dict(done.results.environment)


def _replays(system: str, seeds: int) -> tuple[str, ...]:
    runs, same = [], 0
    for seed in range(seeds):
        with tempfile.TemporaryDirectory() as store, Children() as busy:
            directory, facts = _run(system, seed, SECONDS, Path(store))
            busy_processes = 2 if seed % 2 else 0
            for _ in range(busy_processes):
                busy.start([sys.executable, "-c", "while True: pass"], Path(os.devnull))
            again = execute(load_plan(directory / "plan.json"), Path(store), backend="virtual", report=False)
        same += again.results.environment["digest"] == facts["digest"]
        runs.append(facts)
    speed = statistics.median(facts["virtual_s"] / facts["processor_s"] for facts in runs)
    processor_s, calls = (statistics.median(facts[key] for facts in runs) for key in ("processor_s", "calls"))
    return system, f"{same} of {seeds}", f"{speed:.1f}", f"{processor_s:.1f}", f"{calls:,.0f}"


def _costs(quick: bool, say: Callable[[str], None]) -> Table:
    say("one call, longer runs, two jobs")
    rows = [("a call that the tracer answers", f"{_call_us(CALLS // (10 if quick else 1)):.1f} µs")]
    if not quick:
        with tempfile.TemporaryDirectory() as store:
            short_s, _ = _timed("raft_kv", SECONDS, Path(store))
            long_s, tracer_mb = _timed("raft_kv", 10 * SECONDS, Path(store))
            one_job_s = _campaign_s(1, Path(store))
            two_jobs_s = _campaign_s(2, Path(store))
        growth = f"{long_s / short_s:.1f} times the time; tracer {tracer_mb} MB"
        rows.append(("ten times the duration (raft_kv)", growth))
        rows.append(("two jobs against one (raft_kv)", f"{one_job_s / two_jobs_s:.2f} times the runs"))
    note = "With two jobs the search learns in another order and runs other plans, so that ratio is approximate."
    return Table("costs", ("what", "measured"), tuple(rows), () if quick else (note,))


def _timed(system: str, seconds: int, store: Path) -> tuple[float, int]:
    began = time.perf_counter()
    _, facts = _run(system, seed=0, seconds=seconds, store=store)
    return time.perf_counter() - began, facts["tracer_megabytes"]


def _campaign_s(jobs: int, store: Path) -> float:
    began = time.perf_counter()
    harness.simulate("raft_kv", runs=12, duration=f"{SECONDS}s", seed=0, jobs=jobs, store=store)
    return time.perf_counter() - began


def _call_us(count: int) -> float:
    """The cost of intercepting one system call. The tracer answers ``times``, and leaves ``getppid`` to the kernel."""
    return (_loop_s("times", count) - _loop_s("getppid", count)) / count * 1e6


def _loop_s(call: str, count: int) -> float:
    """The processor time of the tracer and of a program that makes this system call ``count`` times."""
    loop = f"import ctypes\ncall = ctypes.CDLL(None).{call}\nfor _ in range({count}): call(0)"
    command = (sys.executable, "-S", "-c", loop)
    program = Program(name="", command=command, environment={}, log="n1.1.log", user=0, group=0)
    with tempfile.TemporaryDirectory() as directory:
        for name in ("logs", "assertions"):
            Path(directory, name).mkdir()
        setup = Setup(
            seed=0,
            directory=directory,
            working_directory="/",
            nodes=(("n1", "10.77.0.1"),),
            log_events={},
            environment={},
            trace=(),
        )
        tracer = Tracer(())
        try:
            tracer.begin(setup)
            tracer.simulation.start(0, program)
            tracer.simulation.run(tracer.reply.now_ns + 1000 * SECOND, frozenset())
            return float(tracer.simulation.finish(f"{directory}/data")["processor_s"])
        finally:
            tracer.close()
