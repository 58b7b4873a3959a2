"""Messages, log records, actions and conditions of a replay as text."""

from collections.abc import Iterable
from typing import Any

import msgspec

from harness.paxos.explaining.branches import Branch
from harness.paxos.explaining.journal import Action, Journal, Turn
from harness.paxos.explaining.source import MAX_STATEMENT
from harness.record.rows import AgentEvent, client_name
from harness.text.lists import joined
from harness.text.plurals import count
from harness.text.times import span
from paxos_impl.messages import NO_BALLOT, OK, Command
from reports.wording import ballot_name, command_text, shown, value_text

MAX_VALUES = 4
_BALLOT_FIELDS = ("ballot", "promised", "since")
_UNINFORMATIVE_FIELDS = ("commit", "offset", "state")
_STOPS = {
    "propose": "stopped in phase 2: {agents} proposed it in slot {slot}, and nobody voted for it",
    "accepted": "stopped in phase 2: {agents} voted for it in slot {slot}, and nobody learned that it is chosen",
    "chosen": "stopped after phase 2: {agents} learned that it is chosen in slot {slot}, and nobody applied it",
    "applied": "stopped at the reply: {agents} applied it in slot {slot}, and the client took no answer",
}
STAGES = tuple(_STOPS)
"""The steps that a command goes through, in order."""
_STEPS = {
    "prepare": "began phase 1{ballot}",
    "promised": "made a promise{ballot}",
    "leader": "began to lead{ballot}",
    "step_down": "stepped down{ballot}",
    "propose": "proposed {value} in slot {slot}{ballot}",
    "accepted": "voted for {value} in slot {slot}{ballot}",
    "chosen": "learned that {value} is chosen in slot {slot}{ballot}",
    "applied": "applied slot {slot}",
    "installed": "installed a snapshot of slot {slot}",
    "snapshot": "took a snapshot of slot {slot}",
    "restored": "restored a snapshot of slot {slot}",
    "cut": "compacted its log up to slot {slot}",
    "read": "answered a read from its state after slot {slot}",
    "started": "started",
    "stopped": "stopped",
    "recovered": "recovered its promise{ballot} and its votes",
    "recovered_round": "recovered its last round{ballot}",
}


def struct_text(struct: Any) -> str:
    """``Accepted(ballot 3.1, slot 7)``, for a message or a log record."""
    if not isinstance(struct, msgspec.Struct):
        return type(struct).__name__
    parts = []
    for field in msgspec.structs.fields(struct):
        value = getattr(struct, field.name)
        is_result = field.name == "result" and struct.status == OK  # type: ignore[attr-defined]
        if is_result or (field.name not in _UNINFORMATIVE_FIELDS and value != field.default):
            parts.append(_field_text(field.name, value))
    return f"{type(struct).__name__}({', '.join(parts)})"


def _field_text(name: str, value: Any) -> str:
    if isinstance(value, Command):
        return command_text(value)  # type: ignore[arg-type]
    if name == "client":
        return f"client {client_name(value)}"
    if isinstance(value, bytes):
        return count(len(value), "byte")
    if not isinstance(value, tuple):
        return f"{name} {shown(value, 32)}"
    if name in _BALLOT_FIELDS:
        return f"{name} {'none' if value == NO_BALLOT else ballot_name(value)}"
    if name == "value":
        return count(len(value), "command") if value else "no-op"
    return f"{name}: {len(value)}"


def step_text(event: AgentEvent) -> str:
    """A traced step, without its agent."""
    ballot = f" at ballot {ballot_name(event.ballot)}" if event.ballot else ""
    other = f"took the step `{event.kind}`" + (" for slot {slot}" if event.slot else "") + "{ballot}"
    return _STEPS.get(event.kind, other).format(ballot=ballot, slot=event.slot, value=value_text(event.value, 1))


def action_text(action: Action, journal: Journal) -> str:
    """A step, a message, a write or an exception, without its agent."""
    if action.kind == "trace":
        return step_text(action.subject)
    if action.kind == "raise":
        return f"raised {type(action.subject).__name__}: {shown(str(action.subject), 160)}"
    if action.kind == "write":
        return f"wrote {struct_text(action.subject)} to its log"
    target = "itself" if action.target == action.agent else journal.name(action.target)
    return f"sent {struct_text(action.subject)} to {target}{_fate(action)}"


def _fate(send: Action) -> str:
    if send.left_ns is None:
        return ", but it has not passed the send barrier"
    if not send.arrivals_ns:
        return ", and the network lost it"
    return (
        ""
        if send.left_ns == send.time_ns
        else f"; it passed the send barrier {span(send.left_ns - send.time_ns)} later"
    )


def occasion(turn: Turn, journal: Journal) -> str:
    """What an agent was doing in a turn."""
    if turn.kind == "message":
        source = "itself" if turn.source == turn.agent else journal.name(turn.source)
        return f"handling {struct_text(turn.subject)} from {source}"
    if turn.kind == "timer":
        return f"handling its `{turn.subject}` timer"
    return {"recovery": "recovering from its log", "sync": "ending a sync", "batch": "ending a batch"}[turn.kind]


def branch_text(branch: Branch) -> str:
    """```slot <= self.floor` false (slot = 7, self.floor = 0)``"""
    text = f"`{shown(branch.condition, MAX_STATEMENT)}` {'true' if branch.outcome else 'false'}"
    values = [f"{name} = {shown(value)}" for name, value in branch.values.items()]
    return f"{text} ({', '.join(values[:MAX_VALUES])})" if values else text


def stopped_at(stage: str, slot: int, agents: Iterable[str]) -> str:
    """Where a command stopped, given the last of the ``STAGES`` that it reached, and at which agents."""
    return _STOPS[stage].format(agents=joined(list(dict.fromkeys(agents))), slot=slot)


def wait_sentences(waits: Iterable[tuple[str, str]]) -> list[str]:
    """From (agent, what it waits for) to one sentence for each group of agents in the same state."""
    texts: dict[str, list[str]] = {}
    for agent, text in waits:
        texts.setdefault(agent, []).append(text)
    groups: dict[str, list[str]] = {}
    for agent, parts in texts.items():
        groups.setdefault("; it ".join(parts), []).append(agent)
    return [f"{'each of ' if len(names) > 1 else ''}{joined(names)} {text}." for text, names in groups.items()]
