"""Functions kept for compatibility with earlier releases. `torture run` now calls ``harness.api`` instead."""

from typing import Any

from harness.api.listener import Listener
from harness.api.planning import PAXOS_ONLY, task_maker
from harness.api.running import warn_of_limits
from harness.failures.reproducing.backend_choice import named_backend
from nemesis.plan import Plan

OURS = PAXOS_ONLY


def system_plan(options: dict[str, Any]) -> Plan:
    """The plan for the parsed options of `torture run --system`."""
    given = {
        "duration_ns" if name == "duration" else name: value for name, value in options.items() if value is not None
    }
    return task_maker(options["system"], given, Listener())(options.get("seed")).make_plan()


def note_unsupported(plan: Plan) -> None:
    """Print which of the plan's faults this machine cannot inject."""
    warn_of_limits(plan, named_backend(plan, None), Listener())
