"""Select the few steps of a Paxos trace that matter for one violation, for ``counterexample``.

A *step* is one event in the trace of an *agent* (a Paxos node). ``RunModel.protocol`` has all steps in time order, and
``EVENT_KINDS`` in ``harness.record.rows`` describes their kinds. If the violation is about slots of the log, use
``steps_about_slots``. Otherwise use ``steps_before``.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from itertools import takewhile
from operator import attrgetter

import msgspec

from harness.record.results import Violation
from harness.record.rows import AgentEvent
from reports.model import RunModel, run_time
from reports.paxos.explain import EXPLAINED
from reports.protocol import ProtocolEvent

CONTEXT_STEPS = 24
"""Steps shown before a violation that names no slot."""
MAX_SLOTS = 3
SLOT_KINDS = frozenset({"propose", "accepted", "chosen"})
"""The steps that decide a slot's value."""
_ELECTION_KINDS = frozenset({"prepare", "promised", "leader", "step_down"})
_RESTART_KINDS = frozenset({"started", "recovered"})
_CONTEXT_KINDS = EXPLAINED - {"applied"}
_EXECUTION_RULES = ("exactly-once/", "decision/", "applied-order/")
"""Prefixes of the rules about command execution. For their violations, ``applied`` steps matter too."""
_END_OF_RUN_RULES = ("durability/", "liveness/")
"""Prefixes of the rules whose violations show only at the end of the run: lost writes and stalls."""


def detection_time_ns(model: RunModel, violation: Violation) -> int:
    """When the violation became visible. A lost write's own time is earlier: it is that of the acknowledgement."""
    if violation.rule.startswith(_END_OF_RUN_RULES):
        return model.duration_ns
    return run_time(model, violation.time_ns)


def relevant_slots(model: RunModel, violation: Violation) -> tuple[int, ...]:
    """The violation's slot and, for a command that was executed twice, the other slots in which it was chosen."""
    slots = [] if violation.slot is None else [violation.slot]
    match violation.details.get("operation"):
        case [client, seq]:
            slots += _slots_of_command(model, client, seq)
    distinct = list(dict.fromkeys(slots))
    return tuple(sorted(distinct[:MAX_SLOTS]))


def _slots_of_command(model: RunModel, client: int, seq: int) -> list[int]:
    """The slots whose value contains this command, once for each time that an agent learned them."""

    def has_command(row: AgentEvent) -> bool:
        return any(command.client == client and command.seq == seq for command in row.value or ())

    return [step.event.slot for step in model.protocol.steps("chosen", where=has_command)]


def steps_about_slots(model: RunModel, violation: Violation, slots: tuple[int, ...]) -> list[ProtocolEvent]:
    """The steps in these slots, the elections of the ballots that took part, and the restarts meanwhile."""
    slot_kinds = SLOT_KINDS
    if violation.rule.startswith(_EXECUTION_RULES):
        slot_kinds = SLOT_KINDS | {"applied"}
    in_slots = list(model.protocol.steps(*slot_kinds, where=lambda row: row.slot in slots))
    if not in_slots:
        return []
    ballots = {step.event.ballot for step in in_slots if step.event.ballot is not None}
    begin_ns = in_slots[0].time_ns
    end_ns = max(0, in_slots[-1].time_ns)  # steps before the load began have negative times
    if violation.agents:
        # An agent may lose the slot in a restart, long after its last step there.
        end_ns = max(in_slots[-1].time_ns, detection_time_ns(model, violation))

    def is_relevant(row: AgentEvent) -> bool:
        if row.kind in slot_kinds:
            return row.slot in slots
        time_ns = row.time_ns - model.started_ns
        if row.kind in _ELECTION_KINDS:
            return row.ballot in ballots and time_ns <= end_ns
        return begin_ns <= time_ns <= end_ns

    steps = model.protocol.steps(*slot_kinds, *_ELECTION_KINDS, *_RESTART_KINDS, where=is_relevant)
    return list(_without_repeats(steps))


def _without_repeats(steps: Iterable[ProtocolEvent]) -> Iterator[ProtocolEvent]:
    """A retransmission makes an agent repeat a step about a slot. Only the first is kept."""
    seen = set()
    for step in steps:
        event = step.event
        if event.kind in SLOT_KINDS:
            hashable_value = msgspec.msgpack.encode(event.value)
            identity = (step.agent, event.kind, event.ballot, event.slot, hashable_value)
            if identity in seen:
                continue
            seen.add(identity)
        yield step


def steps_before(model: RunModel, violation: Violation) -> list[ProtocolEvent]:
    """The last steps of the violation's agents, and the elections in which they gave their promise to another agent."""
    until_ns = run_time(model, violation.time_ns)

    def earlier(*kinds: str) -> Iterator[ProtocolEvent]:
        return takewhile(lambda step: step.time_ns <= until_ns, model.protocol.steps(*kinds))

    own_steps = deque((step for step in earlier(*_CONTEXT_KINDS) if step.agent in violation.agents), CONTEXT_STEPS)
    promised_ballots = {step.event.ballot for step in own_steps if step.event.kind == "promised"}
    elections = [
        step
        for step in earlier("prepare", "leader")
        if step.agent not in violation.agents and step.event.ballot in promised_ballots
    ]
    return sorted([*own_steps, *elections[-CONTEXT_STEPS:]], key=attrgetter("time_ns"))
