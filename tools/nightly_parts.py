"""The parts of `make nightly` and `make weekly`, with their commands and floors.

A part that computes a score fails if that is below its *floor*. Set a floor well below the usual score, because
campaigns vary. Bash runs the commands, with `JOBS` set. Every night has new seeds.

`python3 -m tools.nightly_parts nightly` prints the names for the hosted workflow, so import only the standard library.
"""

import json
import sys
from typing import NamedTuple


class Part(NamedTuple):
    commands: tuple[str, ...]
    """They run in order, until one fails."""
    needs_servers: bool


def part(*commands: str, needs_servers: bool = False) -> Part:
    return Part(commands, needs_servers)


def nightly_tests(*arguments: str, needs_servers: bool = True) -> Part:
    """The log names each test as it ends, in case the part is stopped, and lists the slowest."""
    pytest = ".venv/bin/pytest -v --durations 40 -n $((JOBS + 1)) --dist worksteal -m nightly"
    return part(" ".join([pytest, *arguments]), needs_servers=needs_servers)


PYTHON = ".venv/bin/python"
TORTURE = ".venv/bin/torture"
NEW_SEED = "--seed $(date +%s)"
OWN_PAXOS = f"{PYTHON} -m benchmarks.own_paxos --jobs $JOBS {NEW_SEED}"
YARDSTICK = f"{PYTHON} -m benchmarks.yardstick"
MUTATION = f"{PYTHON} -m benchmarks.mutation run"
SIMULATE = f"{TORTURE} simulate --jobs $JOBS {NEW_SEED}"
SHORT_RUNS = "--duration 350ms --settle 1300ms --clients 3 --rate 60 --keys 2"
SCORES = "store/nightly/real-bugs.jsonl"
RELEASES = f"{TORTURE} matrix --systems --releases --budget 120 --state {SCORES}"
OWN_PARTS = {
    "accidents": "tests/harness/campaigns/test_accidents.py",
    "guides": "tests/journeys/test_guides.py",
    "library": "tests/paxos_impl/process/test_nothing_is_lost.py",
    "starts": "tests/harness/systems/bundled/test_starts.py",
    "replays": "tests/harness/programs/virtual/test_bundled_systems.py",
    "requests": "tests/harness/programs/servers/applications",
    "deployments": "tests/harness/systems/bundled/test_deployments.py",
    "hunt": "tests/benchmarks/test_hunt.py",
}
"""The nightly tests that the part `tests` leaves to other parts."""

