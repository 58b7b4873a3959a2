"""The description of a kind of fault."""

from typing import Literal

import msgspec

from nemesis.faults.fault import Device, ParameterSpec
from nemesis.faults.messages import OnLinks, OnMessages
from nemesis.faults.steps import Steps


class Kind(msgspec.Struct, frozen=True):
    """A kind of fault, such as ``kill`` or ``partition``."""

    name: str
    device: Device
    about: str
    """The description for the manual."""
    sentence: str
    """The template for reports. It may use {targets} and the parameters; times are formatted, such as 120 ms."""
    params: dict[str, ParameterSpec] = {}
    lasts: bool = True
    """Whether a plan must give a duration, since without one the fault has no effect."""
    leaves: Literal["running", "stopped", "down"] = "running"
    """The state of the process while the fault is active."""
    on_messages: type[OnMessages] | None = None
    """For a link fault: what it does to a message."""
    steps: Steps = Steps()
    """How it is injected and healed. A link fault needs none; any other kind without steps is never injected."""
    on_process: Steps | None = None
    """Its steps if the fault names one process of a node; None: it always hits whole nodes."""

    def __post_init__(self) -> None:
        if self.on_messages is not None and type(self.steps) is Steps:
            msgspec.structs.force_setattr(self, "steps", OnLinks(self.on_messages))
