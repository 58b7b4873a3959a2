"""The traits of each kind of fault that matter to an explanation."""

from typing import NamedTuple


class Traits(NamedTuple):
    stops_node: bool = False
    """The node's processes end, and start again when the fault is over."""
    removes_node: bool = False
    """The others lose contact with the node, so the fault acts on all nodes."""
    delays_messages: bool = False
    """It can explain why a message was late."""
    fails_disk_calls: bool = False
    """It can explain why a file operation failed."""
    is_mild: bool = False
    """It matters only through an effect that was observed, or if a rerun needs it."""
    waits_for_call: bool = False
    """It strikes at some call between its start and its end, not all the time."""
    has_place: bool = False
    """Its description names the step or the source line that triggered it."""
    shows_parameters: bool = True
    """Its description lists its parameters."""


_STOP = Traits(stops_node=True, removes_node=True, has_place=True)
_NETWORK = Traits(delays_messages=True)
_MILD = Traits(is_mild=True)
_DISK_ERROR = Traits(fails_disk_calls=True, is_mild=True, waits_for_call=True)

_TRAITS = {
    "kill": _STOP,
    "power": _STOP,
    "terminate": _STOP,
    "upgrade": _STOP,
    "wipe": _STOP,
    "corrupt": _STOP,
    "pause": Traits(removes_node=True, has_place=True),
    "stall": Traits(has_place=True),
    "interleave": Traits(has_place=True, shows_parameters=False),
    "partition": Traits(removes_node=True, delays_messages=True, shows_parameters=False),
    "delay": _NETWORK,
    "drop": _NETWORK,
    "reorder": _NETWORK,
    "throttle": _NETWORK,
    "hold": _NETWORK,
    "withhold": _NETWORK,
    "reset": _NETWORK,
    "sever": _NETWORK,
    "client_reset": _NETWORK,
    "sync_error": _DISK_ERROR,
    "io_error": _DISK_ERROR,
    "disk_full": Traits(fails_disk_calls=True, is_mild=True),
    "surge": Traits(is_mild=True, shows_parameters=False),
    "hog": _MILD,
    "slow_sync": _MILD,
    "duplicate": _MILD,
    "client_pause": _MILD,
    "client_partition": _MILD,
    "action": Traits(shows_parameters=False),
}
_DEFAULT = Traits()


def traits_of(kind: str) -> Traits:
    return _TRAITS.get(kind, _DEFAULT)
