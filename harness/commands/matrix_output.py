"""The output of `torture matrix`, as text and as JSON: progress, the table and a summary."""

from __future__ import annotations

import shlex
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
import msgspec

if TYPE_CHECKING:
    from harness.devtools.kill_matrix.gate import GateResult
    from harness.devtools.kill_matrix.power import PowerResult
    from harness.paxos.mutation.matrix import Round
    from harness.paxos.mutation.summary import MatrixResult, MatrixRow
    from harness.paxos.mutation.trial import Trial

PLAIN_EVERY_S = 10.0
FEW = 100
"""Up to this many trials are reported individually."""
SLIPS = {
    *(
        "AttributeError",
        "ImportError",
        "IndexError",
        "KeyError",
        "ModuleNotFoundError",
        "NameError",
        "NotImplementedError",
    ),
    *("RecursionError", "TypeError", "UnboundLocalError", "ZeroDivisionError"),
}
"""Exceptions that suggest a typo in the planted bug itself."""


def verdict(exit_code: int) -> str:
    return {0: "PASS", 1: "FAIL"}.get(exit_code, "INCONCLUSIVE")


class Watch:
    """Prints progress: each round, and each finished trial, or one line every ten seconds if there are many."""

    def __init__(self, own: Path | None) -> None:
        self._own = own
        self._start_s = time.monotonic()
        self._next_s = 0.0
        self._done = 0

    def begin(self, round_: Round) -> None:
        if round_.of == 1:
            return
        trials = "1 trial" if round_.trials == 1 else f"{round_.trials} trials"
        told = f"round {round_.number} of {round_.of}, up to {round_.up_to:,} schedules: {trials}"
        if round_.before:
            most_s = round_.most * (time.monotonic() - self._start_s) / round_.before
            told += f", at most {time_text(most_s)} at the current pace"
        click.echo(told, err=True)

    def show(self, trial: Trial, done: int, total: int) -> None:
        goes_on = done == self._done
        self._done = done
        if time.monotonic() < self._next_s and (goes_on or FEW < total != done):
            return
        self._next_s = time.monotonic() + PLAIN_EVERY_S
        if trial.unsteady:
            what = "is not deterministic"
        elif trial.killed:
            what = f"killed after {schedules(trial.schedules)} by {trial.rule}"
        else:
            what = f"survived {schedules(trial.schedules)}{' so far' if goes_on else ''}"
        name = short(trial.mutant, self._own) or "unmodified"
        click.echo(f"  {done}/{total} trials ended; {name}, {trial.strategy}: {what}", err=True)


def schedules(number: int) -> str:
    return "1 schedule" if number == 1 else f"{number:,} schedules"


def time_text(seconds: float) -> str:
    if seconds < 100:
        return f"{seconds:.0f} s"
    return f"{seconds / 60:.0f} min" if seconds < 6000 else f"{seconds / 3600:.1f} h"


def short(name: str, own: Path | None) -> str:
    """Omit the file name if there is only one file."""
    return name.replace(f"{own}:", "")


def summary(result: MatrixResult) -> dict[str, Any]:
    return {
        "verdict": verdict(result.exit_code),
        "exit_code": result.exit_code,
        "run_directory": None,
        "trials": len(result.trials),
        "rows": msgspec.to_builtins(result.rows),
        "survivors": result.survivors,
        "unfinished": result.unfinished,
        "unsteady": result.unsteady,
        "killed_equivalents": result.killed_equivalents,
        "clean_violations": result.clean_violations,
        "interrupted": result.interrupted,
        "planned": result.planned,
        "known": result.known,
    }


def print_matrix(result: MatrixResult, own: Path | None) -> None:
    width = max((len(short(row.mutant, own)) for row in result.rows), default=6)
    first: dict[tuple[str, str], Trial] = {}
    for trial in result.trials:
        if trial.killed:
            first.setdefault((trial.mutant, trial.strategy), trial)
    click.echo(f"{'id':{width}}  strategy       killed  schedules  p95     events  clients      seed  fired first")
    shown = None
    for row in sorted(result.rows, key=lambda row: (row.strategy, not row.killed, row.schedules_mean)):
        kill = first.get((row.mutant, row.strategy))
        shown = kill or shown
        click.echo(
            f"{short(row.mutant, own):{width}}  {row.strategy:13}  {row.killed:2}/{row.trials:<3}  "
            f"{figure(row.schedules_median):>9}  {figure(row.schedules_p95):>4}  {figure(row.events_median):>9}  "
            f"{row.seen_by_clients:7}  {kill.seed if kill else '-':>8}  {fate(row)}"
        )
    for label in result.survivors:
        click.secho(f"survived: {short(label, own)}", fg="magenta")
    for label in result.unfinished:
        click.secho(f"not ended: {short(label, own)}", fg="yellow")
    for label in result.unsteady:
        click.secho(f"is not deterministic: {short(label, own)}", fg="yellow")
    if result.unsteady:
        click.echo(
            "  this detection does not count: a planted bug must not use random numbers, a clock, or state in its "
            "class or module"
        )
    for label in result.killed_equivalents:
        click.secho(f"marked as harmless, but killed: {short(label, own)}", fg="magenta")
    for strategy, seed, rule in result.clean_violations:
        click.secho(f"the unmodified code breaks {rule}: strategy {strategy}, seed {seed}", fg="magenta")
    slips = slips_in(result.trials)
    for trial in slips:
        click.secho(
            f"possibly a mistake in the planted bug's own code: {short(trial.mutant, own)}: {trial.sentence}",
            fg="yellow",
        )
    if slips:
        click.echo(
            "  if so, this failure does not show that the intended rule violation is detected; fix the planted bug "
            "and measure again"
        )
    mark = {0: "✔ PASS", 1: "✘ FAIL"}.get(result.exit_code, "? INCONCLUSIVE")
    click.secho(f"{mark}  {sentence_of(result)}", bold=True)
    if shown is not None:
        click.echo(f"reproduce a kill:  {command_for(shown)}")


