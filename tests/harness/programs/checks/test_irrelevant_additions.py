"""Something irrelevant never turns a FAIL into a PASS: each guilty twin of an excuse, with generated additions.

``tests/harness/runs/test_irrelevant_faults.py`` does the same with real programs, and
``tests/harness/conformance/test_backlogs.py`` with ignored fields.
"""

import random

import pytest

from harness.backends.exits import EXIT_OUTPUT_LINES
from harness.record.excuses import voiding
from tests.harness.programs.checks.recordings import ZERO_NS, Run
from tests.harness.programs.checks.test_excuses import EDGES, exits

ROUTINE_LINES = (
    "INFO checksum verified",
    "DEBUG page cache: 12 hits",
    "level=info msg=connected peers=2",
    "INFO counters: EIO=0 ENOSPC=0",
    "parsed the cluster's settings",
)


def period(rng):
    start = rng.uniform(0.1, 1.4)
    return start, rng.uniform(start, 19)


def fault_without_effect(run, rng):
    run.fault(rng.choice(["partition", "drop", "delay", "io_error", "disk_full"]), *period(rng), "n2")
    run.rows[-1].evidence.update(messages=0, dropped=0, met={"n2": 0})


def more_load(run, rng):
    run.fault("surge", *period(rng), rng.choice(["n1", "n2"]))


def fault_on_a_node_that_it_never_talks_to(run, rng):
    kinds = ["kill", "pause", "slow_sync", "io_error", "clock_jump"]
    if not any(fault.kind in ("corrupt", "wipe") for fault in run.faults):  # two damaged nodes are a majority
        kinds.append("corrupt")
    run.fault(rng.choice(kinds), *period(rng), "n1")
    run.wire(["message", ZERO_NS, ZERO_NS, "n2", "n3", 2, "hi"])
    for row in run.rows:
        if row.kind == "exit":
            row.evidence.setdefault("contacts", {})


def routine_log_lines(run, rng):
    """The node prints them all the time, and so also around its last words."""
    text = rng.choice(ROUTINE_LINES)
    for row in (row for row in run.rows if row.kind == "exit"):
        node = row.targets[0]
        after = [text] * rng.choice([0, 1, EXIT_OUTPUT_LINES])
        log = run.directory / "logs" / f"{node}.1.log"
        log.write_text(f"{0:9.3f} {text}\n{log.read_text()}")
        for line in after:
            run.log((row.time_ns - ZERO_NS) / 1e9, node, line)
        row.evidence["said"] = "\n".join([text, row.evidence["said"], *after][-EXIT_OUTPUT_LINES:])


def errors_of_another_node(run, rng):
    for second in range(20):
        run.log(second + rng.random(), "n3", rng.choice(["error: bad checksum", "I/O error", "lease expired"]))


ADDITIONS = (
    fault_without_effect,
    more_load,
    fault_on_a_node_that_it_never_talks_to,
    routine_log_lines,
    errors_of_another_node,
)
SEEDS = [pytest.param(seed, marks=pytest.mark.nightly if seed else pytest.mark.slow) for seed in range(6)]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("addition", ADDITIONS)
def test_guilty_twins_never_pass(tmp_path, addition, seed):
    hidden = []
    for edge in EDGES:
        _, _, scenario, _, beyond, system = edge.values
        run = Run(tmp_path / edge.id, system)
        scenario(run, beyond)
        addition(run, random.Random(f"{edge.id} {seed}"))
        results = run.results()
        excuses = [excuse.rule for excuse in results.excused]
        if not results.violations and not voiding(results.excused):
            hidden.append(f"{edge.id}: {excuses}")
    assert not hidden, "\n".join(hidden)


@pytest.mark.parametrize("repeats", [1, EXIT_OUTPUT_LINES, 50])
@pytest.mark.parametrize("error", ["StopIteration", "Stale: ballot 3"])
@pytest.mark.parametrize("routine", ROUTINE_LINES)
def test_routine_lines_do_not_excuse_an_uncaught_error_at_a_start(tmp_path, routine, error, repeats):
    run = Run(tmp_path / "run")
    run.log(0, "n2", routine)
    run.fault("kill", 1, 2, "n2")
    run.fault("partition", 1, 15, "n2")
    for line in ("Traceback (most recent call last):", '  File "a.py", line 1, in <module>', error):
        run.log(2.1, "n2", line)
    exits(run, 2.1, "\n".join([routine] * repeats))
    results = run.results()
    assert results.violations or voiding(results.excused)
