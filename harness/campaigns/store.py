"""A campaign's directory: its database, and the run directories of a few runs that are worth a look.

A run is kept and synced before the commit that refers to it, and deleted only after the synced commit that drops it.
So whenever the campaign is killed or loses power, its database describes files that exist. What cannot be written is
tried again with each commit.
"""

import re
import shlex
import shutil
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.campaigns.tasks import RunRow, Task, unpack
from harness.campaigns.views import SCRATCH
from harness.errors import HarnessFault, UserError, writing_to
from harness.failures.findings.finding import BEST_PLAN, Finding, moved_to
from harness.failures.findings.leading import SYMPTOM_FILE, mark_kept_for
from harness.failures.reproducing.recorded_runner import runner_on
from harness.failures.reproducing.runner import Attempt, Runner, discard_record
from harness.failures.reproducing.shrinking.result import ShrinkResult
from harness.host import ownership
from harness.host.files import is_disk_full, sync_path, sync_tree
from harness.record import explanation
from harness.record.archives import extracted
from harness.record.campaign_database import ROWS, STARTING, CampaignDatabase, remove_false_starts
from harness.record.results import SHRUNK_PLAN, SHRUNK_RUN, read_results, write_results
from harness.record.store import LATEST, environment, link_latest, new_run_directory, write_environment, write_plan
from harness.runs.stored_code import remember_code
from harness.runs.workers.deadline import OutOfTime
from harness.runs.workers.interrupt import deferred_interrupts
from harness.runs.workers.pool import WorkerDied, call_within_deadline
from nemesis.plan import Plan
from nemesis.plan.reproducer import Symptom
lazy from harness.failures.reproducing.shrinking.output import SHRUNK_TEST, write_shrunk, write_shrunk_run

KEPT_IN_REAL_TIME = 5
"""How many failed runs are kept for each rule. A deterministic backend keeps one, since seeds reproduce the others."""
NEW_PARENTS = 3
"""A campaign may have added names to store/campaign, to the store, and to the directory that holds it."""
DISKS = "data"
"""The nodes' disks in a run. They can be large, and a replay makes them again, so they are neither synced nor copied."""
FILES_OF_FINDING = (SHRUNK_RUN, SHRUNK_PLAN, BEST_PLAN, SYMPTOM_FILE, SHRUNK_TEST, explanation.FILE, ownership.LIST)


