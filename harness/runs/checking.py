"""Check a finished run directory, and write results.json and the reports. Used by `torture run` and `torture check`."""

import os
import shlex
import shutil
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.backends.registry import recorded_backend
from harness.checkers.verdict import assemble, files_in
from harness.checkers.withholding import withheld
from harness.errors import UserError
from harness.host.ownership import NotReplaced
from harness.host.trust import refusals, remember_admitted
from harness.record.excuses import in_one_run
from harness.record.results import (
    EXIT_CODES,
    EXIT_INTERRUPTED,
    RANK,
    CheckResult,
    Results,
    Verdict,
    read_results,
    write_results,
)
from harness.record.rows import RecordedRun
from harness.record.store import INDEX, claim_run, read_environment
from harness.runs import early_end
from harness.runs.disturbances import blames_full_disk
from harness.runs.garbage import collecting_garbage
from harness.stored.plans import load_plan
lazy from reports.pages.campaign import write_campaign_page
lazy from reports.pages.index import write_index
lazy from reports.render import render_run

PICTURES_VARIABLE = "TORTURE_PICTURES"
"""If this environment variable is 0, reports have no PNG files, which take most of the time to write one."""


def check_run(directory: Path, warnings: list[str] | None = None, errors: Sequence[str] = ()) -> Results:
    """Check the run from its directory alone, and write results.json there.

    If ``warnings`` is given, a failure to write the results is appended to it instead of raised, and the verdict still
    holds. ``errors`` are harness errors that the caller knows of, but that a full disk may have kept out of the record.
    """
    results = _results_of(directory, errors)
    remember_admitted()
    _store(directory, results, warnings)
    return results


def check_stored_run(directory: Path, warnings: list[str]) -> Results:
    """Like ``check_run``, for a run that anybody may have recorded. Call it within ``reading``.

    If code was refused, nothing is written and the run cannot pass. A stored FAIL stands unless the check is complete.
    """
    claim_run(directory)
    with refusals() as refused:
        results = _results_of(directory, ())
    if refused:
        warnings.append(f"the check is incomplete: {refused[0]}")
    is_complete = not refused and results.verdict in (Verdict.PASS, Verdict.FAIL)
    if not is_complete and (failure := _stored_failure(directory)):
        why = "" if refused else f": {results.sentence}"
        warnings.append(f"this is the stored verdict, because the run could not be checked in full{why}")
        return failure
    if not refused:
        _store(directory, results, warnings)
    elif results.verdict is not Verdict.FAIL:
        results = _without_failures(results, str(refused[0]))
    return results


def _stored_failure(directory: Path) -> Results | None:
    with suppress(OSError, UserError):
        results = read_results(directory)
        return results if results.verdict is Verdict.FAIL else None
    return None


@collecting_garbage()
def _results_of(directory: Path, errors: Sequence[str]) -> Results:
    plan = load_plan(directory / "plan.json")
    environment = read_environment(directory)
    rows = [row for row in RecordedRun(directory).faults() if not row.is_planned]
    backend = recorded_backend(plan, environment)
    plan_path = shlex.quote(str(directory / "plan.json"))
    command = f"replay --backend {backend.name}" if backend.deterministic else "run --plan"
    reproduce = f"torture {command} {plan_path}"
    results = assemble(
        directory,
        plan,
        backend=backend.name,
        interrupted=any(row.kind == "interrupted" for row in rows),
        reproduce=reproduce,
        environment=environment,
    )
    for row in rows:
        if row.kind == "aborted":
            results = _without_failures(results, str(row.evidence.get("why")))
        elif row.kind == early_end.NOTE and not results.violations:
            remark = f"The faults ended early on a sign of {row.evidence['rule']}, which the whole run did not confirm."
            results = replace(results, sentence=f"{results.sentence} {remark}")
    recorded = [str(row.evidence.get("error")) for row in rows if row.kind == "error"]
    all_errors = list(dict.fromkeys([*recorded, *errors]))
    if blames_full_disk(all_errors):  # any part of the record may be missing
        results = _without_failures(results, "the disk was full")
    if not any(row.kind == "aborted" and row.evidence.get("disturbed") for row in rows):  # else they are consequences
        results = with_harness_errors(results, all_errors)
    return results


