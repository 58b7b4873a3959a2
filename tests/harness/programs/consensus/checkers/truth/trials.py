"""Checks one generated Paxos, as a modelled record or as a real program, and compares the verdict with the truth."""

import json
import random
import sys
from pathlib import Path
from typing import NamedTuple

from harness.api.continuing import starting_point
from harness.api.listener import Listener
from harness.api.planning import task_maker
from harness.programs.consensus.checkers import validity, votes
from harness.record.log_lines import Logs
from harness.record.rows import RecordedRun
from harness.runs.execute import execute
from nemesis.plan import SECOND
from tests.harness.programs.consensus.checkers.truth.modelled_kernel import START_NS, ModelledRun
from tests.harness.programs.consensus.checkers.truth.oracle import Truth, wrong_verdicts
from tests.harness.programs.consensus.checkers.truth.program import ONE_BY_ONE, PATTERNS, Style

SYSTEM = """
from harness import Consensus

class Generated(Consensus):
    roles = {roles}
    acceptors = 3
    restarts = ("a",)
    waived = ("catch-up", "progress")
    start_delay_s = 0.1
    recovery_s = 6
    learned, promised, accepted, submitted = {patterns}

    def command(self, node, cluster):
        name = "a" if {is_one_program} and node.role == "a" else node.name
        return [{python!r}, "-S", {kernel!r}, name, {seed}]
"""


class Trial(NamedTuple):
    style: Style
    truth: Truth
    rules: set[str]
    """Those that the checks have reported."""
    doubts: list[dict]

    @property
    def errors(self):
        causes = {doubt["cause"] for doubt in self.doubts}
        unfounded = [f"doubt without its cause: {cause}" for cause in sorted(causes - self.truth.possible_doubts())]
        return wrong_verdicts(self.truth, self.rules) + unfounded


def modelled(seed, directory):
    style = Style.generate(seed)
    is_real_time = seed % 7 == 0 and style.unit_s < 0.01 and style.printer not in ("buffer", "threads, unlocked")
    run = ModelledRun(style, is_real_time=is_real_time)
    case = run.case(directory)
    lines = [(time_ns - START_NS, text) for lines in run.lines.values() for time_ns, _, text in lines]
    return _trial(Truth(style, run.truth, lines, is_real_time=is_real_time), [votes.check(case), validity.check(case)])


def _trial(truth, checks):
    rules = {violation.rule for check in checks for violation in check.violations}
    return Trial(truth.style, truth, rules, [doubt for check in checks for doubt in check.stats.get("in_doubt", ())])


def real(seed, directory):
    style = Style.generate(seed)
    is_one_program = "a" in style.nodes
    system = directory / "system.py"
    system.write_text(
        SYSTEM.format(
            roles={"a": 1 if is_one_program else 3, "p": 2},
            patterns=tuple(PATTERNS.values()),
            is_one_program=is_one_program,
            python=sys.executable,
            kernel=str(Path(__file__).with_name("real_kernel.py")),
            seed=seed,
        )
    )
    options = {"faults": _faults(style), "duration": style.duration_s + 1, "seed": seed}
    given = starting_point(None, system, None, options, Listener()).given
    plan = task_maker(system, given, Listener(), backend="virtual")(seed).make_plan()
    execution = execute(plan, directory / "store", backend="virtual", report=False)  # without a trial, which may fail
    return _compared(style, execution.directory, execution.results.checks)


def _faults(style):
    rng = random.Random(f"faults {style.seed}")
    unit_ns = round(style.unit_s * SECOND)
    params = {"delay_ns": unit_ns, "jitter_ns": 3 * unit_ns, "way": "out"}
    faults = [{"kind": "delay", "target": "all", "at_ns": 0, "duration": "forever", "params": params}]
    if "relay" in style.printer or style.printer == "main process":
        faults.append(faults[0] | {"params": params | {"way": "within"}})
    if style.handling != ONE_BY_ONE:  # so that several requests overlap
        faults.append(faults[0] | {"kind": "slow_sync", "params": {"delay_ns": unit_ns}})
    event = rng.choice(("sent", "sent", "synced", "appended", "before file:sync *"))
    for number in rng.sample(range(4, 20), rng.choice((0, 2, 3))):
        kind = {"kind": "power", "params": {"unsynced": "lost"}} if rng.random() < 0.5 else {"kind": "kill"}
        faults.append(kind | {"target": "it", "trigger": f"{number}th role a {event}", "duration_ns": unit_ns})
    return faults


def _compared(style, directory, checks):
    faults = RecordedRun(directory).faults()
    started_ns = next(row.evidence["began_ns"] for row in faults if row.kind == "load")
    events = [
        {"time_ns": row.time_ns - started_ns, "event": "crash", "agent": "a" if "a" in style.nodes else node}
        for row in faults
        if row.edge == "begin" and row.kind in ("kill", "power")
        for node in row.targets
    ]
    lines = []
    for line in Logs(directory).lines:
        if line.text.startswith("{"):
            events.append({"time_ns": line.time_ns, **json.loads(line.text)})
        else:
            lines.append((line.time_ns, line.text))
    return _trial(Truth(style, events, lines), [check for check in checks if check.name in (votes.NAME, validity.NAME)])