class CampaignStore:
    """Raises UserError if the directory cannot be created."""

    def __init__(self, store: Path, name: str, seed: int, runner: Runner) -> None:
        self.directory = new_run_directory(store, name, seed)
        self.scratch = self.directory / SCRATCH
        """The directory in which local workers record their runs."""
        self.first: dict[str, Path] = {}
        """The directory of the first run for each violated rule, and for the verdicts INCONCLUSIVE and ERROR."""
        self.excused: dict[int, Path] = {}
        """The first run with each excused crash or outage, keyed by its seed."""
        self._runner = runner
        self._problems: dict[str, str] = {}
        self._counts: Counter[str] = Counter()
        self._kept: set[Path] = set()
        self._digests: dict[Path, str] = {}
        """Runs with the same rule and seed may have different plans."""
        self._kept_for: dict[Path, Symptom] = {}
        self._records: dict[tuple[str, int, int, str], Path] = {}
        """Where the record of each kept run has gone. Its further symptoms get copies."""
        self._inherited: set[Path] = set()
        self._unwritten: dict[Path, Callable[[], object]] = {}
        self._unsynced: set[Path] = set()
        """The runs that have changed since the last commit."""
        self._must_sync = True
        self._released: list[str] = []
        self._appended: dict[str, bytearray] = {}
        latest = self.directory.with_name(LATEST)
        self._previous = latest.parent / latest.readlink() if latest.is_symlink() else None
        remove_false_starts(self.directory.parent)
        with writing_to(self.directory):
            self._database = CampaignDatabase(self.directory)
            write_environment(self.directory, environment())
            self.scratch.mkdir()

    @property
    def unwritten(self) -> tuple[str, ...]:
        """What is missing on the disk at present, and why."""
        return tuple(f"{name}: {reason}" for name, reason in self._problems.items())

    def is_full(self) -> bool:
        return is_disk_full(self.directory)

    def become_latest(self) -> None:
        """Call this after a synced commit. The next campaign would delete one that still seems to be starting."""
        with deferred_interrupts(), writing_to(self.directory):
            (self.directory / STARTING).unlink()
            # Not the whole tree: closing a descriptor of the database would drop the locks of its connection.
            sync_path(self.directory / "env.json")
            sync_path(self.directory)
            link_latest(self.directory.parent, self.directory)
            for parent in self.directory.resolve().parents[:NEW_PARENTS]:
                sync_path(parent)

    def restore_latest(self) -> None:
        if self._previous is not None:
            link_latest(self.directory.parent, self._previous)

    # -- the database

    def append(self, log: str, lines: bytes) -> None:
        self._appended.setdefault(log, bytearray()).extend(lines)

    def commit(self, documents: Mapping[str, bytes], *, sync: bool = False) -> bool:
        """Commit the documents and all that was appended. Returns whether that succeeded.

        The first commit is synced, and so is one with ``sync`` or after a run was kept or released.
        """
        for path in list(self._unwritten):
            self._write(path, self._unwritten[path])
        appended = {log: bytes(lines) for log, lines in self._appended.items()}
        with deferred_interrupts(), self._noting_errors("the campaign's results"):
            has_changed_runs = bool(self._unsynced or self._released)
            for run in self._unsynced:
                sync_tree(run, skipped=[DISKS])
            self._database.commit(documents, appended, sync=sync or self._must_sync or has_changed_runs)
            self._must_sync = False
            self._unsynced.clear()
            self._appended.clear()
            while self._released:
                discard_record(self._released.pop())
            return True
        return False

    def sync_all_with_next_commit(self) -> None:
        """Include all runs again, since their results and explanations may have been rewritten."""
        self._unsynced |= self._kept | self._inherited
        self._must_sync = True

    def export_documents(self) -> None:
        with self._noting_errors("campaign.json and the search's memory"):
            self._database.export_documents()

    def export_logs(self) -> None:
        with self._noting_errors(ROWS):
            self._database.export_logs()

    def clear_scratch(self, *, keep_records: bool, messages: str = "") -> None:
        """``keep_records``: an error message may refer to the logs of an unfinished run.

        Without it, only the runs that ``messages`` names are kept.
        """
        for path in list(self._unwritten):
            self._write(path, self._unwritten[path])
        kept = {run for run in self.scratch.glob("run-*") if keep_records or run.name in messages}
        if not kept or self.is_full():
            shutil.rmtree(self.scratch, ignore_errors=True)
        elif not keep_records:
            for directory in set(self.scratch.iterdir()) - kept:
                shutil.rmtree(directory, ignore_errors=True)

    def close(self) -> None:
        self._database.close()
        remove_false_starts(self.directory.parent)

    # -- kept runs

    def add(self, task: Task, row: RunRow) -> None:
        """Append the row, and keep the first runs of each rule. The caller keeps or discards any other failed run."""
        self.append(ROWS, msgspec.json.encode(row.stored()) + b"\n")
        group = row.rule or row.undecided
        if not group:
            self._discard_unless_kept(row)
            return
        self._counts[group] += 1
        if self._counts[group] <= (KEPT_IN_REAL_TIME if row.rule and not self._runner.deterministic else 1):
            self.first.setdefault(group, self.keep(task, row))
        elif not row.rule:
            self._discard_unless_kept(row)

    def keep_excused(self, task: Task, row: RunRow) -> None:
        """Keep the first run with some excused crash or outage. Call this before ``add``."""
        self.excused[row.seed] = self.keep(task, row)

    def _discard_unless_kept(self, row: RunRow) -> None:
        if row.seed not in self.excused:
            discard_record(row.directory)

    def keep(self, task: Task, row: RunRow, symptom: Symptom | None = None) -> Path:
        """Keep the run, if that has not been done yet, and return its directory. ``symptom``: what it is kept for.

        Each further symptom of a run gets a copy, which will hold its own shrunk plan and explanation.
        """
        symptoms = [failure.symptom for failure in row.attempt.symptoms] if row.attempt else []
        named_for = (symptom or symptoms[0]) if len(symptoms) > 1 else None
        rule = named_for.rule if named_for else row.rule
        kept = self._records.setdefault(_identity(row), self._place(row, rule))
        self._keep_once(kept, row, partial(self._keep_run, task, row, kept))
        if symptom is None or row.attempt is None:  # the simulator records its first violation itself
            return kept
        if named_for and self._kept_for.get(kept, symptom) != symptom:
            original = kept
            kept = self._place(row, symptom.rule, symptom)
            self._keep_once(kept, row, partial(_copy_record, original, kept))
        self._kept_for[kept] = symptom
        self._write(kept / SYMPTOM_FILE, partial(mark_kept_for, kept, symptom))
        return kept

    def awaits_record(self, row: RunRow) -> bool:
        """Whether the run is to be kept, but could not be moved yet."""
        return self._records.get(_identity(row)) in self._unwritten

    def _place(self, row: RunRow, rule: str, symptom: Symptom | None = None) -> Path:
        label = row.undecided.lower() or "excused"
        if rule:
            label = "failure-" + re.sub(r"[^\w.-]", "-", rule)[:120]
        if row.crash_test:  # it has the seed of the run that it came from
            label += f"-test{row.crash_test}"

        def is_taken(place: Path) -> bool:
            has_other_symptom = symptom is not None and self._kept_for.get(place, symptom) != symptom
            return place in self._inherited or self._digests.get(place, row.digest) != row.digest or has_other_symptom

        place = self.directory / f"{label}-{row.seed}"
        while is_taken(place):
            place = place.with_name(f"{place.name}.again")
        return place

    def _keep_once(self, kept: Path, row: RunRow, write: Callable[[], object]) -> None:
        if str(kept) in self._released:
            self._released.remove(str(kept))
        elif kept not in self._kept:
            self._write(kept, write)
        self._kept.add(kept)
        self._digests[kept] = row.digest

    def keep_shrunk(self, run: Path, result: ShrinkResult, archive: bytes) -> str:
        """Store a shrunk plan beside the run that it came from. Returns its file, or "" if it could not be written."""
        self._unsynced.add(run)
        with self._noting_errors(f"{run.name}/{SHRUNK_RUN}"):
            plan_file, _ = write_shrunk(result, run)
            record = Attempt("", "", directory=extracted(archive, self.scratch)) if archive else None
            if record is not None or self._runner.in_memory:
                write_shrunk_run(result, run, record)
            return str(plan_file)
        return ""

    def inherit(self, finding: Finding) -> Finding:
        """Copy the runs of an earlier campaign's finding, so that this campaign does not depend on that one."""
        runs = [Path(plan).parent for plan in finding.other_plans]
        if finding.directory:
            runs.append(Path(finding.directory))
        for run in runs:
            copy = self.directory / run.name
            if copy not in self._inherited:
                self._inherited.add(copy)
                self._unsynced.add(copy)
                with writing_to(copy):
                    _copy_run(run, copy)
        return moved_to(finding, self.directory)

    def release(self, directory: str) -> None:
        """Delete a run that no finding needs, unless it is the first of its kind or was inherited."""
        run = Path(directory)
        if not directory or run in (*self.first.values(), *self.excused.values()) or run in self._inherited:
            return
        for path in [path for path in self._unwritten if path.is_relative_to(run)]:
            del self._unwritten[path]
            self._problems.pop(str(path.relative_to(self.directory)), None)
        self._kept.discard(run)
        self._unsynced.discard(run)
        self._released.append(directory)

    def _keep_run(self, task: Task, row: RunRow, kept: Path) -> None:
        plan = row.plan or task.make_plan()
        remember_code(plan)  # the run may have been on another machine
        if self._runner.in_memory and row.rule:  # such a run is recorded by running it again
            shutil.rmtree(kept, ignore_errors=True)
            self._runner.keep(plan, Attempt(row.rule, row.sentence), kept)
        elif kept.exists():  # an earlier try has moved the record, and `torture report` can check it
            write_plan(kept, plan)
        elif record := self._record_of(plan, row):
            self._runner.keep(plan, Attempt(row.rule, row.sentence, directory=record), kept)
        else:
            kept.mkdir()
            write_plan(kept, plan)
            write_environment(
                kept, environment() | {"backend": row.backend or self._runner.backend, "sentence": row.sentence}
            )

    def _record_of(self, plan: Plan, row: RunRow) -> str:
        """The directory of the run's record; "" if there is none."""
        record = unpack(row, self.scratch).directory
        if not record or Path(record).exists():
            return record
        # It was deleted as a likely duplicate.
        with suppress(HarnessFault, UserError, WorkerDied, OutOfTime):
            attempt: Attempt = call_within_deadline(runner_on(self._runner, row.backend).attempt, plan, self.scratch)
            return attempt.directory
        return ""

    def _write(self, path: Path, write: Callable[[], object]) -> None:
        self._unwritten[path] = write
        self._unsynced.add(self.directory / path.relative_to(self.directory).parts[0])
        with self._noting_errors(str(path.relative_to(self.directory))):
            write()
            del self._unwritten[path]

    @contextmanager
    def _noting_errors(self, name: str) -> Iterator[None]:
        self._problems.pop(name, None)
        try:
            yield
        except OSError as error:
            self._problems[name] = error.strerror or str(error)


