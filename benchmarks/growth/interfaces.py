"""One use of a feature, as a command line, as a Python script and as a pytest test."""

import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple

import harness

SCRIPT = """\
import sys

import harness

if __name__ == "__main__":
    result = harness.{feature}({arguments})
    print(result)
    sys.exit(getattr(result, "exit_code", 0))
"""
TEST = """\
def test_feature(torture):
    {method}({arguments})
"""
FIXTURE_METHODS = {"run": "torture", "simulate": "torture.simulate", "retest": "torture.retest"}


class Use(NamedTuple):
    feature: str
    """The name of the command, and of the function of the API."""
    options: Mapping[str, object]
    """The keyword arguments of that function."""
    targets: tuple[str, ...] = ()
    """The runs, files or commits that it works on."""

    def python_arguments(self) -> str:
        return ", ".join([*map(repr, self.targets), *(f"{name}={value!r}" for name, value in self.options.items())])


def _command_line(use: Use, folder: Path) -> list[str]:
    options = [f"--no-{name}" if value is False else f"--{name}={value}" for name, value in use.options.items()]
    return [str(Path(sys.executable).with_name("torture")), use.feature, *use.targets, *options]


def _script(use: Use, folder: Path) -> list[str]:
    (folder / "script.py").write_text(SCRIPT.format(feature=use.feature, arguments=use.python_arguments()))
    return [sys.executable, "script.py"]


def _test(use: Use, folder: Path) -> list[str]:
    text = TEST.format(method=FIXTURE_METHODS[use.feature], arguments=use.python_arguments())
    (folder / "test_feature.py").write_text(text)
    return [sys.executable, "-m", "pytest", "-q", "test_feature.py"]


INTERFACES: dict[str, Callable[[Use, Path], list[str]]] = {"cli": _command_line, "api": _script, "pytest": _test}
"""Each writes what it needs into the folder, and returns the command to run there."""


def interfaces_of(feature: str) -> tuple[str, ...]:
    """All through which users reach the feature."""
    if feature not in harness.__all__:
        return ("cli",)
    return tuple(INTERFACES) if feature in FIXTURE_METHODS else ("cli", "api")