def slips_in(trials: Sequence[Trial]) -> list[Trial]:
    """Each bug's first kill that may be due to a typo in its own code."""
    first: dict[str, Trial] = {}
    for trial in trials:
        if trial.rule == "harness/raised" or trial.rule.removeprefix("crash/") in SLIPS:
            first.setdefault(trial.mutant, trial)
    return list(first.values())


def command_for(kill: Trial) -> str:
    """The command that runs the killing schedule and keeps it."""
    from harness.paxos.mutation.aim import strategy_for
    from harness.paxos.mutation.trial import common_deployments
    from paxos_impl.mutants.registry import find

    mutants = find(kill.mutant)
    deployments, strategy = common_deployments(mutants), strategy_for(kill.strategy, mutants, kill.seed)
    options = [f"--strategy {strategy}"] if strategy != "portfolio" else []
    options += [f"--deployment {deployments[0]}"] if len(deployments) == 1 else []
    return " ".join(
        ["torture simulate --runs 1 --seed", str(kill.seed), *options, "--mutant", shlex.quote(kill.mutant)]
    )


def fate(row: MatrixRow) -> str:
    """The rule that killed the bug first, or what it survived."""
    if row.killed:
        return max(row.rules, key=lambda rule: row.rules[rule])
    return f"survived {row.most_schedules:,}{' so far' if row.unfinished else ''}"


def sentence_of(result: MatrixResult) -> str:
    from harness.paxos.mutation.trial import is_equivalent
    from paxos_impl.mutants.registry import find

    killed: dict[str, bool] = {}
    for row in result.rows:
        if not is_equivalent(find(row.mutant)):
            killed[row.mutant] = killed.get(row.mutant, False) or row.killed > 0
    for trial in result.trials:
        if trial.unsteady:
            killed.setdefault(trial.mutant, False)
    counts = (
        (len(result.survivors), "survived the whole budget"),
        (len(result.unfinished), "survived so far"),
        (len(result.unsteady), "gave no repeatable result"),
        (result.planned - len(result.trials) - len(result.unfinished), "had no result yet"),
        (len(result.killed_equivalents), "killed an equivalent mutant"),
    )
    dead = sum(killed.values())
    told = [f"{dead} killed so far" if result.interrupted else f"{dead} of {len(killed)} bugs killed"]
    told += [f"{number} {'trial' if number == 1 else 'trials'} {what}" for number, what in counts if number]
    if result.clean_violations:
        told.append("the unmodified code breaks a rule")
    return ("interrupted: " if result.interrupted else "") + ", ".join(told)


def state_line(result: MatrixResult) -> str:
    """What the state file contains, and what to do next."""
    told = f"{len(result.trials)} of {result.planned} trials ended"
    if result.known:
        told += f", {result.known} of them in an earlier session"
    if result.interrupted:
        return f"{told}; run the same command to resume"
    return told + ("; a larger --budget continues the search for the undetected bugs" if result.survivors else "")


def figure(value: float | None) -> str:
    """None: that trial outlived its budget."""
    return "-" if value is None else f"{value:.0f}"


def print_gate(result: GateResult) -> None:
    for failure in result.failures:
        click.secho(f"✘ {failure}", fg="magenta")
    for unknown in result.unknown:
        click.secho(f"? {unknown}", fg="yellow")
    mark = {0: "✔ PASS", 1: "✘ FAIL"}.get(result.exit_code, "? INCONCLUSIVE")
    click.secho(
        f"{mark}  {result.checked} trials; {len(result.deep)} slow ones were skipped (add --deep to run them)",
        bold=True,
    )


def print_power(results: Sequence[PowerResult]) -> None:
    from harness.devtools.kill_matrix.power import RIVALS, table

    for result in results:
        click.secho(RIVALS[result.rival], bold=True)
        click.echo(table(result))


def power_document(results: Sequence[PowerResult]) -> str:
    from harness.devtools.kill_matrix.power import RIVALS, table

    return (
        "# Statistical power: the default strategy against a Jepsen-style nemesis\n"
        "\n"
        "Generated by `torture matrix --power --write`; `make power` measures all bugs. This page compares how many "
        "simulated events\n"
        'two strategies need to find ("kill") each planted bug. `portfolio` is the default strategy of the built-in '
        "Paxos. The\n"
        "Jepsen-style nemesis injects one kill, pause or partition at a time, at random targets and at least five "
        "election timeouts\n"
        "apart. It cuts no power and heals everything at the end. It is measured twice: with the portfolio's random "
        "clusters, limits\n"
        "and loads, so that only the faults differ; and with one typical cluster and load, as such tests are usually "
        "run.\n"
        "\n"
        "Both strategies find many bugs within a run or two, because the checks detect them at the first leader "
        "change. The ratio is\n"
        "large for bugs that need a power cut, a trigger, a small limit or a rare message order. If the Jepsen-style "
        "nemesis never\n"
        "found a bug, its ratio is a lower bound.\n"
        "\n" + "\n".join(f"## {RIVALS[result.rival]}\n\n{table(result)}" for result in results)
    )
