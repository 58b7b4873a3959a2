"""The backends, by name. A backend's module is imported only when a run uses it."""

from collections.abc import Mapping
from typing import Any

from msgspec.structs import asdict

from harness.backends.entry import BackendEntry
from harness.backends.probe.abilities import why_no_boxes, why_no_virtual_time
from harness.errors import UserError
from harness.plugins.registry import PLUGINS
from nemesis.faults.custom import NEEDS_REAL_TIME, has_custom_fault
from nemesis.plan import Plan
from nemesis.suggest import did_you_mean

MAELSTROM = "harness.backends.maelstrom.backend:MaelstromBackend"


BACKENDS = {
    entry.name: entry
    for entry in (
        BackendEntry(
            "boxes",
            "your program in namespaces, in real time",
            "harness.backends.boxes.backend:BoxesBackend",
            ("system",),
            why_not_here=why_no_boxes,
        ),
        BackendEntry(
            "virtual",
            "your program under a system call tracer, in virtual time",
            "harness.backends.virtual.backend:VirtualBackend",
            ("system",),
            first_difference="harness.backends.virtual.kernel.call_log:first_difference",
            deterministic=True,
            why_not_here=why_no_virtual_time,
        ),
        BackendEntry(
            "maelstrom",
            "a program that speaks the Maelstrom protocol, in real time",
            MAELSTROM,
            ("maelstrom",),
        ),
        BackendEntry(
            "virtual-maelstrom",
            "a program that speaks the Maelstrom protocol, in virtual time",
            "harness.backends.maelstrom.backend:NestedMaelstromBackend",
            ("maelstrom",),
            deterministic=True,
            wraps="harness.runs.nested:run_nested",
            short_name="virtual",
            why_not_here=why_no_virtual_time,
        ),
        *(
            BackendEntry(name, deployments=plugin.deployments, **asdict(backend))
            for plugin in PLUGINS
            for name, backend in plugin.backends.items()
        ),
    )
}


def backends_for(plan: Plan) -> list[BackendEntry]:
    """The backends that can run this plan's system, the default first."""
    fitting = [entry for entry in BACKENDS.values() if plan.cluster.deployment in entry.deployments]
    return [entry for entry in fitting if entry.plays_steps] if plan.steps else fitting


def find_backend(plan: Plan, name: str | None = None) -> BackendEntry:
    """Return the backend with this name (None: the default). Raises UserError if it cannot run the plan."""
    fitting = backends_for(plan)
    for entry in fitting:
        if name in (None, entry.name, entry.short_name):
            if entry.deterministic and has_custom_fault(plan.faults):
                advice = f"use torture run --backend {fitting[0].name}"
                raise UserError(f"backend {entry.name} cannot run this plan: {NEEDS_REAL_TIME}; {advice}")
            return entry
    choices = " or ".join(entry.name for entry in fitting)
    if name in BACKENDS and plan.steps:
        raise UserError(f"backend {name} cannot run a plan with steps, which has no clock; use {choices}")
    if name in BACKENDS:
        raise UserError(f"backend {name} runs {BACKENDS[name].about}, and cannot run this system; use {choices}")
    raise UserError(f"unknown backend {name!r}{did_you_mean(str(name), BACKENDS)}; this system runs on {choices}")


def recorded_backend(plan: Plan, environment: Mapping[str, Any]) -> BackendEntry:
    name = environment.get("backend")
    fitting = backends_for(plan)
    return next((entry for entry in fitting if entry.name == name), fitting[0])
