"""One call of `torture profile`: measure some systems, add the stored profiles, and write the results."""

import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.api.listener import Listener
from harness.api.running import default_jobs
from harness.campaigns.profiling.profiler import Profiler, Subject
from harness.campaigns.profiling.subjects import make_subjects
from harness.errors import UserError
from harness.failures.reproducing.runner import runner_for
from harness.record.profile import HEALTHY, Cell, Profile, write_profiles
from harness.record.store import link_latest, new_run_directory
from harness.runs.checking import index_store
from harness.runs.workers.interrupt import deferred_interrupts, interruptible
from harness.text.plurals import count
lazy from reports.pages.profile import write_profile_page


class Request(NamedTuple):
    """What to measure."""

    systems: Sequence[str]
    cells: Sequence[Cell]
    seeds: range
    hold_ns: int
    options: dict[str, Any]
    """Options of ``harness.run``, which apply to every system."""
    backend: str | None = None
    timeout_ns: int | None = None
    jobs: int | None = None
    sizes: Sequence[int] = ()
    """Each system is measured with each of these numbers of nodes; by default with its own."""


class Page(NamedTuple):
    directory: Path
    profiles: tuple[Profile, ...]
    interrupted: bool


def make_page(
    stored: Sequence[Profile], request: Request, names: Sequence[str], store: Path, listener: Listener
) -> Page:
    """``names`` replace those of the first profiles. Raises UserError, or KeyboardInterrupt if nothing was measured."""
    earlier_backend = stored[0].setup.backend if stored else ""
    subjects = _subjects(request, earlier_backend)
    unique = _unique_names([one.name for one in stored] + [one.name for one in subjects], names)
    stored = [replace(profile, name=name) for profile, name in zip(stored, unique, strict=False)]
    for subject, name in zip(subjects, unique[len(stored) :], strict=True):
        subject.name = name
    jobs = request.jobs or min((default_jobs(runner_for(subject.backend), None) for subject in subjects), default=1)
    directory = new_run_directory(store, "profile", request.seeds[0])
    profiler = Profiler(subjects, directory, request.seeds, request.hold_ns, jobs, listener)
    with interruptible():
        interrupted = bool(subjects) and _measure(profiler, request, directory, listener)
        profiles = (*stored, *profiler.profiles())
        with deferred_interrupts():
            write_profiles(directory, profiles)
            link_latest(directory.parent, directory)
    listener.busy("writing the report")
    for warning in (*_write_page(directory, profiles), *index_store(store)):
        listener.warning(warning)
    return Page(directory, profiles, interrupted)


def _subjects(request: Request, earlier_backend: str) -> list[Subject]:
    subjects = []
    for nodes in request.sizes or (None,):
        options = request.options | {"nodes": nodes}
        for subject in make_subjects(request.systems, request.backend, request.timeout_ns, options, earlier_backend):
            if len(request.sizes) > 1:
                size = count(subject.steady.cluster.nodes, "node")
                subject.name = size if len(request.systems) == 1 else f"{size}: {subject.name}"
            subjects.append(subject)
    return subjects


def _measure(profiler: Profiler, request: Request, directory: Path, listener: Listener) -> bool:
    """Returns whether it was interrupted. An error is raised only if there is nothing worth keeping."""
    try:
        profiler.measure(request.cells, request.options.get("rate"))
    except (KeyboardInterrupt, UserError) as error:
        runs = (run for profile in profiler.profiles() for run in profile.runs)
        if all(run.cell == HEALTHY and not run.kept for run in runs):
            shutil.rmtree(directory, ignore_errors=True)
            raise
        if isinstance(error, KeyboardInterrupt):
            return True
        listener.warning(f"the measurement ended early: {error}")
    return False


def _unique_names(usual: Sequence[str], given: Sequence[str]) -> list[str]:
    if len(given) > len(usual):
        raise UserError(f"--name is given {len(given)} times; give it at most once for each profile, --system and size")
    names: list[str] = []
    for name in (*given, *usual[len(given) :]):
        names.append(f"{name} ({len(names) + 1})" if name in names else name)
    return names


def _write_page(directory: Path, profiles: Sequence[Profile]) -> list[str]:
    """Returns warnings: an error in the report never changes the verdict."""
    try:
        write_profile_page(directory, profiles)
    except Exception as error:
        return [f"the report could not be written: {type(error).__name__}: {error}"]
    return []
