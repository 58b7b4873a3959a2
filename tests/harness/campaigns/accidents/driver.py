"""``driver.py SUBJECT SEED ACCIDENTS``, in an empty directory.

It runs as process 1 of its own user, mount and PID namespaces. So it can mount a small disk, it inherits every process
that a campaign leaves, and no signal can reach anything else. The seed decides the accidents and the delays between them;
what they hit also depends on the machine.
"""

import html
import json
import os
import shutil
import subprocess
import sys
import time
from contextlib import redirect_stdout, suppress
from pathlib import Path
from random import Random
from typing import NamedTuple

import psutil

from harness.commands.cli import main
from harness.failures.reproducing.backend_choice import search_backend
from harness.failures.reproducing.runner import runner_for
from harness.programs.virtual.tracer_handle import stop_launchers
from harness.record.campaign_database import RESULT, read_document
from harness.stored.plans import load_plan
from tests.harness.campaigns.accidents import kinds
from tests.harness.campaigns.accidents.night import LATEST, STORE, Night, descendants
from tests.processes import wait_until

TEMPORARY = (Path("temporary"), Path("/dev/shm"))
ACCIDENTS_A_NIGHT = (4, 9)
"""The fewest and the most, including the one that ends the night."""
DISK_MB = 64
MB_PER_ACCIDENT = 1
"""Each night's campaign keeps its own copy of the findings, so more nights need a larger disk."""
EARLY_END_SHARE = 0.15
"""This share of the nights ends while the command is still starting."""


class Subject(NamedTuple):
    options: str
    process_names: tuple[str, ...]
    has_program: bool


SUBJECTS = {
    "program": Subject(
        "--system program/register_system.py --faults kill,power,pause --duration 2s --rate 10 --clients 2 --keys 2",
        ("worker", "torture-launch", "torture-tracer", "register"),
        has_program=True,
    ),
    "paxos": Subject(
        "--mutant P01 --nodes 3 --duration 500ms --settle 1300ms --clients 2 --rate 40 --keys 2",
        ("worker",),
        has_program=False,
    ),
}


