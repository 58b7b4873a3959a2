"""Renews the recorded costs of the costly tests, from the times that `.ci/run` has left in build/selection/.

Run all shards of `.ci/run costly` first, on an idle machine with two cores. A test that did not run keeps its cost.
"""

import json
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path
from statistics import fmean
from xml.etree import ElementTree

import click

TABLE = Path(__file__).with_name("costs.json")
OUTPUT = Path("build/selection")
UNKNOWN_S = 5.0


def _function_of(test: str) -> str:
    """A cost is recorded under the function's name alone, so it survives when the file moves."""
    return test.partition("[")[0].rpartition("::")[2]


class Costs:
    """The mean core seconds of one case of each test."""

    def __init__(self, table: Path) -> None:
        self._table = table
        self._seconds: dict[str, float] = json.loads(table.read_text())

    def of(self, test: str) -> float:
        return self._seconds.get(_function_of(test), UNKNOWN_S)

    def renew(self, junit_files: Iterable[Path], tests_per_core: float) -> int:
        """Only tests that passed count. Returns their number."""
        times = defaultdict(list)
        for file in junit_files:
            for case in ElementTree.parse(file).iter("testcase"):
                if all(case.find(outcome) is None for outcome in ("failure", "error", "skipped")):
                    times[_function_of(case.attrib["name"])].append(float(case.attrib["time"]))
        for function, elapsed_s in times.items():
            self._seconds[function] = max(0.1, round(fmean(elapsed_s) / tests_per_core, 1))
        self._table.write_text(json.dumps(self._seconds, indent=1, sort_keys=True) + "\n")
        return len(times)


@click.command(help=__doc__)
@click.option(
    "--tests-per-core",
    type=click.FloatRange(min=0, min_open=True),
    default=2.0,
    show_default=True,
    help="How many tests shared a core while they ran.",
)
def main(tests_per_core: float) -> None:
    files = sorted(OUTPUT.glob("times-*.xml"))
    if not files:
        raise click.UsageError(f"{OUTPUT} has no times; run `.ci/run costly` first")
    click.echo(f"renewed the costs of {Costs(TABLE).renew(files, tests_per_core)} tests; commit {TABLE}")


if __name__ == "__main__":
    main()
