"""The costly tests, each with its distance from the change and its cost."""

import io
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import redirect_stdout
from pathlib import Path
from typing import NamedTuple

import pytest

from harness.errors import UserError
from tools.selection.change import Change
from tools.selection.costs import Costs


class Candidate(NamedTuple):
    id: str
    distance: float | None
    """None if it does not reach the change."""
    cost_s: float
    position: int = 0
    """How many cases of the same test come before it."""


class _Collector:
    def __init__(self) -> None:
        self.ids: list[str] = []

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self.ids = sorted(item.nodeid for item in session.items)


def collect_costly_tests(root: Path) -> list[str]:
    """The ids of the tests that ``tests/sampling.py`` keeps out of the fixed set. Raises UserError."""
    collector = _Collector()
    with redirect_stdout(io.StringIO()) as output:
        code = pytest.main(["--collect-only", "-qq", "-m", "costly", str(root / "tests")], plugins=[collector])
    if code not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        raise UserError(f"pytest could not collect the tests:\n{output.getvalue()}")
    return collector.ids


def costly_tests(
    ids: Iterable[str], change: Change, distances: Mapping[str, float], costs: Costs
) -> Iterator[Candidate]:
    cases = Counter[str]()
    for test in sorted(ids):
        function = test.partition("[")[0]
        file, definition, *_ = function.split("::")
        distance = 0 if (file, definition) in change.new_definitions else distances.get(file)
        yield Candidate(test, distance, costs.of(test), cases[function])
        cases[function] += 1
