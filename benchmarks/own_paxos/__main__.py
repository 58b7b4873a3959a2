"""``python -m benchmarks.own_paxos GROUP``: run the default search on each Paxos of a group.

`leader` has 16 mistakes in a Multi-Paxos with a leader, `leaderless` 23 in two other programs, `coroutines` 4 in one
whose handlers overlap, `threads` one that needs a held thread, and `raft` 6 in the example Raft server. A mistake counts
if a rule of safety breaks within the budget, which includes the start and the trial. `services` has 12 mistakes above the
log, in a bank on Raft and in a store with leases; there, any violation counts. The programs of `correct` must have no
finding. The campaigns and the edited programs are kept in store/own-paxos/.
"""

import shutil

import click

from benchmarks.children import ROOT
from benchmarks.own_paxos.catalogue import GROUPS, Subject
from benchmarks.own_paxos.searches import ANY_RULE, SAFETY, Campaign, search_all

BUDGET_S = 60
CORRECT_BUDGET_S = 300


def _can_run(subject: Subject) -> bool:
    if subject.runtime and not shutil.which(subject.runtime):
        click.echo(f"{subject.name} is skipped: install `{subject.runtime}`, and put it on the PATH")
        return False
    return True


def _check_options(group: str, slower: str, learners_only: bool, queued_lines: bool) -> None:
    if queued_lines and (slower != "1" or learners_only):
        raise click.UsageError("--queued-lines goes with neither --slower nor --learners-only")
    if learners_only and (slower != "1" or group == "correct"):
        raise click.UsageError("--learners-only is for the groups with mistakes, at their usual speed")
    if learners_only and group == "services":
        raise click.UsageError("--learners-only is for mistakes in the log, and those of `services` are above it")
    if queued_lines and group == "services":
        raise click.UsageError("--queued-lines does not go with `services`; their unedited programs are in `correct`")


@click.command(help=__doc__)
@click.argument("group", type=click.Choice(list(GROUPS)))
@click.option("--seed", "seeds", type=int, multiple=True, default=(0, 1000), show_default=True)
@click.option("--only", multiple=True, help="Search only for this mistake, or in this program, such as nodejs-none.")
@click.option(
    "--slower",
    type=click.Choice(["0.1", "1", "20"]),
    default="1",
    help="A factor on all timeouts; other programs than the one with a leader are left out.",
)
@click.option("--budget", type=int, help=f"Processor seconds for each [{BUDGET_S}; correct: {CORRECT_BUDGET_S}].")
@click.option("--learners-only", is_flag=True, help="Do not declare the acceptors' promises and votes.")
@click.option("--queued-lines", is_flag=True, help="Send all that the Python programs print through a queue.")
@click.option("--backend", help="Make all runs on this backend, such as `virtual` for the tracer.")
@click.option("--floor", type=int, default=0, help="Fail if a seed finds fewer mistakes than this.")
@click.option("--jobs", type=click.IntRange(min=1), default=1, show_default=True, help="Searches at a time.")
def main(
    group: str,
    seeds: tuple[int, ...],
    only: tuple[str, ...],
    slower: str,
    budget: int | None,
    learners_only: bool,
    queued_lines: bool,
    backend: str | None,
    floor: int,
    jobs: int,
) -> None:
    _check_options(group, slower, learners_only, queued_lines)
    is_correct = group == "correct"
    wanted = ANY_RULE if group == "services" else SAFETY
    budget = budget or (CORRECT_BUDGET_S if is_correct else BUDGET_S)
    subjects = [subject for subject in GROUPS[group] if not only or {subject.bug, subject.name} & set(only)]
    subjects = [subject for subject in subjects if slower == "1" or subject.is_scalable]
    if learners_only:
        subjects = [subject.with_learners_only() for subject in subjects]
    if queued_lines:
        subjects = [subject.with_queued_lines() for subject in subjects if not subject.runtime]
    subjects = list(filter(_can_run, subjects))
    for subject in subjects:
        subject.plant()
    names = [f"{subject.name}{'-queued' if queued_lines else ''}" for subject in subjects]
    on_backend = [f"--backend={backend}"] if backend else []
    scores = []
    for seed in seeds:
        found = 0
        campaigns = [
            Campaign(
                [*subject.options(slower), *on_backend, f"--seed={seed}"],
                ROOT / f"store/own-paxos/{name}-{slower}-{seed}",
                wanted=wanted,
            )
            for name, subject in zip(names, subjects, strict=True)
        ]
        for name, searched in zip(names, search_all(campaigns, budget, jobs), strict=True):
            if not searched.rows:
                raise click.ClickException(f"no run of {name} has ended; see its campaign.err in store/own-paxos/")
            click.echo(f"{name:36}{searched}")
            found += bool(searched.rules) if is_correct else searched.breaks(wanted)
        click.echo(f"seed {seed}: {found} of {len(subjects)} {'raised an alarm' if is_correct else 'found'}")
        scores.append(found)
    if min(scores) < floor:
        raise click.ClickException(f"a seed has found {min(scores)} mistakes, and the floor is {floor}")
    if is_correct and any(scores):
        raise click.ClickException("a correct program has a finding; see store/own-paxos/")


if __name__ == "__main__":
    main()
