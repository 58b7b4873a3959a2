"""Choose the steps of the built-in Paxos that led to a violation, and explain each. ``spacetime`` draws them.

If the violation names a slot, these are the steps about that slot. Otherwise they are the last steps of the nodes
(*agents*) that it names. If no step breaks a rule by itself, a last step is added that states the violation.
"""

from collections.abc import Iterator, Sequence
from heapq import merge
from operator import attrgetter
from typing import NamedTuple

from harness.record.results import Violation
from harness.record.rows import AgentEvent
from reports.explain import EXPLAINED, FAULT, NO_SLOT, VERDICT, Commitment, Letters, Reader, Remark
from reports.model import ProtocolEvent, RunModel

CONTEXT_STEPS = 24
"""Steps shown before a violation that names no slot."""
MAX_SLOTS = 3
SLOT_KINDS = frozenset({"propose", "accepted", "chosen"})
_BALLOT_KINDS = frozenset({"prepare", "promised", "leader", "step_down"})
_EXECUTION_RULES = ("exactly-once/", "decision/", "applied-order/")
"""Prefixes of the rules about command execution. For their violations, ``applied`` steps are drawn too."""
_END_OF_RUN_RULES = ("durability/", "liveness/")
"""Prefixes of the rules whose violations show only at the end of the run: lost writes and stalls."""
SentAt = dict[Commitment, int]


class Counterexample(NamedTuple):
    steps: list[ProtocolEvent]
    remarks: list[Remark]
    """One for each step."""
    slots: tuple[int, ...]
    letters: Letters
    sent_at: SentAt
    """When each promise and vote was first sent, as far as the trace shows."""


def counterexample(model: RunModel, violation: Violation) -> Counterexample | None:
    """None if the trace has no relevant step."""
    slots = _slots(model, violation)
    visible_ns = (
        model.duration_ns if violation.rule.startswith(_END_OF_RUN_RULES) else run_time(model, violation.time_ns)
    )
    steps = _steps_of_slots(model, violation, slots, visible_ns) if slots else _steps_before(model, violation)
    if not steps:
        return None
    steps = sorted([*steps, *_fault_steps(model, steps)], key=attrgetter("time_ns"))
    sent_at = _first_sent(model)
    remarks, letters = _remarks(model, steps, sent_at)
    if not any(remark.conflict for remark in remarks):
        last = _violation_step(violation, steps, visible_ns)
        steps = [*(item for item in steps if item.time_ns <= visible_ns), last]
        remarks, letters = _remarks(model, steps, sent_at)
    return Counterexample(steps, remarks, slots, letters, sent_at or {})


def run_time(model: RunModel, time_ns: int) -> int:
    """Convert a time in the results to time since the run began. Some checkers report raw timestamps instead."""
    is_raw = model.started_ns > model.duration_ns and time_ns >= model.started_ns
    return time_ns - model.started_ns if is_raw else time_ns


def _slots(model: RunModel, violation: Violation) -> tuple[int, ...]:
    """The violation's slot, and any other slots in which the violation's command was chosen."""
    slots = [] if violation.slot is None else [violation.slot]
    named = violation.details.get("operation")
    if isinstance(named, list | tuple) and len(named) == 2:
        wanted = tuple(named)
        holds = [any((command.client, command.seq) == wanted for command in value) for value in model.values]
        for slot, value_id in zip(model.learned["slot"].tolist(), model.learned["value_id"].tolist(), strict=True):
            if holds[value_id] and slot not in slots:
                slots.append(slot)
    return tuple(sorted(slots[:MAX_SLOTS]))


def _steps_of_slots(
    model: RunModel, violation: Violation, slots: tuple[int, ...], visible_ns: int
) -> list[ProtocolEvent]:
    """Everything about these slots, with the elections of the ballots that took part; repeated votes are left out."""
    kinds = SLOT_KINDS | {"applied"} if violation.rule.startswith(_EXECUTION_RULES) else SLOT_KINDS
    about = [item for item in model.protocol if item.event.slot in slots and item.event.kind in kinds]
    if not about:
        return []
    ballots = {item.event.ballot for item in about if item.event.ballot is not None}
    begin = about[0].time_ns
    end = max(about[-1].time_ns, visible_ns if violation.agents else 0)

    def is_relevant(item: ProtocolEvent) -> bool:
        event = item.event
        if event.kind in kinds:
            return event.slot in slots
        if event.kind in _BALLOT_KINDS:
            return event.ballot in ballots and item.time_ns <= end
        return event.kind in ("started", "recovered") and begin <= item.time_ns <= end

    return list(_without_repeats(filter(is_relevant, model.protocol)))


