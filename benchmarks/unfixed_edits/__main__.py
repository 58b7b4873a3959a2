"""``python -m benchmarks.unfixed_edits [NAME …]``: retest planted bugs after edits that do not fix them, and after their fixes.

For each mistake, a search finds a violation of safety, and `torture shrink` makes a plan of it. No retest may pass after
an edit that only changes the timing. The retest must pass after the fix. The plans are kept in store/unfixed-edits/.
"""

import itertools
import shutil
from collections import Counter
from pathlib import Path

import click

import harness
from benchmarks.children import ROOT
from benchmarks.own_paxos.searches import search
from benchmarks.unfixed_edits.edits import SUBJECTS, Subject, timing_edits
from harness.api.listener import Listener
from harness.record.results import read_results
from harness.record.safety import is_safety_rule

SEARCH_S = 120


def find_plan(subject: Subject, home: Path, seed: int, shrink_for: str) -> None:
    subject.write(home / "program")
    options = [f"--system={home / 'program' / subject.program.system}", f"--seed={seed}"]
    options += [f"--set=bug={subject.bug}"] if subject.bug else []
    options += [f"--nodes={subject.nodes}"] if subject.nodes else []
    search(options, home / "search", SEARCH_S)
    runs = (file.parent for file in sorted(home.glob("search/campaign/latest/failure-*/results.json")))
    run = next(filter(_is_unsafe, runs), None)
    if run is None:
        raise click.ClickException(f"the search has found no violation of safety; see {home}")
    harness.shrink(run, time_limit=shrink_for, jobs=1, confirm=0, explain=False)
    shutil.copy(run / "shrunk.json", home / "shrunk.json")


def _is_unsafe(run: Path) -> bool:
    return any(is_safety_rule(violation.rule) for violation in read_results(run).violations)


def retest(subject: Subject, home: Path, what: str, *, is_fixed: bool = False) -> str:
    settings = {"bug": "none"} if is_fixed and subject.bug else None
    system = str(home / "program" / subject.program.system)
    result = harness.retest(
        home / "shrunk.json", system=system, settings=settings, jobs=1, store=home, listener=Listener()
    )
    click.echo(f"{home.name:28}{what:32}{result.verdict:14}{result.sentence}")
    return result.verdict


@click.command(help=__doc__)
@click.argument("names", nargs=-1, type=click.Choice(list(SUBJECTS)))
@click.option("--edits", type=int, default=5, show_default=True, help="Edits for each mistake.")
@click.option("--seed", type=int, default=0, show_default=True, help="It chooses the search's plans and the edits.")
@click.option("--shrink-for", default="40s", show_default=True)
@click.option("--keep-plans", is_flag=True, help="Use the plans of the previous call with this seed.")
@click.option("--fixes/--no-fixes", default=True, help="Retest the fixes too.")
def main(names: tuple[str, ...], edits: int, seed: int, shrink_for: str, keep_plans: bool, fixes: bool) -> None:
    unfixed: Counter[str] = Counter()
    fixed: Counter[str] = Counter()
    for name in names or SUBJECTS:
        subject = SUBJECTS[name]
        home = ROOT / f"store/unfixed-edits/{name}-{seed}"
        if not keep_plans or not (home / "shrunk.json").is_file():
            shutil.rmtree(home, ignore_errors=True)
            find_plan(subject, home, seed, shrink_for)
        for kind, amount in itertools.islice(timing_edits(f"{name}/{seed}"), edits):
            subject.write(home / "program")
            subject.program.edit(kind).apply(home / "program", amount)
            unfixed[retest(subject, home, f"{kind} ({amount})")] += 1
        if fixes:
            subject.write(home / "program", is_fixed=True)
            fixed[retest(subject, home, "the fix", is_fixed=True)] += 1
    for label, verdicts in (("edits", unfixed), ("fixes", fixed)):
        click.echo(f"{verdicts.total()} {label}: " + ", ".join(f"{number} {one}" for one, number in verdicts.items()))
    if unfixed["PASS"] or fixed["PASS"] < fixed.total():
        raise click.ClickException("a retest has passed without a fix, or has not passed with one")


if __name__ == "__main__":
    main()