def _store(directory: Path, results: Results, warnings: list[str] | None) -> None:
    try:
        write_results(directory, results)
    except OSError as error:
        if warnings is None:
            raise
        again = f"torture check {shlex.quote(str(directory))}"
        warnings.append(f"results.json could not be written: {error.strerror}; free some disk space, then run: {again}")


def move_run(source: Path, directory: Path) -> None:
    """Move a recorded run, and make its results name the new directory. It is checked again only if need be."""
    shutil.move(source, directory)
    try:
        results = read_results(directory)
    except OSError, UserError:
        check_run(directory)
        return
    *command, old_plan = shlex.split(results.reproduce)
    reproduce = shlex.join([*command, str(directory / "plan.json")])
    results = replace(results, reproduce=reproduce, files=files_in(directory))
    if msgspec.json.encode(Path(old_plan).parent.name).strip(b'"') in msgspec.json.encode(results):
        check_run(directory)  # a checker has mentioned one of the run's files
    else:
        write_results(directory, results)


def _without_failures(results: Results, why: str) -> Results:
    """Make the verdict INCONCLUSIVE.

    An aborted run may lack rows and did not follow its plan, so its violations are withheld.
    """
    checks = tuple(
        withheld(one, f"not counted, because {why}: {one.summary}", why) if one.verdict is Verdict.FAIL else one
        for one in results.checks
    )
    exit_code = EXIT_INTERRUPTED if results.interrupted else EXIT_CODES[Verdict.INCONCLUSIVE]
    excused = in_one_run(excuse for check in checks for excuse in check.excused)
    return replace(
        results,
        checks=checks,
        verdict=Verdict.INCONCLUSIVE,
        exit_code=exit_code,
        sentence=f"No verdict: {why}.",
        excused=excused,
    )


def with_harness_errors(results: Results, errors: list[str]) -> Results:
    """If the harness failed, the verdict is ERROR, unless a violation was found anyway."""
    if not errors:
        return results
    about = "The harness itself ran without errors."
    check = CheckResult("harness", Verdict.ERROR, "; ".join(errors), about=about, stats={"errors": errors})
    results = replace(results, checks=(*results.checks, check))
    if RANK[results.verdict] >= RANK[Verdict.ERROR]:
        return results
    sentence = f"The harness failed: {errors[0]}"
    return replace(results, verdict=Verdict.ERROR, exit_code=EXIT_CODES[Verdict.ERROR], sentence=sentence)


def render(directory: Path, baseline: Path | None = None, *, pictures: bool = True) -> list[str]:
    """Write a checked run's reports, compared with ``baseline`` if given. Rendering errors are returned as warnings."""
    pictures = pictures and os.environ.get(PICTURES_VARIABLE) != "0"
    try:
        return list(render_run(directory, baseline, with_pictures=pictures).warnings)
    except Exception as error:
        return [f"the report could not be written: {type(error).__name__}: {error}"]


def render_campaign(directory: Path, failures: list[Path]) -> list[str]:
    """Write the page of a campaign and the reports of the failures that it kept; returns warnings."""
    warnings = [warning for run in failures if (run / "results.json").is_file() for warning in render(run)]
    try:
        write_campaign_page(directory)
    except Exception as error:
        warnings.append(f"{directory / 'report.html'} could not be written: {type(error).__name__}: {error}")
    return warnings


def index_store(store: Path) -> list[str]:
    """Write the page that lists the store's runs; returns warnings."""
    try:
        write_index(store)
    except NotReplaced as error:
        return [str(error)]
    except Exception as error:
        return [f"{store / INDEX} could not be written: {type(error).__name__}: {error}"]
    return []
