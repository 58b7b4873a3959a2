"""`python -m benchmarks.mutation`: does a quick test fail for each small edit of the code that verdicts rest on?"""

import gc
import random
import re
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import click
import pytest
from hypothesis import Phase, settings

from benchmarks.mutation import scope
from benchmarks.mutation.edits import Mutant
from benchmarks.mutation.trials import Trials, observe


class MutationPlugin:
    """Takes over from pytest once it has collected the tests."""

    def __init__(self, mutants: list[Mutant], budget_s: float) -> None:
        self._mutants = mutants
        self._budget_s = budget_s
        self._has_failed = False
        self.survivors: list[Mutant] = []

    def pytest_sessionstart(self) -> None:
        settings.register_profile("no shrinking", settings.default, phases=(Phase.explicit, Phase.generate))
        settings.load_profile("no shrinking")

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        if call.excinfo is not None and not call.excinfo.errisinstance(pytest.skip.Exception):
            self._has_failed = True

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self) -> tuple[str, str, str]:
        return "", "", ""

    @pytest.hookimpl(tryfirst=True, optionalhook=True)
    def pytest_timeout_set_timer(self) -> bool:
        """The trials have much shorter limits, which need the same timer."""
        return True

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        paths = {mutant.path for mutant in self._mutants}
        checks = [observe(item.nodeid, partial(self._passes, item), paths) for item in session.items]
        gc.freeze()
        trials = Trials(checks, self._budget_s)
        for mutant in self._mutants:
            failed = trials.first_failure(mutant)
            if failed is None:
                self.survivors.append(mutant)
                click.echo(f"SURVIVED  {_label(mutant)}")
            else:
                click.echo(f"caught    {_label(mutant)}  ({failed.name})")
        return True

    def _passes(self, item: Any) -> bool:
        self._has_failed = False
        item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
        return not self._has_failed


def _label(mutant: Mutant) -> str:
    return f"{mutant.path}:{mutant.lines.start}  {mutant.name}"


def _survivors(mutants: list[Mutant], tests: Sequence[str], budget_s: float) -> list[Mutant]:
    plugin = MutationPlugin(mutants, budget_s)
    options = ["-qq", "--tb=no", "--assert=plain", "-p", "no:cacheprovider", "-m", "not slow and not nightly"]
    if pytest.main([*options, *tests], plugins=[plugin]) != pytest.ExitCode.OK:
        sys.exit(2)
    return plugin.survivors


@click.group(help=__doc__)
def main() -> None:
    pass


@main.command()
@click.argument("pattern", default="")
@click.option("--area", "areas", type=click.Choice(list(scope.AREAS)), multiple=True, help="[default: all]")
@click.option("--sample", type=click.IntRange(min=1), help="Try only so many random mutants, and list the survivors.")
@click.option("--seed", default=0, show_default=True, help="For --sample.")
@click.option("--floor", default=0, show_default=True, help="With --sample: fail if fewer are caught or harmless.")
@click.option("--test", "tests", type=click.Path(exists=True), multiple=True, help="Instead of the areas' tests.")
@click.option("--budget", "budget_s", default=30.0, show_default=True, help="Processor seconds for each mutant.")
def run(
    pattern: str,
    areas: tuple[str, ...],
    sample: int | None,
    seed: int,
    floor: int,
    tests: tuple[str, ...],
    budget_s: float,
) -> None:
    """Try the mutants whose files or names match PATTERN, except those in harmless.toml. Exits with 1 if one survives."""
    chosen = [scope.AREAS[name] for name in dict.fromkeys(areas or scope.AREAS)]
    mutants = [mutant for area in chosen for mutant in area.mutants() if re.search(pattern, _label(mutant))]
    if not mutants:
        raise click.UsageError(f"no mutant matches {pattern!r}; try a file such as pause.py, or Acceptor.on_prepare")
    if sample:
        mutants = random.Random(seed).sample(mutants, min(sample, len(mutants)))
    harmless = scope.harmless_mutants()
    tried = [mutant for mutant in mutants if mutant.name not in harmless]
    own_tests = {str(path) for area in chosen for path in area.test_paths()}
    survived = len(_survivors(tried, tests or sorted(own_tests), budget_s))
    listed = len(mutants) - len(tried)
    click.echo(f"{len(mutants)} mutants: {len(tried) - survived} caught, {listed} harmless, {survived} survived")
    if len(mutants) - survived < (floor if sample else len(mutants)):
        raise click.ClickException("add a test for each survivor, or say in harmless.toml why it needs none")


@main.command()
def outdated() -> None:
    """List the entries of harmless.toml whose code has changed."""
    present = {mutant.name for area in scope.AREAS.values() for mutant in area.mutants()}
    for name in sorted(scope.harmless_mutants() - present):
        click.echo(name)


@main.command()
@click.argument("folder", type=click.Path(file_okay=False, path_type=Path))
@click.option("--count", default=60, show_default=True)
@click.option("--seed", default=0, show_default=True)
def patches(folder: Path, count: int, seed: int) -> None:
    """Write random mutants of the whole protocol to FOLDER, for `python -m benchmarks.gate_score`."""
    folder.mkdir(parents=True, exist_ok=True)
    for number, mutant in enumerate(random.Random(seed).sample(scope.protocol_mutants(), count), 1):
        (folder / f"{number:03}-{mutant.function}.patch").write_text(mutant.patch())


if __name__ == "__main__":
    main()
