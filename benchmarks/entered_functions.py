"""Records which functions of the Paxos each file's quick tests enter. The gate chooses its tests by that."""

from contextlib import closing
from pathlib import Path

import click

from harness.host.temporary import TemporaryDirectory
from harness.paxos.gate.entered_functions import EnteredFunctions
from harness.paxos.gate.functions import changed_functions
from harness.paxos.gate.nearest_tests import NearestTests
from harness.paxos.gate.real_checks import ask_until_certain
from harness.paxos.gate.revision import Revision, add_meters, add_probes, copy_if_present, copy_packages
from harness.paxos.gate.sources import SYSTEM, matters
from harness.paxos.gate.unit_tests import NEEDED_BY_TESTS, QUICK
from harness.paxos.meters.requests import CheckTests
from harness.record.own_commit import PACKAGE_ROOT
from harness.regression.changed_lines import Line

ALLOWED_S = 600.0


def probed_copy(tree: Path) -> list[Line]:
    """Copy the project, with a probe in each function of the Paxos. Returns their lines."""
    copy_packages(PACKAGE_ROOT, tree)
    copy_if_present(PACKAGE_ROOT, tree, NEEDED_BY_TESTS)
    paths = filter(matters, (file.relative_to(tree).as_posix() for file in (tree / SYSTEM).rglob("*.py")))
    lines = sorted(line for path in paths for line in changed_functions(path, "", (tree / path).read_text("utf-8")))
    add_meters(tree)
    add_probes(tree, lines)
    return lines


@click.command(help=__doc__)
@click.option("--missing", is_flag=True, help="Run only the files that are new or edited.")
def main(missing: bool) -> None:
    record = EnteredFunctions(PACKAGE_ROOT)
    tests = NearestTests(PACKAGE_ROOT).of_change([f"{SYSTEM}__init__.py"], ())
    with TemporaryDirectory() as scratch:
        lines = probed_copy(scratch / "tree")
        with closing(Revision(scratch / "tree", len(lines))) as revision:
            for test in tests:
                if missing and record.knows(test):
                    continue
                # Each file has its own process, or it would miss what an earlier file has imported or cached.
                answer = ask_until_certain(revision, CheckTests((test,), QUICK, str(scratch), ALLOWED_S), [])
                if answer.value.sentence:
                    click.echo(f"{test}: not recorded, because {answer.value.sentence}")
                    continue
                record.record(test, [(lines[index].path, lines[index].function) for index in answer.executed])
                click.echo(f"{test}: {len(answer.executed)} functions, {answer.processor_s:.1f} s")


if __name__ == "__main__":
    main()