def _identity(row: RunRow) -> tuple[str, int, int, str]:
    return row.rule or row.undecided, row.seed, row.crash_test, row.digest


def _copy_record(run: Path, copy: Path) -> None:
    """Copy the run without what was made for its finding."""
    shutil.rmtree(copy, ignore_errors=True)  # an earlier try may have left a part
    _copy_run(run, copy, *FILES_OF_FINDING)


def _copy_run(run: Path, copy: Path, *left_out: str) -> None:
    """The nodes' disks and unreadable files are left out. The pages are too: their commands name the old directory."""
    is_unwanted = shutil.ignore_patterns(DISKS, "report.html", "*.tmp")

    def ignored(parent: str, names: list[str]) -> set[str]:
        unwanted = is_unwanted(parent, names) | set(left_out if Path(parent) == run else ())
        return unwanted | {name for name in names if name not in unwanted and not _is_readable(Path(parent, name))}

    shutil.copytree(run, copy, symlinks=True, ignore=ignored)
    for directory in (copy, copy / SHRUNK_RUN):
        with suppress(FileNotFoundError):
            _move_results(directory)


def _is_readable(path: Path) -> bool:
    try:
        if path.is_symlink():
            return True
        if path.is_dir():
            list(path.iterdir())
            return True
        if not path.is_file():
            return False
        with path.open("rb") as file:
            while file.read(1 << 20):
                pass
    except OSError:
        return False
    return True


def _move_results(run: Path) -> None:
    """Make the results name their new directory. Damaged ones are removed, so that `torture report` makes them anew."""
    try:
        results = read_results(run)
    except UserError:
        (run / "results.json").unlink()
        return
    command = shlex.join([*shlex.split(results.reproduce)[:-1], str(run / "plan.json")])
    write_results(run, replace(results, reproduce=command))
