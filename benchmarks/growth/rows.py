"""What is measured: a feature, and one dimension in which its work grows."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from benchmarks import checkers
from benchmarks.growth.interfaces import Use
from benchmarks.growth.projects import PROGRAMS, SYSTEM, commit_history, write_project
from harness.examples import my_store
from harness.foreign.histories.export import write_native

FAULTS_LAST_MS = 4000
CROWD_MS = 20_000
"""The virtual time that ``crowd.py`` gets."""
CALM: dict[str, object] = {"backend": "virtual", "faults": "none", "duration": "1s", "seed": 1}
VARIATIONS = 24
"""A retest refuses fewer, because they could not show a fix."""
RUN = "recorded"
"""The name of the folder with the run that a feature works on."""


class Row(NamedTuple):
    name: str
    unit: str
    least: int
    """The size of the baseline."""
    usual: int
    """How much is added to that size. It should cost at least ``costs.LEAST_WORK_SHARE`` of the baseline."""
    use: Callable[[int, Path], Use]
    """Gets a size, and an empty folder for its files."""
    nightly: tuple[str, ...]
    """The interfaces that are measured by default. They share nearly all code, so few rows need more than one."""
    recording: Callable[[int, Path], Use] | None = None
    """Records the run ``RUN`` for a size. That is not measured."""
    has_pictures: bool = False
    evidence: str = ""
    """For work that is too brief for a PASS: the output that shows that it was done. The exit code then does not count."""

    @property
    def feature(self) -> str:
        return self.name.partition("-")[0]


def _printing(instances: int = 2, ballots: int = 1, value_bytes: int = 8, lines: int = 0, last: str = "same") -> Use:
    system = f"{PROGRAMS / 'printing.py'} {instances} {ballots} {value_bytes} {lines} {last}"
    return Use("run", {"system": system} | CALM)


def _learning(nodes: int, folder: Path) -> Use:
    return Use("run", {"system": f"{PROGRAMS / 'learning.py'} 5000 0 8 0 same", "nodes": nodes} | CALM)


def _disagreement(instances: int, folder: Path) -> Use:
    return _printing(instances, last="other")


def _voting(tenths: int, folder: Path) -> Use:
    return Use("run", CALM | {"system": str(PROGRAMS / "voting.py"), "rate": 40, "duration": f"{tenths * 100}ms"})


def _built_in(seconds: int, folder: Path) -> Use:
    return Use("run", {"backend": "simulator", "faults": "kill", "duration": f"{seconds}s", "seed": 1})


def _calm_built_in(seconds: int, folder: Path) -> Use:
    """The number of generated faults is not proportional to the duration, and so neither is the work with them."""
    return Use("run", {"backend": "simulator", "faults": "none", "duration": f"{seconds}s", "seed": 1})


def _real_time(rate: int, folder: Path) -> Use:
    return Use(
        "run", {"system": my_store.__file__, "nodes": 1, "faults": "none", "duration": "4s", "rate": rate, "seed": 1}
    )


def _plan_file(folder: Path, duration_ms: int, kind: str = "", count: int = 0) -> str:
    """Write a plan with short faults on one node, evenly spread over that time."""
    step_ns = duration_ms * 1_000_000 // max(count, 1)
    faults = [
        {"kind": kind, "target": "agent:n1", "at_ns": number * step_ns, "duration_ns": step_ns // 2}
        for number in range(count)
    ]
    path = folder / "faults.json"
    path.write_text(json.dumps({"faults": faults, "duration_ns": (duration_ms + 100) * 1_000_000}))
    return str(path)


def _faults(count: int, folder: Path) -> Use:
    options = {"system": my_store.__file__, "plan": _plan_file(folder, FAULTS_LAST_MS, "pause", count), "rate": 10}
    return Use("run", options | {"backend": "virtual", "seed": 1})


def _in_process(system: str, plan: str, **options: object) -> Use:
    """A run of a plan file has no trial before it."""
    return Use("run", {"system": str(PROGRAMS / system), "plan": plan, "backend": "in-process", "seed": 1} | options)


def _in_process_duration(seconds: int, folder: Path) -> Use:
    return _in_process("voting.py", _plan_file(folder, seconds * 1000), rate=40)


def _in_process_nodes(nodes: int, folder: Path) -> Use:
    return _in_process("crowding.py datagrams 25000", _plan_file(folder, CROWD_MS), nodes=nodes)


def _in_process_restarts(count: int, folder: Path) -> Use:
    return _in_process("crowding.py nothing 0", _plan_file(folder, CROWD_MS, "kill", count), nodes=3)


def _crowd_of(what: str) -> Callable[[int, Path], Use]:
    return lambda count, folder: _in_process(f"crowding.py {what} {count}", _plan_file(folder, CROWD_MS))


def _campaign(runs: int, folder: Path) -> Use:
    """Its runs cost about the same, unlike those of the default strategy."""
    options = {"system": my_store.__file__, "faults": "none", "duration": "1s", "rate": 40}
    return Use("simulate", options | {"runs": runs, "jobs": 1, "seed": 1})


def _built_in_campaign(seconds: int, folder: Path) -> Use:
    return Use("simulate", {"strategy": "no-faults", "duration": f"{seconds}s", "runs": 1, "jobs": 1, "seed": 1})


def _history(operations: int, folder: Path) -> Use:
    write_native(folder / "history.jsonl", checkers.events(operations, keys=10))
    return Use("check", {}, ("history.jsonl",))


def _on_run(feature: str, **options: object) -> Callable[[int, Path], Use]:
    return lambda size, folder: Use(feature, options, (RUN,))


def _retest(instances: int, folder: Path) -> Use:
    return Use("retest", {"system": _printing(instances).options["system"], "runs": VARIATIONS, "jobs": 1}, (RUN,))


def _profile(seconds: int, folder: Path) -> Use:
    return Use("profile", {"faults": "pause", "on": "leader", "hold": f"{seconds}s", "jobs": 1})


def _project_with_bug(commits: int, folder: Path) -> Use:
    write_project(folder, last_value="other")
    return Use("run", {"system": SYSTEM} | CALM)


def _bisect(commits: int, folder: Path) -> Use:
    good = commit_history(folder, commits)
    return Use("bisect", {"plan": RUN, "build": "true", "odds": 10, "jobs": 1}, (good, "HEAD"))


def _gate(instances: int, folder: Path) -> Use:
    commit_history(folder, 1, instances)
    write_project(folder, instances, remark="harmless")
    return Use("gate", {"system": SYSTEM, "build": "true", "base": "HEAD", "budget": "1s", "seed": 1, "jobs": 1})


CLI, API, PYTEST = ("cli",), ("api",), ("pytest",)
ROWS = (
    Row("run-instances", "instances", 2, 1000, lambda size, _: _printing(instances=size), CLI),
    Row("run-ballots", "ballots", 1, 300, lambda size, _: _printing(ballots=size), API),
    Row("run-log-volume", "lines", 0, 15_000, lambda size, _: _printing(lines=size), PYTEST),
    Row("run-value-size", "bytes", 8, 20_000, lambda size, _: _printing(50, value_bytes=size), CLI),
    Row("run-nodes", "nodes", 1, 1, _learning, API),
    Row("run-faults", "faults", 1, 400, _faults, CLI),
    Row("run-duration", "tenths of a second", 10, 10, _voting, PYTEST),
    Row("run-built-in", "seconds", 1, 6, _built_in, CLI),
    Row("run-real-time", "operations a second", 20, 200, _real_time, CLI),
    Row("run-in-process-duration", "seconds", 1, 3, _in_process_duration, CLI),
    Row("run-in-process-nodes", "nodes", 1, 1, _in_process_nodes, CLI),
    Row("run-in-process-restarts", "restarts", 1, 150, _in_process_restarts, CLI),
    Row("run-in-process-threads", "threads", 1, 3000, _crowd_of("threads"), CLI),
    Row("run-in-process-connections", "connections", 1, 2500, _crowd_of("connections"), CLI),
    Row("run-in-process-watched", "descriptors", 1, 2500, _crowd_of("watched"), CLI),
    Row("simulate-runs", "runs", 1, 1, _campaign, CLI),
    Row("simulate-built-in", "seconds", 1, 10, _built_in_campaign, API + PYTEST),
    Row("check-history", "operations", 10, 80_000, _history, CLI + API),
    Row("check-built-in", "seconds", 1, 25, _on_run("check"), API, _calm_built_in),
    Row("report-built-in", "seconds", 1, 10, _on_run("report"), CLI, _built_in, has_pictures=True),
    Row("replay-instances", "instances", 2, 1000, _on_run("replay"), CLI + API, _disagreement),
    Row("explain-instances", "instances", 2, 1000, _on_run("explain"), CLI + API, _disagreement),
    Row(
        "shrink-instances",
        "instances",
        2,
        60,
        _on_run("shrink", budget=2, jobs=1, explain=False),
        CLI + API,
        _disagreement,
    ),
    Row(
        "retest-instances",
        "instances",
        2,
        100,
        _retest,
        CLI + API + PYTEST,
        _disagreement,
        evidence=f"0 of {VARIATIONS} variations failed",
    ),
    Row("bundle-instances", "instances", 2, 1000, _on_run("bundle"), CLI + API, _disagreement),
    Row("profile-duration", "seconds", 2, 5, _profile, CLI),
    Row("bisect-commits", "commits", 3, 2, _bisect, CLI, _project_with_bug),
    Row("gate-instances", "instances", 2, 1000, _gate, CLI, evidence="costs: steady load"),
)
