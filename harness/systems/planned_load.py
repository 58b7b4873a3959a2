"""What a system's clients may need to know about the load of their plan."""

from typing import NamedTuple

from harness.workloads.catalogue import WORKLOADS


class PlannedLoad(NamedTuple):
    workload: str = ""
    """As NAME@OPTIONS."""
    extras: tuple[str, ...] = ()
    operation_timeout_s: float | None = None
    """When the harness gives up on an operation; None before there is a plan."""

    def setting(self, name: str) -> int | None:
        """The value among the options, or else a bundled workload's default.

        It does not load the workload, which would be slow in the clients' virtual time.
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
