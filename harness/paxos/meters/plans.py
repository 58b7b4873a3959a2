"""Decodes the gate's plans in a revision that may be older than they are.

The meters are copied into each revision that the gate compares. A revision with plan format 1 has today's behaviour
behind switches that are off by default, so they are switched on here. Both sides then run the same thing.
"""

import json
from typing import Any

from msgspec.structs import asdict

from nemesis.plan import PLAN_VERSION, Plan, decode_plan
from nemesis.strategies.torture import TIMING

LAST_LOAD_GENERATION = 6


def plan_from(encoded: bytes, *, real_timeouts: bool = False) -> Plan:
    """A plan for the built-in Paxos. ``real_timeouts``: use this revision's timeouts for real processes."""
    fields = json.loads(encoded)
    timing = fields.setdefault("timing", {})
    if real_timeouts:
        timing |= {name: value for name, value in asdict(TIMING).items() if name != "adaptive"}
    if PLAN_VERSION == 1:
        _to_format_1(fields)
    return decode_plan(json.dumps(fields).encode())


def server_plan_from(encoded: bytes) -> bytes:
    """A partial plan, which ``torture run --system`` completes. That switches on most of today's behaviour."""
    if PLAN_VERSION > 1:
        return encoded
    fields = json.loads(encoded)
    _set_if_known(fields, "workload", "generation", LAST_LOAD_GENERATION)
    _set_if_known(fields, "virtual", "lazy_threads", value=True)
    return json.dumps(fields).encode()


def _to_format_1(fields: dict[str, Any]) -> None:
    fields["version"] = 1
    fields.pop("recorded_by", None)
    load = fields.setdefault("workload", {})
    fields.pop("spares_parents", None)
    for name in ("surveys_nodes", "quick_ending", "warms_up", "offers_again"):  # they only concern other systems
        load.pop(name, None)
    _set_if_known(fields, "workload", "waits", not load.pop("max_waiting", 0))
    _set_if_known(fields, "timing", "adaptive", fields["timing"].pop("adaptive", True))
    _set_if_known(fields, "timing", "waits_for_room", value=True)
    if "exact_slowdowns" in Plan.__struct_fields__:
        fields["exact_slowdowns"] = True


def _set_if_known(fields: dict[str, Any], section: str, name: str, value: object) -> None:
    if hasattr(getattr(Plan(), section, None), name):
        fields.setdefault(section, {})[name] = value
