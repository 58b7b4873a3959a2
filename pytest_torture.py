"""The entry point of the pytest plugin. The fixture itself is ``harness.api.pytest_fixture.Torture``.

pytest imports this module in every project that shares the environment. It is outside ``harness``, and imports nothing
of it until a test asks for the fixture, because a project may have its own ``harness`` or ``reports`` package.
"""

import sys
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path
lazy from collections.abc import Sequence

import pytest

lazy from harness.api.pytest_fixture import Torture

_PACKAGES = ("harness", "nemesis", "paxos_impl", "reports")


class _WithoutRewriting:
    """Finds the harness's own modules before pytest does.

    pytest would rewrite the assertions in all packages of a plugin, which takes seconds and ignores their bytecode.
    """

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        package = name.partition(".")[0]
        if package not in _PACKAGES or not path:
            return None
        own_directory = Path(__file__).with_name(package)
        is_own = all(Path(directory).is_relative_to(own_directory) for directory in path)
        return PathFinder.find_spec(name, path) if is_own else None


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    finder = _WithoutRewriting()
    sys.meta_path.insert(0, finder)

    def remove_finder() -> None:
        sys.meta_path[:] = [other for other in sys.meta_path if other is not finder]

    early_config.add_cleanup(remove_finder)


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
    return Torture(request)
