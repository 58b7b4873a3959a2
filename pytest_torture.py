"""The entry point of the pytest plugin. The fixture itself is ``harness.pytest_fixture.Torture``.

pytest imports this module in every project that shares the environment. It is outside ``harness``, and imports nothing
of it until a test asks for the fixture, because a project may have its own ``harness`` or ``reports`` package.
"""

from __future__ import annotations

from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from harness.pytest_fixture import Torture


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("torture")
    group.addoption(
        "--torture-duration", metavar="TIME", help="Duration of every run, such as 5m; overrides the tests."
    )
    group.addoption("--torture-seed", type=int, help="First seed of every test; overrides the tests.")
    group.addoption(
        "--torture-for",
        metavar="TIME",
        help="Real time for every torture.simulate(), such as 10m; overrides the tests.",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "torture(seeds=1, seed=None, duration=None): for tests with the fixture `torture`: the number of plans, the "
        "first seed, and the duration of each run.",
    )


def _imported_from(name: str) -> Path | None:
    """The directory or file that importing this name would load."""
    spec = find_spec(name)
    if spec is None:
        return None
    directories = list(spec.submodule_search_locations or ())
    return Path(directories[0] if directories else spec.origin or "")


@pytest.fixture
def torture(request: pytest.FixtureRequest) -> Torture:
    """Tests a system under faults: `torture("my_store.py", duration="20s")` or `torture.simulate(Store, runs=50)`."""
    for package in ("harness", "nemesis", "paxos_impl"):
        place = _imported_from(package)
        if place and place.resolve() != Path(__file__).resolve().with_name(package):
            pytest.fail(
                f"the fixture `torture` needs its own `{package}` package, but {place} hides it; rename yours, or run "
                "the `torture` command from the test",
                pytrace=False,
            )
    from harness.pytest_fixture import Torture

    return Torture(request)