class Driver:
    def __init__(self, subject, seed):
        self.subject = subject
        self.random = Random(seed)
        self.accidents = 0
        self.nights = 0
        self.titles = {}
        """The title and the first symptom of each finding so far."""
        self.replayed = set()

    def run(self, accidents):
        self.prepare(accidents)
        while self.accidents < accidents:
            self.night_of_accidents(min(self.random.randint(*ACCIDENTS_A_NIGHT), accidents - self.accidents))
        self.last_night()
        print(f"survived {self.accidents} accidents in {self.nights} nights; findings: {sorted(self.titles)}")

    def prepare(self, accidents):
        size = f"size={DISK_MB + accidents * MB_PER_ACCIDENT}m"
        for directory in (STORE, *TEMPORARY):
            directory.mkdir(exist_ok=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", size, "small", directory], check=True)
        os.environ["TMPDIR"] = str(TEMPORARY[0].absolute())
        if self.subject.has_program:
            _build_program()

    def start_night(self):
        self.nights += 1
        jobs = self.random.choice("112")
        print(f"night {self.nights}, with {jobs} jobs", flush=True)
        options = [*self.subject.options.split(), "--jobs", jobs, "--shrink-for", "3s"]
        return Night(options, Path(f"night-{self.nights}.log"))

    def night_of_accidents(self, accidents):
        night = self.start_night()
        if self.random.random() < EARLY_END_SHARE:
            time.sleep(self.random.uniform(0, 1))
        else:
            night.wait_until(lambda: night.has_begun, "it had begun")
            groups = kinds.survivable(self.subject.process_names, has_program=self.subject.has_program)
            for _ in range(accidents - 1):
                self.strike(night, self.random.choice(groups))
                if self.random.random() < 0.5:
                    night.wait_for_next_run()
        had_begun = night.has_begun
        end = self.strike(night, kinds.ORDERLY_ENDS | kinds.ABRUPT_ENDS)
        self.morning(night, is_orderly=had_begun and end in kinds.ORDERLY_ENDS)

    def strike(self, night, accidents):
        name = self.random.choice(list(accidents))
        time.sleep(self.random.uniform(0, 0.5))
        self.accidents += 1
        print(f"  {self.accidents}: {name}", flush=True)
        assert night.coordinator.poll() is None, "the campaign has ended by itself"
        accidents[name](night, self.random)
        return name

    def last_night(self):
        """Without accidents, and until the planted bug is found: the checks above must have had something to lose."""
        night = self.start_night()
        night.wait_until(lambda: night.has_begun, "it had begun")
        night.wait_for_next_run()
        night.wait_until(lambda: self.titles or night.announced_rules(), "the planted bug was found")
        night.coordinator.terminate()
        self.morning(night, is_orderly=True)
        check_reports()
        check_nothing_is_left(STORE)
        assert self.titles

    def morning(self, night, *, is_orderly):
        exit_code = night.wait_for_exit()
        check_no_process_is_left()
        kinds.BALLAST.unlink(missing_ok=True)
        if self.subject.has_program:
            kinds.install(kinds.GOOD_BUILD)
        if not night.has_begun:
            return
        assert "Traceback" not in night.output()
        if is_orderly:
            assert exit_code in (1, 130)
            check_page()
            check_nothing_is_left(LATEST)
        result = json.loads(read_document(LATEST, RESULT))
        self.check_none_is_lost(night, result)
        self.check_none_is_invented(result)
        if self.random.random() < 0.5:  # otherwise the next night must clean up
            check_reports()
            check_nothing_is_left(LATEST)

    def check_none_is_lost(self, night, result):
        assert night.announced_rules() <= {cluster["rule"] for cluster in result["clusters"]}
        assert result["findings"] or not night.announced_rules()
        findings = [*result["findings"], *result["earlier_findings"]]
        unfixed = [finding for finding in findings if finding["state"] != "fixed"]
        titles = {finding["title"]: finding["symptoms"][0] for finding in unfixed}
        # A shrunk finding absorbs an older one if its own plan shows that symptom too.
        symptoms = [symptom for finding in unfixed for symptom in finding["symptoms"]]
        lost = [title for title, symptom in self.titles.items() if title not in titles and symptom not in symptoms]
        assert not lost, f"lost: {lost}"
        self.titles = titles

    def check_none_is_invented(self, result):
        """A real failure recurs when its plan is replayed in peace."""
        assert not result["mismatches"], result["mismatches"]
        assert not result["trouble"], result["trouble"]
        errors = [group for group in result["undecided"] if group["rule"] == "ERROR"]
        assert not errors, errors
        kept = [(cluster["rule"], cluster["directory"]) for cluster in result["clusters"]]
        kept += [(finding["symptoms"][0]["rule"], finding["directory"]) for finding in result["findings"]]
        for rule, directory in kept:
            run = Path(directory)
            if (rule, run.name) not in self.replayed:
                self.replayed.add((rule, run.name))
                assert rule in _rules_of_replay(run), f"{run} does not break {rule} when it is replayed"


def _build_program():
    here = Path(__file__).parent
    kinds.PROGRAM.parent.mkdir()
    kinds.GOOD_BUILD.parent.mkdir()
    shutil.copy(here / "register_system.py", kinds.PROGRAM.parent)
    for build, flags in ((kinds.GOOD_BUILD, []), (kinds.BROKEN_BUILD, ["-DBROKEN"])):
        subprocess.run(["cc", "-w", *flags, "-o", build, here / "register.c"], check=True)
    kinds.install(kinds.GOOD_BUILD)


def _rules_of_replay(run):
    plan = load_plan(run / "plan.json")
    attempt = runner_for(search_backend(plan, run)).attempt(plan, None)
    stop_launchers()
    return attempt.rules


def torture(*arguments):
    """Run a command in this process, which saves starting Python. Returns its JSON."""
    with Path("command.json").open("w+") as output:
        with redirect_stdout(output), suppress(SystemExit):
            main([*arguments, "--json"])
        output.seek(0)
        answer = json.load(output)
    assert not answer["exit_code"], answer
    return answer


def check_reports():
    warnings = torture("report", str(LATEST))["warnings"]
    assert not any("could not" in warning for warning in warnings), warnings
    check_page()
    listed = next(value for value in torture("list", "runs").values() if isinstance(value, list))
    assert all(row["verdict"] for row in listed), listed
    assert LATEST.resolve() in [Path(row["run"]).resolve() for row in listed]


def check_page():
    page = (LATEST / "report.html").read_text()
    assert page.rstrip().endswith("</html>")
    assert 'http-equiv="refresh"' not in page
    for finding in json.loads((LATEST / RESULT).read_text())["findings"]:
        assert finding["title"] in html.unescape(page)


def check_no_process_is_left():
    myself = psutil.Process()
    try:
        wait_until(lambda: not descendants(myself), "all processes had ended")
    except AssertionError as error:
        raise AssertionError(f"left: {list(descendants(myself))}") from error
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG) != (0, 0):
            pass


def check_nothing_is_left(directory):
    left = [path for temporary in TEMPORARY for path in temporary.iterdir()]
    for pattern in ("running", "starting", "*.tmp", ".latest*"):
        left += directory.rglob(pattern)
    assert not left, f"left: {left}"


if __name__ == "__main__":
    assert os.getpid() == 1, "start it with `unshare`, as test_accidents.py does"
    name, seed, accidents = sys.argv[1:]
    try:
        Driver(SUBJECTS[name], int(seed)).run(int(accidents))
    except BaseException:  # the small disk vanishes with this process
        shutil.copytree(STORE, "store-at-failure", symlinks=True, ignore=shutil.ignore_patterns("ballast"))
        raise
