"""The retests that have passed, so that a continued campaign need not repeat them on the same build.

A store has one file for each plan whose latest retest passed. It is named after the plan's content, so copies share it.
"""

import hashlib
import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.failures.reproducing.failing_build import build_of
from harness.failures.reproducing.retest import PlanRetest
from harness.host.files import write_atomically
from harness.programs.virtual.fingerprint import file_hashes
from harness.record.results import Verdict
from harness.systems.loading.from_plan import named_system
from nemesis.plan import Plan

FOLDER = ".passed-retests"
RULES_VERSION = 2
"""Passes of version 1 are ignored, because their faults may have ended without their events."""


class _Pass(msgspec.Struct, frozen=True):
    sentence: str
    files: dict[str, str]
    """Path -> SHA-256 of the programs that the retest ran, and of the files that they loaded."""
    setup: str
    """A hash of all else that decides what runs."""


def note_retest(store: Path, outcome: PlanRetest, plan: Plan, files: Mapping[str, str]) -> None:
    """Remember a pass, or forget one after a failure. ``plan`` is the one that ran. An error only costs a retest."""
    with suppress(OSError):
        path = _path(store, Path(outcome.plan))
        if outcome.verdict is Verdict.FAIL:
            path.unlink(missing_ok=True)
        elif outcome.verdict is Verdict.PASS:
            path.parent.mkdir(exist_ok=True)
            write_atomically(path, msgspec.json.encode(_Pass(outcome.sentence, dict(files), _setup(plan, files))))


def earlier_pass(store: Path, plan_file: Path, plan: Plan) -> PlanRetest | None:
    """The retest of that file, if it has passed with everything as it is now. ``plan`` is the one that would run."""
    try:
        passed = msgspec.json.decode(_path(store, plan_file).read_bytes(), type=_Pass)
    except OSError, msgspec.DecodeError:
        return None
    if file_hashes(passed.files) != passed.files or passed.setup != _setup(plan, passed.files):
        return None
    return PlanRetest(str(plan_file), Verdict.PASS, f"`torture retest` has passed on this build: {passed.sentence}")


def _path(store: Path, plan_file: Path) -> Path:
    return store / FOLDER / f"{hashlib.sha256(plan_file.read_bytes()).hexdigest()[:32]}.json"


def _setup(plan: Plan, files: Mapping[str, str]) -> str:
    """The directory and PATH are part of it, because they may lead to other programs than those in ``files``."""
    used = named_system(plan)
    system = (Path(used.name).name, used.text, used.pickled, used.arguments, used.settings, used.images)
    parts = (RULES_VERSION, system, plan.mutant, build_of(plan, files), os.environ.get("PATH", ""))
    return hashlib.sha256(msgspec.json.encode(parts, order="sorted")).hexdigest()
