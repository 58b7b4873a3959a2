"""The runs that no seed changes: the revision's own tests, and those that look for a changed function that has not run."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

from harness.paxos.gate import arms
from harness.paxos.gate.sources import Scope
from harness.regression.aim import Choice
from harness.regression.samples import FIRST_SEED

TESTS = "tests/paxos_impl"
NEEDED_BY_TESTS = ("tests", "benchmarks", "docs", "pyproject.toml")
QUICK = "not slow and not nightly"
SLOW = "slow and not nightly"
QUICK_BATCHES = 3
SLOW_FILES_AT_ONCE = 3
"""Starting pytest takes a second or two."""

FixedRun = tuple[arms.Arm, Choice]


def quick_tests(tree: Path, scope: Scope) -> list[FixedRun]:
    files = list(_test_files(tree, scope))
    return [_batch(QUICK, files[first::QUICK_BATCHES]) for first in range(min(QUICK_BATCHES, len(files)))]


def slow_tests(tree: Path, scope: Scope) -> list[FixedRun]:
    files = [path for path, text in _test_files(tree, scope).items() if re.search(r"mark\.(slow|sampled)", text)]
    starts = range(0, len(files), SLOW_FILES_AT_ONCE)
    return [_batch(SLOW, files[start : start + SLOW_FILES_AT_ONCE]) for start in starts]


def one_of_each_source() -> Iterator[FixedRun]:
    for arm in (arms.SIMULATOR, arms.ORDERS, arms.FILES, arms.TOURS, arms.PROCESSES, arms.TCP):
        for seed, source in enumerate(arm.sources, FIRST_SEED):
            yield arm, Choice(source, FIRST_SEED if source in arms.SCENARIOS else seed)


def _batch(marks: str, files: list[str]) -> FixedRun:
    return arms.TESTS, Choice(shlex.join([marks, *files]), FIRST_SEED)


def _test_files(tree: Path, scope: Scope) -> dict[str, str]:
    """Path -> text. Those that probably cover the change come first. That guess decides only the order."""
    if not scope.is_in_system:
        return {}
    paths = sorted(str(file.relative_to(tree)) for file in (tree / TESTS).rglob("test_*.py"))
    paths = [path for path in paths if not path.startswith(f"{TESTS}/mutants/")]
    texts = {path: (tree / path).read_text(encoding="utf-8", errors="replace") for path in paths}
    names = {name for path in scope.files for name in Path(path).with_suffix("").parts}
    names.update(name for line in scope.lines for name in line.function.split("."))

    def relevance(path: str) -> tuple[bool, bool, int]:
        is_about_library = Path(path).parent != Path(TESTS)
        mentions = sum(name in texts[path] or name in path for name in names)
        runs_campaigns = "virtual_time" in texts[path]  # which takes as long as dozens of other tests
        return not runs_campaigns, is_about_library == scope.is_in_library, mentions

    return {path: texts[path] for path in sorted(paths, key=relevance, reverse=True)}
