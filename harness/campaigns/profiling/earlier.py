"""The options with which an earlier profile was measured, so that a new one can be compared with it."""

import re
from collections.abc import Collection
from typing import Any

from harness.record.profile import Profile

DEFAULT_WORKLOAD = "default"
"""Stands in a setup for the workload that the system gets if nobody chooses one."""
_ONLY_A_MIX = re.compile(r"[\w-]+=[^@]*")


def inherited_options(earlier: Profile, given: Collection[str]) -> dict[str, Any]:
    """The earlier values of the options of `torture profile` that are not among the ``given`` ones."""
    setup = earlier.setup
    seeds = {run.seed for run in earlier.runs}
    options: dict[str, Any] = {
        "sizes": (setup.nodes,),
        "clients": setup.clients,
        "rate": setup.rate,
        "hold_ns": setup.hold_ns,
        "timeout_ns": setup.timeout_ns,
    }
    if seeds:
        options |= {"seed": min(seeds), "seeds": len(seeds)}
    if setup.workload != DEFAULT_WORKLOAD and "workload" not in given and "mix" not in given:
        options["mix" if _ONLY_A_MIX.fullmatch(setup.workload) else "workload"] = setup.workload
    return {name: value for name, value in options.items() if name not in given}
