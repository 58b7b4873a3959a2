"""The description of a kind of fault."""

from typing import Literal

import msgspec

from nemesis.faults.fault import Device, ParameterSpec
from nemesis.faults.messages import OnLinks, OnMessages
from nemesis.faults.steps import Steps


class Kind(msgspec.Struct, frozen=True):
    name: str
    device: Device
    about: str
    """The description for the manual."""
    sentence: str
    """The template for reports. It may use {targets} and the parameters; times are formatted, such as 120 ms."""
    params: dict[str, ParameterSpec] = {}
    lasts: bool = True
    """Whether a plan must give a duration, because a fault of this kind has no effect without one."""
    leaves: Literal["running", "stopped", "down"] = "running"
    """The state of the process while the fault is active."""
    on_messages: type[OnMessages] | None = None
    """For a link fault: the class that decides what happens to each message."""
    steps: Steps = Steps()
    """How the fault is injected and healed.

    Link faults get default steps; any other kind without steps is never injected.
    """
    on_process: Steps | None = None
    """The steps to use if the fault names one process of a node. None if this kind always affects whole nodes."""
    on_child: Steps | None = None
    """The same for a process that the node's program has forked."""

    def __post_init__(self) -> None:
        if self.on_messages is not None and type(self.steps) is Steps:
            msgspec.structs.force_setattr(self, "steps", OnLinks(self.on_messages))
