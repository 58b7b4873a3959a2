"""What a system's clients may need to know about the load of their plan."""

from collections.abc import Callable
from typing import NamedTuple, TypeVar

from harness.workloads.catalogue import WORKLOADS

OPERATOR_GENERATION = 5
"""From this ``workload.generation`` on, bundled systems are set up for an operator, for example with a control port."""
_NEEDS_OPERATOR = "needs_operator"
Hook = TypeVar("Hook", bound=Callable[..., object])


def operator_hook(hook: Hook) -> Hook:
    """Mark a bundled system's hook as absent from plans before ``OPERATOR_GENERATION``, which must replay as they ran."""
    setattr(hook, _NEEDS_OPERATOR, True)
    return hook


class PlannedLoad(NamedTuple):
    workload: str = ""
    """As NAME@OPTIONS."""
    generation: int = 1
    extras: tuple[str, ...] = ()
    operation_timeout_s: float | None = None
    """When the harness gives up on an operation; None before there is a plan."""
    is_patient: bool = True
    """The plan's ``workload.patient``."""

    @property
    def has_operator(self) -> bool:
        return self.generation >= OPERATOR_GENERATION

    def require_operator(self) -> None:
        if not self.has_operator:
            raise RuntimeError(f'this action needs "workload": {{"generation": {OPERATOR_GENERATION}}} in the plan')

    def calls(self, hook: object) -> bool:
        return self.has_operator or not hasattr(hook, _NEEDS_OPERATOR)

    def setting(self, name: str) -> int | None:
        """The value among the options, or else a bundled workload's default.

        Clients call this in virtual time, where loading the workload would change the digests of stored runs.
        """
        workload, _, options = self.workload.partition("@")
        value = WORKLOADS[workload].settings.get(name) if workload in WORKLOADS else None
        may_have_lease = "+lease" in options or "lease" in self.extras
        if value is None and may_have_lease:
            value = WORKLOADS["lease"].settings.get(name)
        for option in options.split(","):
            option_name, _, number = (part.strip() for part in option.partition("="))
            if option_name == name and number.isdecimal():
                value = int(number)
        return value
