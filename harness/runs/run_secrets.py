"""The secrets of a run that has ended. Bundles, explanations and the run's own files are all masked with these."""

from collections.abc import Iterable
from pathlib import Path

from harness.checkers.case import Case
from harness.errors import UserError
from harness.record.redaction.masking import Mask, shell_secrets
from harness.record.results import CheckResult
from harness.record.rows import RecordedRun
from harness.record.scrubbing import scrub_run, secrets_in_record
from harness.record.store import read_environment, write_environment
from harness.record.unmasked_checks import keep_differences, note_unchecked
from harness.record.unmasked_logs import forget_unmasked_logs
from harness.runs.opened_files import OPENED, opened_in
from harness.stored.plans import load_plan
from harness.system_kind import kind_for
from harness.systems.loading.secret_values import secrets_of
from nemesis.plan import Plan


def secrets_of_run(plan: Plan, directory: Path, files: Iterable[Path] = ()) -> dict[str, str]:
    """Value -> name: the plan's secrets, and those in what the run has opened or made. ``files``: more to search."""
    opened = map(Path, opened_in(read_environment(directory)))
    try:
        secrets = secrets_of(plan, [*opened, *files])
    except UserError:  # the system can no longer be loaded
        secrets = shell_secrets()
    return secrets | {value: name for value, name in secrets_in_record(directory).items() if value not in secrets}


def scrub_keeping_verdict(plan: Plan, directory: Path, mask: Mask, *, may_check: bool) -> None:
    """Mask the record, and store the results that this changes. Without ``may_check``, such a run cannot pass."""
    unmasked = None
    try:
        if kind_for(plan).masking_may_change_checks(directory, mask):
            note_unchecked(directory)
            unmasked = _checks(directory) if may_check else None
    finally:
        forget_unmasked_logs(directory)
        scrub_run(directory, mask)
    if unmasked is not None:
        keep_differences(directory, unmasked, _checks(directory), mask)


def _checks(directory: Path) -> list[CheckResult]:
    """The stored plan has the faults that the run has added."""
    plan = load_plan(directory / "plan.json")
    return list(kind_for(plan).check(Case(RecordedRun(directory), plan)))


def scrub_opened_files(directory: Path, mask: Mask) -> None:
    """Mask their names in env.json. Directories keep theirs, because the tested build is found through them."""
    facts = read_environment(directory)
    masked = dict(facts)
    for section in facts.keys() & {"programs", OPENED}:
        masked[section] = {}
        for path, digest in facts[section].items():
            folder, slash, name = path.rpartition("/")
            masked[section][folder + slash + mask.file_name(name)] = digest
    if masked != facts:
        write_environment(directory, masked)
