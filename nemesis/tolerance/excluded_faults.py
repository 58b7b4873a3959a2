"""Which faults have the effects of other kinds. A system that excludes a kind must not get its effect from another."""

from collections.abc import Collection, Mapping

from nemesis.backend_interface import Parameter
from nemesis.faults import KINDS

_EFFECTS = {
    **dict.fromkeys(("power", "terminate", "wipe", "corrupt"), ("kill",)),  # the node loses its memory
    **dict.fromkeys(("disk_full", "sync_error"), ("kill",)),  # a node may exit on the error, and is then restarted
    "io_error": ("kill", "disk_full", "sync_error"),
    **dict.fromkeys(("stutter", "stall", "starve"), ("pause",)),
    "partition": ("drop",),
    "throttle": ("drop", "delay"),
    "duplicate": ("delay", "reorder"),  # the copy is late
    "delay": ("reorder",),  # when it ends, new datagrams overtake old ones
    "reorder": ("delay",),
    **dict.fromkeys(("sever", "client_reset"), ("reset",)),
}
"""Kind -> the other kinds whose effects it has, whatever its parameters."""
EFFECTS_ON_SENDERS = {"wait": (), "reset": ("reset",), "silence": ("reset", "drop")}
"""The same for each value of the parameter ``senders`` of ``withhold``."""


def ruled_out(excluded: Collection[str]) -> tuple[str, ...]:
    """The excluded kinds, and all that have one of their effects."""
    return tuple(kind for kind in KINDS if any(effect in excluded for effect in (kind, *_EFFECTS.get(kind, ()))))


def effects_of_parameters(kind: str, params: Mapping[str, Parameter]) -> tuple[str, ...]:
    """The kinds whose effects a fault has only with these parameters."""
    if kind == "withhold":
        return EFFECTS_ON_SENDERS[str(params.get("senders", "wait"))]
    cuts_link = kind == "drop" and params.get("probability") == 1 and not params.get("limit")
    return ("partition",) if cuts_link else ()
