"""Keeps the failed runs that a command meets on the side, if it has no campaign that would make findings of them."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.failures.reproducing.backend_choice import deterministic_backend
from harness.failures.reproducing.runner import Attempt, runner_for
from harness.record.archives import extracted
from harness.record.results import read_results
from harness.record.store import new_run_directory, store_of
from harness.runs.checking import move_run, render
from harness.runs.failure_inbox import FailedRun, Inbox, open_inbox, reproducing, symptoms_of
from harness.runs.workers.interrupt import deferred_interrupts


def keep_failed_run(run: FailedRun, store: Path) -> Path:
    """Put the run into the store, with its report. Returns its directory."""
    with deferred_interrupts():
        directory = new_run_directory(store, run.plan.name, run.plan.seed)
        directory.rmdir()
        if run.archive:
            move_run(Path(extracted(run.archive, directory.parent)), directory)
            directory.chmod(0o755)
        else:
            first = run.failures[0]
            runner = runner_for(deterministic_backend(run.plan))
            runner.keep(run.plan, Attempt(first.symptom.rule, first.sentence), directory)
    render(directory, pictures=False)
    return directory


def other_failure_in_words(run: FailedRun, directory: Path) -> str:
    rules = ", ".join(dict.fromkeys(failure.symptom.rule for failure in run.failures))
    outcome = f"broke {rules}" if run.is_certain else "may have seen a bug"
    return f"another run {outcome}: {run.failures[0].sentence.rstrip('.')}. It is kept in {directory}"


@contextmanager
def keeping_other_failures(store: Path, warn: Callable[[str], None]) -> Iterator[Inbox]:
    """Keep the failed runs that the block leaves in the inbox, and name each in a warning, even after an error."""
    with open_inbox() as inbox:
        try:
            yield inbox
        finally:
            for run in inbox.take():
                warn(other_failure_in_words(run, keep_failed_run(run, store)))


@contextmanager
def rerunning(run: Path, warn: Callable[[str], None]) -> Iterator[None]:
    """For a block that runs variations of a checked run. Those that fail in another way are kept in its store."""
    with keeping_other_failures(store_near(run), warn), reproducing(*symptoms_of(run, read_results(run))):
        yield


def store_near(directory: Path) -> Path:
    """The store that holds the directory, or else the default one."""
    return store_of(directory) or Path("store")
