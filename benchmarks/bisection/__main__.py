"""`python -m benchmarks.bisection [NUMBER …]` bisects ten histories of 30 commits, or those with these numbers."""

import json
import resource
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

import click

from benchmarks.bisection.project import BUILD, write_history
from harness.backends.python_command import python
from harness.host.temporary import TemporaryDirectory

COMMITS = 30
END = COMMITS + 1
FIRST_PLAN = {"duration": "300ms", "workload": {"rate": 100, "clients": 2}, "faults": []}
"""It ends with a power cut, as every plan does."""
SHRINK_FOR = "20s"


class History(NamedTuple):
    edits: dict[str, range]
    """The first one is looked for."""
    metric: str = ""
    branch: range = range(0)


HISTORIES = (
    History({"no sync": range(17, END)}),
    History({"no sync": range(21, END), "syntax error": range(12, 19)}),
    History({"no sync": range(24, END), "crash": range(9, 20)}),
    History({"no sync": range(22, END), "dropped write": range(6, 18)}),
    History({"no sync": range(11, END)}, branch=range(8, 14)),
    History({"rare sync": range(1, END)}),
    History({"rare sync": range(6, END), "crash": range(13, 18), "syntax error": range(2, 4)}),
    History({"rare sync": range(30, END), "syntax error": range(14, 17)}, branch=range(18, 22)),
    History({"second sync": range(9, END), "syntax error": range(15, 17)}, metric="syncs"),
    History({"wait": range(19, END), "crash": range(13, 17)}, metric="median latency"),
)


def torture(directory: Path, *arguments: str) -> dict[str, Any]:
    done = subprocess.run([*python("harness"), *arguments, "--json"], cwd=directory, capture_output=True, check=False)
    printed: dict[str, Any] = json.loads(done.stdout)
    return printed


def shrunk_plan(edit: str, plans: Path) -> Path:
    """Find the bug in a project of its own, and shrink it. The histories with that bug share the plan."""
    directory = plans / edit.replace(" ", "-")
    plan = directory / "shrunk" / "shrunk.json"
    if not plan.exists():
        write_history(directory, 0, {edit: range(1)})
        subprocess.run(BUILD, shell=True, cwd=directory, check=True)
        (directory / "plan.json").write_text(json.dumps(FIRST_PLAN))
        for seed in range(50):
            options = ("--system", "tiny.py", "--backend", "virtual", "--plan", "plan.json", "--seed", str(seed))
            run = torture(directory, "run", *options)
            if run["exit_code"] == 1:
                break
        torture(directory, "shrink", run["run_directory"], "--for", SHRINK_FOR, "--confirm", "0", "--out", "shrunk")
    return plan


def processor_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def is_bisected_right(number: int, scratch: Path, plans: Path) -> bool:
    history = HISTORIES[number - 1]
    edit, numbers = next(iter(history.edits.items()))
    if history.metric:
        wanted = ["--metric", history.metric, "--system", "tiny.py"]
    else:
        wanted = ["--plan", str(shrunk_plan(edit, plans))]
    repository, commits = write_history(scratch / str(number), COMMITS, history.edits, history.branch)
    began_s = processor_s()
    result = torture(repository.top, "bisect", commits[0].hash, "HEAD", *wanted, "--build", BUILD, "--jobs", "1")
    is_right = (result.get("culprit") or {}).get("hash") == commits[numbers.start].hash
    tested = result.get("tested", ())
    skipped = sum(one["verdict"] == "skipped" for one in tested)
    runs = sum(one["runs"] for one in tested)
    click.echo(
        f"{number:2}  {'right' if is_right else 'WRONG'}  {len(tested):2} commits, {skipped} skipped, {runs:3} runs, "
        f"{processor_s() - began_s:3.0f} processor s  {', '.join(history.edits)}"
    )
    if not is_right:
        click.echo(f"    {result.get('sentence') or result.get('error')}")
    return is_right


@click.command()
@click.argument("numbers", nargs=-1, type=click.IntRange(1, len(HISTORIES)))
@click.option("--plans", type=click.Path(path_type=Path), help="Keep the shrunk plans here, and use them again.")
def main(numbers: tuple[int, ...], plans: Path | None) -> None:
    chosen = numbers or range(1, len(HISTORIES) + 1)
    with TemporaryDirectory() as scratch:
        right = sum(is_bisected_right(number, scratch, (plans or scratch).absolute()) for number in chosen)
    click.echo(f"{right} of {len(chosen)} right")
    sys.exit(right < len(chosen))


if __name__ == "__main__":
    main()
