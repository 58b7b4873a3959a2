"""Decodes the gate's plans in a revision that may be older or newer than they are."""

import json

from msgspec.structs import asdict

from nemesis.plan import Plan, Timing, decode_plan
from nemesis.strategies.torture import TIMING

SWITCHES = ("adaptive",)
"""The fields of ``Timing`` that are on for users, but off in a plan that lacks them, so that it keeps its result."""


def plan_from(encoded: bytes, *, as_released: bool, real_timeouts: bool = False) -> Plan:
    """A switch that this revision lacks is dropped. With ``as_released``, one that the plan leaves out is on."""
    fields = json.loads(encoded)
    timing = fields.setdefault("timing", {})
    if real_timeouts:
        timing |= {name: value for name, value in asdict(TIMING).items() if name not in SWITCHES}
    for switch in SWITCHES:
        if switch not in Timing.__struct_fields__:
            timing.pop(switch, None)
        elif as_released:
            timing.setdefault(switch, True)
    return decode_plan(json.dumps(fields).encode())
