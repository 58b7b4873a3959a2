"""Turns a stored plan into the plan that a retest runs: today's system, with the failing run's arguments and settings."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from harness.api.listener import Listener
from harness.api.options import SystemLike, normalized
from harness.api.planning import given_plan
from harness.failures.reproducing.changes import Changes
from harness.failures.reproducing.failing_build import recorded_build
from harness.runs.current_system import current_system
from harness.runs.plan_file import plan_path, written_plan, written_system
from harness.runs.stored_code import announce_code
from harness.systems.launching.container import image_digests
from harness.systems.loading.from_plan import named_system, system_of
from nemesis.plan import Plan, Plant, SystemUsed

NO_MUTANT = "none"


class Subject(NamedTuple):
    path: Path
    plan: Plan
    stored_system: SystemUsed | None
    stored_mutant: Plant | None

    def changes(self, declared: str | None, *, on_cluster: bool) -> Changes:
        failing = recorded_build(self.plan, self.path)
        return Changes(self.plan, self.stored_system, self.stored_mutant, failing, declared, on_cluster=on_cluster)


def subject_of(
    path: Path,
    system: SystemLike,
    settings: Mapping[str, Any] | Sequence[str] | None,
    mutant: str | None,
    listener: Listener,
) -> Subject:
    """``path``: a plan file or a bundle. Raises UserError or PlanError."""
    written = written_plan(path)
    stored_system = written_system(written, plan_path(path).parent)
    stored_mutant = _mutant_in(written)
    if system is None and isinstance(written.get("system"), dict) and stored_system and stored_system.text is not None:
        system = _own_system(stored_system, path, listener)
    if (
        mutant is None
        and stored_mutant
        and stored_mutant.texts
        and all(map(Path.is_file, map(Path, stored_mutant.texts)))
    ):
        announce_code(written, path)
        mutant = stored_mutant.id  # its files are read again
    options = normalized({"settings": settings, "mutant": None if mutant == NO_MUTANT else mutant})
    plan = given_plan(system, options | {"plan": path}, listener)
    if mutant == NO_MUTANT:
        plan = replace(plan, mutant=None)
    if system is None:
        plan = _with_current_images(plan)
        if named_system(plan).pickled:
            listener.note(f"{path} holds a copy of the system object, and that copy is running; pass the current one")
    return Subject(path, plan, stored_system, stored_mutant)


def _own_system(stored: SystemUsed, path: Path, listener: Listener) -> str | None:
    system = current_system(stored, path)
    if system is None:
        listener.note(f"the system file was not found, so the copy in {path} is running; name yours with --system")
    else:
        announce_code({"system": {"name": stored.name}}, path)  # the plan has chosen this file, and not the user
    return system


def _with_current_images(plan: Plan) -> Plan:
    used = named_system(plan)
    if not used.images:
        return plan
    images = image_digests(replace(used, images={}), system_of(plan))
    return replace(plan, system=replace(used, images=images))


def _mutant_in(written: Mapping[str, Any]) -> Plant | None:
    try:
        return msgspec.convert(written.get("mutant"), Plant)
    except msgspec.ValidationError:
        return None
