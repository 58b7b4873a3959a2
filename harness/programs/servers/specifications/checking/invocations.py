"""The calls of a history, with plain values, grouped by the object that they act on."""

from collections import defaultdict
from dataclasses import dataclass
from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, Op, thaw
from harness.errors import UserError
from harness.programs.servers.specifications.description import Description, Operation
from harness.programs.servers.specifications.requests import created_key
from harness.workloads.specified.calls import operation_name, show_call, show_result


@dataclass(eq=False, slots=True)
class Invocation:
    op: Op
    operation: Operation
    arguments: dict[str, Any]
    """Encoded, in the order of the parameters."""
    result: Any
    """Plain, or UNKNOWN."""
    call: int
    ret: int
    is_pending: bool

    def __str__(self) -> str:
        return show_call(self.operation.name, self.arguments)

    @property
    def outcome(self) -> str:
        return "got no answer" if self.result is UNKNOWN else show_result(self.result)


def invocation_of(description: Description, op: Op) -> Invocation:
    """Raises UserError if the specification has changed too much since the run."""
    operation = description.operations.get(operation_name(op.f))
    recorded = thaw(op.value) or {}
    if operation is None or set(recorded) != {parameter.name for parameter in operation.parameters}:
        raise UserError(
            f"the run has the call {show_call(op.f, recorded)}, which {description.name} does not have; "
            "run the test again with the changed specification"
        )
    arguments = {parameter.name: recorded[parameter.name] for parameter in operation.parameters}
    return Invocation(op, operation, arguments, thaw(op.result), op.call, op.ret, op.pending)


def by_object(description: Description, ops: list[Op]) -> dict[str | None, list[Invocation]]:
    """The calls of each key. A call that creates a key belongs to it; one that created none stands alone."""
    are_created = description.key is not None and description.key.created is not None
    groups: dict[str | None, list[Invocation]] = defaultdict(list)
    for op in ops:
        invocation = invocation_of(description, op)
        key = op.key
        if are_created and invocation.operation.key is None:
            created = created_key(description, invocation.operation.name, invocation.arguments, invocation.result)
            key = f"(operation {op.index})" if created is None else str(created)
        groups[key].append(invocation)
    return groups
