"""Which backend replays, shrinks or simulates a plan. Only a backend that runs the plan's own system is ever chosen."""

from pathlib import Path

from harness.backends.registry import backends_for, find_backend, recorded_backend
from harness.errors import UserError
from harness.record.results import SHRUNK_RUN
from harness.record.store import read_environment
from nemesis.faults.custom import has_custom_fault
from nemesis.plan import Plan


def named_backend(plan: Plan, name: str | None) -> str:
    """Resolve a backend's name; None selects the real-time backend.

    Raises UserError if it cannot run the plan.
    """
    return find_backend(plan, name).name


def search_backend(plan: Plan, record: Path | None = None, asked: str | None = None) -> str:
    """Choose the backend for replay and shrinking. In order of preference: ``asked``; the system's own simulator; the
    backend of the run, or of the shrunk run, in the directory ``record``; the real-time backend."""
    if asked is not None:
        return named_backend(plan, asked)
    simulator = next((entry for entry in backends_for(plan) if entry.own_loop), None)
    if has_custom_fault(plan.faults):
        simulator = None
    facts = {} if record is None else read_environment(record) or read_environment(record / SHRUNK_RUN)
    if simulator is None and not facts and plan.reproducer is not None:
        return named_backend(plan, plan.reproducer.backend)
    return (simulator or recorded_backend(plan, facts)).name


def deterministic_backend(plan: Plan) -> str:
    """Choose the backend for ``torture simulate``. Raises UserError if the system has no deterministic one."""
    for entry in backends_for(plan):
        if entry.deterministic:
            return named_backend(plan, entry.name)
    raise UserError("no deterministic backend can run this system; use `torture run --runs N` for a real-time campaign")
