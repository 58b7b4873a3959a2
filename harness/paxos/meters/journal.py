"""A state machine that appends numbers, and the check of what its clients were told."""

from typing import Any

import paxos_impl


class Journal(paxos_impl.StateMachine):
    """The result of an append is its position."""

    def __init__(self) -> None:
        self.entries: list[int] = []

    def apply(self, operation: str, *arguments: Any) -> Any:
        if operation == "read":
            return self.entries
        entry, _padding = arguments
        self.entries.append(entry)
        return len(self.entries) - 1

    def snapshot(self) -> Any:
        return list(self.entries)

    def restore(self, snapshot: Any) -> None:
        self.entries = list(snapshot)


def first_contradiction(results: dict[int, object], entries: list[int]) -> str:
    """``results`` has the position or the error of each append, and ``entries`` is the journal at the end."""
    positions: dict[int, int] = {}
    for position, entry in enumerate(entries):
        if entry in positions:
            return f"append {entry} was executed twice, at the positions {positions[entry]} and {position}"
        if entry not in results:
            return f"position {position} holds {entry!r}, which nobody appended"
        positions[entry] = position
    for entry, result in results.items():
        if isinstance(result, paxos_impl.OutcomeUnknown):
            continue
        expected = None if isinstance(result, paxos_impl.NotExecuted) else result
        if positions.get(entry) != expected:
            place = f"at position {positions[entry]}" if entry in positions else "missing"
            told = "raised NotExecuted" if expected is None else f"returned {result!r}"
            return f"append {entry} {told}, but is {place} after a restart"
    return ""
