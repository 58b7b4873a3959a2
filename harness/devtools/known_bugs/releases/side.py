"""A *side* is what gets a score: one version of the harness, with one strategy. It runs in processes of its own."""

import hashlib
import os
import subprocess
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Self

import msgspec

from harness.devtools.known_bugs.releases import recorder
from harness.devtools.known_bugs.releases.catalogue import Release
from harness.devtools.known_bugs.releases.install import install, search_path
from harness.devtools.known_bugs.rows import SEEDS_PER_TRIAL
from harness.devtools.revisions import start_python
from harness.errors import UserError
from harness.failures.reproducing.odds import least_to_pass
from harness.failures.reproducing.retest import PlanRetest, RetestResult
from harness.host.children import die_with_parent
from harness.record.own_commit import PACKAGE_ROOT, own_version
from harness.record.results import EXIT_INTERRUPTED, Verdict
from harness.regression.checkout import check_out
from harness.regression.repository import Repository
from nemesis.plan.reproducer import Reproducer

CACHE = Path("build/releases")
STORE = Path("store/releases")
RETEST_RUNS = least_to_pass(Reproducer(symptoms=(), backend=""))
"""The fewest that a retest accepts. The plan is not shrunk, so each costs as much as a run of the campaign."""
UNLIMITED = "100h"
"""The recorder ends a campaign, because ``--for`` counts real time."""


@dataclass(frozen=True)
class Side:
    tree: Path
    version: str
    code: str
    """A hash of the source that decides what a campaign finds. Results with the same hash need no repeat.

    It is empty if the results are not recorded."""
    strategy: str
    trial: int = 1
    """Each trial has its own seeds and campaigns."""

    @classmethod
    def of(cls, revision: str | None, strategy: str) -> Self:
        """Without a ``revision``, the running code. Raises UserError."""
        if revision is None:
            return cls(PACKAGE_ROOT, own_version(), code_hash(PACKAGE_ROOT), strategy)
        repository = Repository(PACKAGE_ROOT)
        commit = repository.commit(revision)
        tree = STORE.resolve() / "trees" / commit.short  # it stays, because the kept runs refer to its files
        check_out(repository, commit, tree)
        return cls(tree, commit.short, code_hash(tree), strategy)

    def directory(self, release: Release) -> Path:
        trial = f"-{self.trial}" if self.trial > 1 else ""
        return STORE.resolve() / f"{self.strategy}-{self.code}{trial}" / ",".join([release.id, *release.settings])

    def search(self, release: Release, budget_s: float, deadline: float, jobs: int) -> list[recorder.EndedRun]:
        """Start or continue the release's campaign, until the budget or the deadline. Raises UserError."""
        directory = self.directory(release)
        journal = recorder.read_journal(directory)
        if recorder.used_s(journal) < budget_s:
            options = ["--store", directory, "--jobs", jobs, "--for", UNLIMITED, "--shrink-for=0", "--no-explain"]
            if journal:
                options += ["--continue", directory / "campaign/latest"]
            else:
                options += ["--system", release.system, "--strategy", self.strategy]
                options += ["--seed", self.trial * SEEDS_PER_TRIAL]
                options += [f"--set={setting}" for setting in release.settings]
            output = directory / "campaign.log"
            self._python(release, [recorder.__file__, directory, budget_s, deadline, "simulate", *options], output)
            journal = recorder.read_journal(directory)
        if not any(run.programs for run in journal):
            raise UserError(f"the system did not run; see campaign.log and campaign.err in {directory}")
        _must_have_run(release, (path for run in journal for path in run.programs))
        return journal

    def retest(self, run: Path, fixed: Release) -> PlanRetest:
        """Retest a failed run on another release, unless that has been done. Raises UserError."""
        store = run.with_name(f"{run.name}-on-{fixed.id}")
        output = store / "retest.json"
        retest = _read_retest(output)
        if retest is None:
            options = ["--backend=virtual", "--jobs=1", "--runs", RETEST_RUNS, "--store", store, "--json"]
            self._python(fixed, ["-m", "harness", "retest", run / "plan.json", *options], output)
            retest = _read_retest(output)
        if retest is None or retest.tested is None:
            raise UserError(f"the retest on {fixed.id} has no result; see {output}")
        _must_have_run(fixed, (store / path for path in retest.tested.programs))
        return retest

    def run_plan(self, release: Release, options: Sequence[str], store: Path) -> Path:
        """Run ``torture run`` in virtual time, and return the run's directory. Raises UserError."""
        output = store / "run.log"
        self._python(release, ["-m", "harness", "run", "--backend=virtual", "--store", store, *options], output)
        run = (store / "latest").resolve()
        if not (run / "results.json").is_file():
            raise UserError(f"the plan did not run on {release.id}; see run.log and run.err in {store}")
        return run

    def _python(self, release: Release, arguments: Sequence[object], output: Path) -> None:
        """Run Python with this side's code and this release, in the directory of ``output``."""
        variables = search_path(release, install(release, CACHE))
        variables["PYTHONPATH"] = os.pathsep.join(filter(None, [variables.get("PYTHONPATH"), str(self.tree)]))
        output.parent.mkdir(parents=True, exist_ok=True)
        with output.open("wb") as stdout, output.with_suffix(".err").open("wb") as stderr:
            process = start_python(
                self.tree,
                arguments,
                variables | {"TORTURE_PICTURES": "0"},
                cwd=output.parent,
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,  # so that Ctrl-C reaches it only once, from here
                preexec_fn=partial(die_with_parent, os.getpid()),
            )
        try:
            process.wait()
        finally:
            process.terminate()
            process.wait()
        if self.code and code_hash(self.tree) != self.code:
            raise UserError(f"the source has changed meanwhile; remove {output.parent}, and use --revision HEAD")


def code_hash(tree: Path) -> str:
    sources = [*tree.glob("harness/**/*.py"), *tree.glob("nemesis/**/*.py")]
    digest = hashlib.sha256()
    for source in sorted(sources):
        if not source.relative_to(tree).as_posix().startswith("harness/devtools/"):
            digest.update(source.read_bytes())
    return digest.hexdigest()[:12]


def _read_retest(output: Path) -> PlanRetest | None:
    """None unless the retest has come to its end."""
    try:
        printed = msgspec.json.decode(output.read_bytes())
        (retest,) = msgspec.convert(printed, RetestResult).plans
    except FileNotFoundError, ValueError, msgspec.DecodeError:
        return None
    is_complete = printed["exit_code"] != EXIT_INTERRUPTED and retest.verdict is not Verdict.ERROR
    return retest if is_complete else None


def _must_have_run(release: Release, opened: Iterable[str | Path]) -> None:
    prefix = install(release, CACHE)
    if not any(Path(path).resolve().is_relative_to(prefix) for path in opened):
        raise UserError(f"the runs opened no file in {prefix}, so they tested another version than {release.id}")