NIGHTLY = {
    # The floors count planted mistakes that are found; in `services`, of 12 above the log, and by any violation.
    "own-paxos": part(
        f"{OWN_PAXOS} leader --floor 14",
        f"{OWN_PAXOS} leader --slower 20 --floor 12",
        f"{OWN_PAXOS} leader --learners-only --floor 11",
        f"{OWN_PAXOS} leaderless --floor 22",
        f"{OWN_PAXOS} leaderless --learners-only --floor 15",
        f"{OWN_PAXOS} coroutines --floor 2",
        f"{OWN_PAXOS} threads --floor 1",
        f"{OWN_PAXOS} services --floor 9",
    ),
    # The correct programs must raise no alarm.
    "own-paxos-correct": part(
        f"{OWN_PAXOS} correct",
        f"{OWN_PAXOS} correct --queued-lines --budget 100",
    ),
    # The unedited programs must pass. The floor counts newly drawn mutants that are found.
    "yardstick": part(
        f"{YARDSTICK} check",
        "today=$(date -u +%Y%m%d); draw=store/nightly/draw-$today",
        f"[ -f $draw/draw.json ] || {YARDSTICK} draw $draw --mutants 16 --seed $today",
        f"{YARDSTICK} score $draw --seed $today --jobs $JOBS --floor 9",
    ),
    "paxos": part(f"{SIMULATE} --runs 5000"),
    # Four special searches take turns by day. To choose one and make it longer, set `SPECIAL=sizes SOAK=1h`.
    "paxos-special": part(
        "searches=(sizes combined-features large-values short)",
        "search=${SPECIAL:-${searches[$(date +%s) / 86400 % 4]}}",
        f'if [ $search = short ]; then options="{SHORT_RUNS}"; else options="--strategy $search"; fi',
        f"{SIMULATE} --for ${{SOAK:-5m}} $options",
    ),
    # Those that CI finds, and each night another tenth of those that take too long for CI.
    "planted-bugs": part(
        f"{TORTURE} matrix --gate --jobs $JOBS",
        f'{TORTURE} matrix --gate --deep --jobs $JOBS --ids "$({PYTHON} -m tools.kill_matrix_turns)"',
    ),
    # Each mechanical edit in the first areas must be caught or harmless. The floor counts such edits in a sample.
    "mutation": part(
        f"{MUTATION} --area paxos --area nemesis --area observers --area figures --area schedules",
        f"{MUTATION} --area agreement --area votes --area progress --sample 100 {NEW_SEED} --budget 10 --floor 85",
    ),
    "tests": nightly_tests(*(f"--ignore={path}" for path in OWN_PARTS.values())),
    # It kills or disturbs small campaigns. `ACCIDENT_SEED=N` repeats the accidents, though their timing may differ.
    "accidents": nightly_tests(OWN_PARTS["accidents"]),
    "guides": nightly_tests(OWN_PARTS["guides"]),
    # It forks thousands of nodes, which is slow in a process that other tests have made large.
    "library": nightly_tests(OWN_PARTS["library"], needs_servers=False),
    # How often planted bugs are triggered depends on the machine, so the floor is a ratio to the last release. For each
    # of two groups of bugs, the lower end of the ratio's confidence interval must reach it.
    "search": part(
        "rm -rf store/nightly/search",
        f"{PYTHON} -m benchmarks.search compare --before $(tail -n 1 .last-release) --out store/nightly/search"
        " --at-least 0.5",
    ),
    # Beyond start-up, ten times the work may cost twelve times the processor time or memory.
    "growth": part(f"{PYTHON} -m benchmarks.growth"),
}

WEEKLY = {
    # It fails for a new bundled system until `.ci/debian-servers` or `.ci/install-programs` has its server.
    "starts": nightly_tests(OWN_PARTS["starts"]),
    "replays": nightly_tests(OWN_PARTS["replays"]),
    "requests": nightly_tests(OWN_PARTS["requests"]),
    "deployments": nightly_tests(OWN_PARTS["deployments"]),
    "oldest": part("make test-oldest", needs_servers=True),
    "newest": part("make test-newest", needs_servers=True),
    "toolchains": part(".ci/test-on python go=1.15 go openjdk=17 openjdk", needs_servers=True),
    "hunt": nightly_tests(OWN_PARTS["hunt"]),
    "etcd": part(
        ".venv/bin/pytest -q -m slow"
        " tests/harness/runs/test_known_systems_slow.py tests/harness/programs/boxes/disk/test_databases.py",
        needs_servers=True,
    ),
    "real-bugs": part(f"{PYTHON} -m tools.written_plans", needs_servers=True),
    # Every cell of SQLite's table must pass, and the floor counts them. Without a journal, one must fail.
    "tables": part(f"{PYTHON} -m benchmarks.stores --floor 80 sqlite_wal sqlite_no_journal"),
    # The floor counts the campaigns, of 12, that find their bug.
    "applications": part(f"{PYTHON} -m benchmarks.applications --floor 6", needs_servers=True),
    # The floor counts the fixed bugs of published releases that the search finds, and a retest confirms.
    "buggy-releases": part(
        f"{RELEASES} --set-aside",
        f"{PYTHON} -m benchmarks.search floor {SCORES} --bugs 3",
    ),
    # The floor counts releases that pass, apart from one traced crash each of etcd and Redis after a failed sync.
    # The newest ovsdb-server and PySyncObj soon fail with known bugs, so they cannot show a false alarm.
    "newest-releases": part(
        f"{RELEASES} --ids etcd-3.5.30,redis-8.8.0,nats-2.15.1",
        f"{PYTHON} -m benchmarks.search floor {SCORES} --passing 2",
    ),
}
"""These depend on the releases of other projects, such as servers, compilers and packages."""

SCHEDULES = {"nightly": NIGHTLY, "weekly": WEEKLY}
PARTS = NIGHTLY | WEEKLY

if __name__ == "__main__":
    print(json.dumps(list(SCHEDULES[sys.argv[1]])))
