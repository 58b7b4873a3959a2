"""The steps of disk faults. Each names the disk *operation* that a backend must offer to support it."""

from collections.abc import Mapping, Sequence
from typing import Any

from nemesis.backend_interface import Evidence, Parameter
from nemesis.faults.steps import Active, Crash, Nodes, Steps

AFFECTED_CALLS = "met"
"""In the evidence of a healed ``DiskCondition``: for each target, how many of its operations the fault has affected."""
DISK_ERRORS = "disk_errors"
"""In the evidence of an exit: how many injected errors the node's disk has returned since that process started."""
LAST_ERROR = "last_disk_error_ns"
"""Among a disk's counters, and in the evidence of an exit after such errors: the last one's time on the record's clock."""


class DiskSteps(Steps):
    operation: str

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.disk_fault(active.index, active.fault.kind, active.targets, active.params, active.seed())


class DiskCondition(DiskSteps):
    """The disk misbehaves while the node runs. A node that exited on a disk error is restarted when the fault ends.

    ``operation`` is the disk method to call. Its argument is a sum over the active faults: each adds its parameter
    named ``amount``, or 1 if there is none. ``counter`` names the disk's counter of affected requests.
    """

    def __init__(self, operation: str, counter: str, amount: str = "") -> None:
        self.operation = operation
        self.counter = counter
        self.amount = amount

    def amount_of(self, params: Mapping[str, Parameter]) -> int:
        return int(params[self.amount]) if self.amount else 1

    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        """The fault took effect only if it affected a disk call.

        If affected calls were not counted, as in the built-in simulator, the default rule applies.
        """
        if AFFECTED_CALLS in evidence:
            return any(evidence[AFFECTED_CALLS].values())
        return super().took_effect(targets, evidence)

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        evidence = nodes.backend.heal_disk(active.index, active.fault.kind, active.targets)
        # A disk's counter is a running total. The evidence of the injection has its value at that time as "so_far".
        counted = [name for name in active.names if name in evidence and name in active.evidence]
        affected = {name: evidence[name][self.counter] - active.evidence[name]["so_far"] for name in counted}
        if affected:
            evidence[AFFECTED_CALLS] = affected
            if not any(affected.values()):
                evidence["untouched"] = "the program made no call that it affects"
        stopped = [view.id for view in nodes.backend.agents() if view.id in active.targets and not view.up]
        return evidence | nodes.restart([node for node in stopped if not nodes.down.get(node)], active)


class DiskDamage(DiskSteps):
    """Kills the targets, damages what their disks hold, and restarts them when the fault ends."""

    def __init__(self, operation: str) -> None:
        self.operation = operation

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        evidence = Crash().inject(active, nodes)
        nodes.damaged.update(active.targets)
        evidence |= super().inject(active, nodes)
        intact = [name for name in active.names if evidence.get(name, {}).get("nothing_to_damage")]
        return evidence | ({"intact": intact} if intact else {})

    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        return bool(set(targets) - set(evidence.get("intact", ())))

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return Crash().heal(active, nodes)


class Conditions:
    """The ``DiskCondition`` faults that are active on one disk. Backends use this to sum overlapping faults."""

    def __init__(self) -> None:
        self.faults: dict[int, tuple[str, int]] = {}
        """Fault -> (operation, amount)."""

    def add(self, fault: int, steps: DiskCondition, params: Mapping[str, Parameter]) -> None:
        self.faults[fault] = (steps.operation, steps.amount_of(params))

    def remove(self, fault: int) -> str | None:
        """Returns the fault's operation, or None if it was not active."""
        if fault not in self.faults:
            return None
        operation, _ = self.faults.pop(fault)
        return operation

    def total(self, operation: str) -> int:
        return sum(amount for active_operation, amount in self.faults.values() if active_operation == operation)
