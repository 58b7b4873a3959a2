"""The settings that each client-side process needs besides the plan.

This module also loads the user's system there.
"""

import importlib
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from harness.programs.clients.caller import close
from harness.programs.clients.deferred_api import defer_api_functions
from harness.programs.clients.external import ClientPrograms
from harness.systems.loading.find import load_unchecked
from harness.systems.loading.from_plan import system_of, system_used
from harness.systems.loading.hooks import has_hook, specifications_of
from harness.systems.loading.setup_state import restore
from harness.systems.own_code.calls import attempt, leave_time_limits_to_parent
from harness.systems.system import Cluster, Node, System
from harness.workloads.catalogue import find_workload
from nemesis.plan import Plan, decode_plan
from paxos_impl.ipc.seq_queue import SeqQueue


class Context(NamedTuple):
    folder: str = "."
    """The working directory of client programs."""
    environment: dict[str, str] = {}  # noqa: RUF012
    state: bytes = b""
    """The serialized attributes that the system's ``setup`` hook has stored."""


_context = Context()


def current_context() -> Context:
    return _context


def call_in_context(channel: SeqQueue, context: Context, function: Callable[..., object], *arguments: Any) -> None:
    """The entry point of a client-side process: store ``context``, and then call ``function``."""
    global _context
    _context = context
    defer_api_functions()
    leave_time_limits_to_parent()
    function(channel, *arguments)


def _can_connect(system: System, node: Node, cluster: Cluster) -> bool:
    """The default ``ready`` would call the client's ``read``, which in a specification may mean anything."""
    close(attempt(system.connect, node, cluster))
    return True


def open_system(plan_text: bytes) -> tuple[Plan, System, ClientPrograms | None]:
    """Load the system. If it has ``client_command``, its ``connect`` is replaced by one that starts that program."""
    plan = decode_plan(plan_text)
    system = system_of(plan, load_unchecked)
    for package in system.packages:  # import now, so that no client's first operation is delayed
        importlib.import_module(package)
    restore(system, _context.state, classes=True)
    if not has_hook(system, "client_command"):
        if type(system).ready is System.ready and specifications_of(system):
            vars(system)["ready"] = partial(_can_connect, system)
        return plan, system, None
    workload = find_workload(system_used(plan).workload)
    timeout_s = plan.timing.operation_timeout_ns / 1e9
    programs = ClientPrograms(system, workload, timeout_s, _context.folder, _context.environment)
    vars(system)["connect"] = programs.connect
    if type(system).ready is System.ready:
        vars(system)["ready"] = programs.ready
    return plan, system, programs
