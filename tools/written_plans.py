"""Runs the written plan of each bug on both of its releases.

    python -m tools.written_plans [BUG …]

On the buggy release, the run must meet the conditions of its bug and of no other. On the fixed release it must not.
That tests the plan, and also the conditions by which campaigns are scored.
"""

import shlex
import shutil
import sys
from pathlib import Path

from harness.devtools.known_bugs.releases.catalogue import Bug, bugs_in_view, read_releases
from harness.devtools.known_bugs.releases.scoring import bugs_shown
from harness.devtools.known_bugs.releases.side import STORE, Side
from harness.record.own_commit import PACKAGE_ROOT
from harness.record.results import read_results


def run_written_plan(bug: Bug, release_id: str) -> Path:
    """Returns the run's directory. Raises UserError."""
    release = read_releases()[release_id]
    words = shlex.split(bug.plan)
    options = [str(PACKAGE_ROOT / word) if (PACKAGE_ROOT / word).is_file() else word for word in words]
    store = STORE.resolve() / "plans" / bug.id / release_id
    shutil.rmtree(store, ignore_errors=True)
    return Side(PACKAGE_ROOT, version="", code="", strategy="").run_plan(release, options, store)


def problems_of(bug: Bug) -> list[str]:
    """What contradicts the record, which says that the plan triggers this bug."""
    problems = []
    same_release = [other for other in bugs_in_view() if other.buggy == bug.buggy]
    on_buggy = run_written_plan(bug, bug.buggy)
    shown = bugs_shown(same_release, on_buggy)
    if bug not in shown:
        problems.append(f"{bug.buggy} does not show it ({read_results(on_buggy).verdict.value}): {on_buggy}")
    if others := [other.id for other in shown if other != bug and not other.tell_apart]:
        problems.append(f"the run also counts for {', '.join(others)}: {on_buggy}")
    on_fixed = run_written_plan(bug, bug.fixed)
    if bugs_shown([bug], on_fixed):
        problems.append(f"{bug.fixed} shows it too: {on_fixed}")
    return problems


def main(ids: list[str]) -> int:
    bugs = {bug.id: bug for bug in bugs_in_view() if bug.triggered == "yes"}
    if unknown := [id_ for id_ in ids if id_ not in bugs]:
        print(f"no written plan triggers {', '.join(unknown)}; choose from {', '.join(bugs)}", file=sys.stderr)
        return 2
    exit_code = 0
    for id_ in ids or bugs:
        problems = problems_of(bugs[id_])
        print(f"{id_}: {'; '.join(problems) or 'triggered, and gone in the fixed release'}", flush=True)
        if problems:
            exit_code = 1
    return exit_code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
