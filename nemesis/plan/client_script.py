"""A plan's *script*: the calls that the clients make instead of a generated load.

An argument is a value as the history holds it, or a *reference* to the result of an earlier call, because an id that the
server chooses differs from run to run: ``{"<result>": ["order", "id"]}`` is the ``id`` that the call named ``order``
has returned.
"""

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import msgspec

from nemesis.faults import Trait, kinds_with
from nemesis.suggest import did_you_mean

RESULT = "<result>"
SKIPPED_CALLS = "skipped_calls"
"""The note in a run's record that lists the calls which were not made, by their indexes."""
MAX_CALLS = 5000
MAX_CLIENTS = 200
KINDS_WITH_OWN_LOAD = kinds_with(Trait.ADDS_REQUESTS | Trait.PAUSES_CLIENTS)
"""These kinds of fault send generated requests, or act on the clients that do."""


class Call(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One call of an operation of the specification. It begins when it is due and the calls before it have ended."""

    operation: str
    """The name of the operation."""
    arguments: dict[str, Any] = {}
    """Its arguments by name. `{"<result>": ["NAME", "id"]}` is the `id` in the result of the call with that `name`.

    If that call has no such result, this one is skipped.
    """
    at_ns: int = 0
    """When it is due, counted from the start of the load."""
    client: int = 1
    """The client that makes it. Each client has its own connection, and makes one call at a time."""
    node: str = ""
    """The node that is asked first. Without it, the client stays with its node."""
    name: str = ""
    """A label by which later calls refer to its result."""
    overlaps: bool = False
    """Do not wait for the calls of other clients. It keeps its planned distance from the start of the call before it."""
    reconnect: bool = False
    """Open a new connection first. A client also does so after any error."""
    retry: bool = True
    """Repeat it while it is refused, at the other nodes too. A call with an unknown outcome is never repeated."""
    final: bool = False
    """It is one of the final reads, which go to every node after the faults and the final power cut.

    Only `operation` and `arguments` apply to it.
    """


class Reference(NamedTuple):
    name: str
    path: tuple[str | int, ...]
    """The keys and indexes that lead to a part of the result."""

    def as_argument(self) -> dict[str, Any]:
        return {RESULT: [self.name, *self.path]}


def reference_in(argument: Any) -> Reference | None:
    """None if the argument of a valid call is a value."""
    if not _is_reference(argument):
        return None
    name, *path = argument[RESULT]
    return Reference(name, tuple(path))


def _is_reference(argument: Any) -> bool:
    return isinstance(argument, dict) and RESULT in argument


def call_problems(calls: Sequence[Call], nodes: Sequence[str]) -> Iterator[str]:
    """The mistakes that show without the specification."""
    if len(calls) > MAX_CALLS:
        yield f"calls: {len(calls):,} are more than the limit of {MAX_CALLS:,}; use a generated load instead"
        return
    names: set[str] = set()
    latest_ns = 0
    has_final = False
    for index, call in enumerate(calls):
        where = f"calls[{index}]"
        yield from _own_problems(where, call, nodes)
        if has_final and not call.final:
            yield f"{where}: comes after a final read; put the calls with final last"
        if 0 < call.at_ns < latest_ns:
            yield f"{where}.at_ns: {call.at_ns} is before an earlier call's {latest_ns}; list the calls in order"
        for parameter, argument in call.arguments.items():
            yield from _reference_problems(f"{where}.arguments.{parameter}", argument, names)
        if call.name in names:
            yield f"{where}.name: an earlier call is named {call.name!r} too; rename one of them"
        if call.name and not call.final:
            names.add(call.name)
        latest_ns = max(latest_ns, call.at_ns)
        has_final |= call.final


def _own_problems(where: str, call: Call, nodes: Sequence[str]) -> Iterator[str]:
    if call.at_ns < 0:
        yield f"{where}.at_ns: must not be negative: {call.at_ns}"
    if not 1 <= call.client <= MAX_CLIENTS:
        yield f"{where}.client: must be from 1 to {MAX_CLIENTS}, not {call.client}"
    if call.node and call.node not in nodes:
        yield f"{where}.node: there is no node {call.node!r}; the cluster has {', '.join(nodes)}"
    if call.final and call != Call(call.operation, call.arguments, final=True):
        yield f"{where}: a final read has only operation and arguments; remove its other fields, or final"


def _reference_problems(where: str, argument: Any, names: set[str]) -> Iterator[str]:
    if not _is_reference(argument):
        return
    parts = argument[RESULT]
    is_path = isinstance(parts, list) and bool(parts) and all(type(part) in (str, int) for part in parts)
    if len(argument) > 1 or not is_path:
        yield f'{where}: write a reference as {{"{RESULT}": ["NAME"]}}, with any keys or indexes after the name'
    elif parts[0] not in names:
        advice = "give the call whose result you mean this name"
        yield f"{where}: no earlier call is named {parts[0]!r}{did_you_mean(str(parts[0]), sorted(names))}; {advice}"
