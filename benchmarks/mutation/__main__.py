"""`python -m benchmarks.mutation`: does a quick test fail for each small edit of the code that agreement rests on?"""

import gc
import random
import re
import sys
from functools import partial
from pathlib import Path
from typing import Any

import click
import pytest
from hypothesis import Phase, settings

from benchmarks.children import ROOT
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
                click.echo(f"SURVIVED  {mutant.name}")
            else:
                click.echo(f"caught    {mutant.name}  ({failed.name})")
        return True

    def _passes(self, item: Any) -> bool:
        self._has_failed = False
        item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
        return not self._has_failed


@click.group(help=__doc__)
def main() -> None:
    pass


@main.command()
@click.argument("pattern", default="")
@click.option("--budget", "budget_s", default=30.0, show_default=True, help="Processor seconds for each mutant.")
def run(pattern: str, budget_s: float) -> None:
    """Try the mutants whose names match PATTERN, except those in harmless.toml. Exits with 1 if one survives."""
    all_mutants = scope.agreement_mutants()
    matching = [mutant for mutant in all_mutants if re.search(pattern, mutant.name)]
    if not matching:
        raise click.UsageError(f"no mutant matches {pattern!r}; a name begins like Acceptor.on_prepare")
    harmless = scope.harmless_mutants()
    for name in sorted(harmless - {mutant.name for mutant in all_mutants}):
        click.echo(f"outdated  {name}  (remove it from harmless.toml)")
    mutants = [mutant for mutant in matching if mutant.name not in harmless]
    plugin = MutationPlugin(mutants, budget_s)
    tests = sorted(str(path) for one in scope.TESTS for path in ROOT.glob(one))
    options = [
        "-qq",
        "--tb=no",
        "--assert=plain",
        "-p",
        "no:cacheprovider",
        "-m",
        "not slow and not nightly and not sampled",
    ]
    if pytest.main([*options, *tests], plugins=[plugin]) != pytest.ExitCode.OK:
        sys.exit(2)
    survived = len(plugin.survivors)
    listed = len(matching) - len(mutants)
    click.echo(f"{len(matching)} mutants: {len(mutants) - survived} caught, {listed} harmless, {survived} survived")
    if survived:
        raise click.ClickException("add a test for each survivor, or say in harmless.toml why it needs none")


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