def _without_repeats(steps: Iterator[ProtocolEvent]) -> Iterator[ProtocolEvent]:
    """A retransmission makes an agent repeat a step about a slot. Only the first is kept."""
    letters = Letters()
    seen = set()
    for item in steps:
        event = item.event
        if event.kind in SLOT_KINDS:
            identity = (item.agent, event.kind, event.ballot, event.slot, letters.of(event.value))
            if identity in seen:
                continue
            seen.add(identity)
        yield item


def _steps_before(model: RunModel, violation: Violation) -> list[ProtocolEvent]:
    """The last steps of the violation's agents, and the elections of the ballots that they promised."""
    until = run_time(model, violation.time_ns)
    names = set(violation.agents)
    items = [item for item in model.protocol if item.time_ns <= until and item.event.kind in EXPLAINED - {"applied"}]
    own = [item for item in items if item.agent in names][-CONTEXT_STEPS:]
    promised = {item.event.ballot for item in own if item.event.kind == "promised"}
    others = (item for item in items if item.agent not in names and item.event.ballot in promised)
    elections = [item for item in others if item.event.kind in ("prepare", "leader")]
    return sorted([*own, *elections[-CONTEXT_STEPS:]], key=attrgetter("time_ns"))


def _violation_step(violation: Violation, wanted: Sequence[ProtocolEvent], visible_ns: int) -> ProtocolEvent:
    """The violation as a step of its own, on the lane of the first agent that it names."""
    lanes = {item.agent for item in wanted}
    lane = next((name for name in violation.agents if name in lanes), wanted[-1].agent)
    return ProtocolEvent(
        visible_ns, lane, incarnation=0, event=AgentEvent(visible_ns, VERDICT, extra=violation.sentence.rstrip("."))
    )


def _fault_steps(model: RunModel, wanted: Sequence[ProtocolEvent]) -> list[ProtocolEvent]:
    """Steps for the starts and ends of the faults that hit these agents during these steps."""
    begin = wanted[0].time_ns
    end = wanted[-1].time_ns
    names = {item.agent for item in wanted}
    steps = []
    for fault in model.all_faults:
        hit = [name for name in fault.targets if name in names]
        for word, time in (("begins", fault.begin_ns), ("ends", fault.end_ns)):
            if fault.landed and hit and time is not None and begin <= time <= end:
                extra = {"kind": fault.kind, "word": word, "fault": fault.describe}
                steps.append(ProtocolEvent(time, hit[0], incarnation=0, event=AgentEvent(time, FAULT, extra=extra)))
    return sorted(steps, key=attrgetter("time_ns"))


def _first_sent(model: RunModel) -> SentAt | None:
    """When each promise and vote was first sent; None if the network recorded nothing.

    Messages to oneself count too: an acceptor's promise counts as sent when it leads, and its vote when it learns the
    value.
    """
    acceptors = {item.agent for item in model.protocol if item.event.kind == "promised"}
    sent_at: SentAt = {}
    recorded = False
    for item in model.protocol:
        event = item.event
        if event.ballot is None:
            continue
        if event.kind == "message" and isinstance(event.extra, dict):
            recorded = True
            sent = event.extra.get("sent_ns")
            source = str(event.extra.get("source"))
            name = event.extra.get("name")
            if name in ("Promise", "Accepted") and isinstance(sent, int):
                commitment = Commitment(source, event.ballot, event.slot if name == "Accepted" else NO_SLOT)
                sent_ns = sent - model.started_ns
                sent_at[commitment] = min(sent_at.get(commitment, sent_ns), sent_ns)
        elif event.kind == "leader" and item.agent in acceptors:
            sent_at.setdefault(Commitment(item.agent, event.ballot), item.time_ns)
        elif event.kind == "chosen" and item.agent in acceptors:
            sent_at.setdefault(Commitment(item.agent, event.ballot, event.slot), item.time_ns)
    return sent_at if recorded else None


def _remarks(model: RunModel, wanted: Sequence[ProtocolEvent], sent_at: SentAt | None) -> tuple[list[Remark], Letters]:
    """A remark on each step in ``wanted``. The steps in between only update the ``Reader``'s state."""
    acceptors = {item.agent for item in model.protocol if item.event.kind in ("promised", "accepted")}
    reader = Reader(len(acceptors), sent_at)
    explained = {id(item) for item in wanted}
    remarks: list[Remark] = []
    others = (item for item in model.protocol if id(item) not in explained)
    for item in merge(others, wanted, key=attrgetter("time_ns")):
        if id(item) in explained:
            remarks.append(reader.remark(item))
        else:
            reader.read(item)
        if len(remarks) == len(wanted):
            break
    return remarks, reader.letters
