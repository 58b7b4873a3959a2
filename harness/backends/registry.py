"""The backends, by name. A backend's module is imported only when a run uses it."""

from __future__ import annotations

from collections.abc import Mapping
from pkgutil import resolve_name
from typing import Any

import msgspec

from harness.backends.contract import Backend
from harness.errors import UserError
from nemesis.plan import Plan
from nemesis.suggest import did_you_mean

BOXED = "boxed"
_PAXOS = ("collapsed", "classic")


ONLY_FOR_PROGRAMS = {"io_error": "the built-in Paxos's simulated disk has no such fault; use sync_error or disk_full"}


class BackendEntry(msgspec.Struct, frozen=True):
    name: str
    about: str
    code: str
    """``module:Class`` of a ``contract.Backend``."""
    deployments: tuple[str, ...]
    """The values of ``plan.cluster.deployment`` that it runs."""
    deterministic: bool = False
    """The same plan gives the same run, and ``digest`` in env.json proves it."""
    own_loop: bool = False
    """``code`` is a function ``(plan, directory) -> Results`` that runs the plan in its own event loop and records it."""
    wraps: str = ""
    """``code`` is a function that runs this other backend in virtual time, as ``runs.nested.run_nested`` does."""
    old_name: str = ""
    first_difference: str = ""
    """``module:function`` that takes two run directories and says where the runs diverge."""

    @property
    def world(self) -> str:
        """The value of ``world`` in env.json and results.json."""
        return self.old_name or self.name

    def load(self) -> type[Backend]:
        if self.wraps:
            return BACKENDS[self.wraps].load()
        assert not self.own_loop, f"{self.name} has no Backend class"
        backend: type[Backend] = resolve_name(self.code)
        return backend

    def unsupported_kinds(self) -> Mapping[str, str]:
        """Fault kind -> why this backend cannot inject it on this machine."""
        return ONLY_FOR_PROGRAMS if self.own_loop else self.load().unsupported_kinds()


BACKENDS = {
    entry.name: entry
    for entry in (
        BackendEntry(
            "boxes",
            "your program in namespaces, in real time",
            "harness.backends.boxes.backend:BoxesBackend",
            ("system",),
            old_name=BOXED,
        ),
        BackendEntry(
            "virtual",
            "your program under a system call tracer, in virtual time",
            "harness.backends.virtual.backend:VirtualBackend",
            ("system",),
            first_difference="harness.backends.virtual.call_log:first_difference",
            deterministic=True,
        ),
        BackendEntry(
            "maelstrom",
            "a program that speaks the Maelstrom protocol, in real time",
            "harness.backends.maelstrom.backend:MaelstromBackend",
            ("maelstrom",),
            old_name=BOXED,
        ),
        BackendEntry(
            "virtual-maelstrom",
            "a program that speaks the Maelstrom protocol, in virtual time",
            "harness.runs.nested:run_nested",
            ("maelstrom",),
            deterministic=True,
            wraps="maelstrom",
            old_name="virtual",
        ),
        BackendEntry(
            "processes",
            "the built-in Paxos as processes, in real time",
            "harness.paxos.backends.real.cluster:RealWorld",
            _PAXOS,
            old_name="free",
        ),
        BackendEntry(
            "simulator",
            "the built-in Paxos in one process, in virtual time",
            "harness.paxos.simulated_run:write_simulated_run",
            _PAXOS,
            deterministic=True,
            own_loop=True,
            old_name="simulated",
        ),
        BackendEntry(
            "lockstep",
            "the built-in Paxos as processes driven by the simulator",
            "harness.paxos.simulated_run:write_lockstep_run",
            _PAXOS,
            deterministic=True,
            own_loop=True,
        ),
    )
}


def backends_for(plan: Plan) -> list[BackendEntry]:
    """The backends that can run this plan's system, the default first."""
    return [entry for entry in BACKENDS.values() if plan.cluster.deployment in entry.deployments]


def find_backend(plan: Plan, name: str | None = None) -> BackendEntry:
    """The backend with this name or old name; None: the plan's default. Raises UserError if it cannot run the plan."""
    fitting = backends_for(plan)
    for entry in fitting:
        if name in (None, entry.name, entry.world):
            return entry
    choices = " or ".join(entry.name for entry in fitting)
    for entry in BACKENDS.values():
        if name in (entry.name, entry.world):
            raise UserError(f"backend {name} runs {entry.about}, and cannot run this system; use {choices}")
    raise UserError(f"unknown backend {name!r}{did_you_mean(str(name), BACKENDS)}; this system runs on {choices}")


def recorded_backend(plan: Plan, environment: Mapping[str, Any]) -> BackendEntry:
    """The backend that recorded a run, given its env.json."""
    name = environment.get("backend") or environment.get("world")
    fitting = backends_for(plan)
    return next((entry for entry in fitting if name in (entry.name, entry.world)), fitting[0])
