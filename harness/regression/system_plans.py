"""The gate's plans for a user's system.

Each plan has one fault, unless the system excludes them all, followed by time to recover.
Times are fixed, because a plan that adapted to the system would
hide a slowdown. The file names neither the system nor its timeouts, so the gate always measures the current system
file.
"""

import re
from collections.abc import Collection
from pathlib import Path
from typing import Any

import msgspec

from harness.host.ownership import write_generated
from harness.runs.system_plan import run_name
from harness.system_kind import kind_for
from nemesis.draws import between, stream
from nemesis.plan import MILLISECOND, SECOND, Plan

PLANS = 40
DURATION_NS = 8 * SECOND
KINDS = ("kill", "partition", "pause", "power")
RATE = 100.0


def default_files(system: str) -> tuple[Path, Path]:
    """Where a system's plans and baseline are kept, below the working directory."""
    folder = Path("baselines", run_name(system))
    return folder / "plans.jsonl", folder / "metrics.json"


def write_system_plans(path: Path, base: Plan, duration_ns: int = DURATION_NS) -> list[str]:
    """Returns warnings. Raises NotReplaced for a file of the user's."""
    lines = [msgspec.json.encode(system_plan(seed, base, duration_ns)) for seed in range(PLANS)]
    return write_generated(path, b"\n".join(lines) + b"\n", _has_generated_seeds, "--plans")


def _has_generated_seeds(path: Path) -> bool:
    lines = path.read_bytes().splitlines()
    return len(lines) == PLANS and all(re.search(rb'"seed":%d\b' % seed, line) for seed, line in enumerate(lines))


def system_plan(seed: int, base: Plan, duration_ns: int, excluded: Collection[str] = ()) -> dict[str, Any]:
    """The fault hits the leader, or a random node if the system has none, and lasts for half of the run.

    ``excluded`` has further kinds to leave out.
    """
    if own_fields := kind_for(base).recovery_fields(base, seed, duration_ns):
        return own_fields
    possible = [kind for kind in KINDS if base.cluster.nodes > 1 or kind != "partition"]
    kinds = [kind for kind in possible if kind not in excluded and kind_for(base).tolerates(base, kind)]
    duration_ms = duration_ns // MILLISECOND
    return {
        "seed": seed,
        "duration": f"{duration_ms}ms",
        "final_power_cut": False,
        "workload": {"rate": RATE, "pinned": True},  # unpinned, recovery would measure how long clients block
        "faults": [_fault(kinds[seed % len(kinds)], seed, duration_ms)] if kinds else [],
    }


def _fault(kind: str, seed: int, duration_ms: int) -> dict[str, Any]:
    at_ms = between(stream(f"{seed}/gate"), duration_ms // 8, duration_ms // 4)
    fault: dict[str, Any] = {"kind": kind, "target": "leader", "at": f"{at_ms}ms", "duration": f"{duration_ms // 2}ms"}
    if kind == "partition":
        fault["params"] = {"shape": "isolate"}
    return fault
