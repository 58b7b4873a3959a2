"""A counterexample: the steps of the built-in Paxos that led to a violation, each with a sentence that explains it.

A *step* is one event in the trace of an *agent* (a Paxos node), such as "r1 votes for A in slot 7". ``relevant_steps``
selects the steps, ``explain`` writes the sentences, and ``diagram`` draws the result. This module combines the first
two, and adds steps that no agent recorded: where faults begin and end, and if necessary the violation itself.
"""

from collections.abc import Sequence
from heapq import merge
from operator import attrgetter
from typing import NamedTuple

from harness.record.results import Violation
from harness.record.rows import AgentEvent
from reports.model import RunModel
from reports.paxos.commitments import SentAt, first_sent
from reports.paxos.explain import FAULT, PLAN_STEP, VERDICT, Letters, Reader, Remark
from reports.paxos.relevant_steps import detection_time_ns, relevant_slots, steps_about_slots, steps_before
from reports.protocol import ProtocolEvent

_BY_TIME = attrgetter("time_ns")
_PROMISING_KINDS = ("promised", "accepted")


class Counterexample(NamedTuple):
    steps: list[ProtocolEvent]
    """In time order."""
    remarks: list[Remark]
    """The explanation of each step."""
    slots: tuple[int, ...]
    """The log slots that the violation is about, if any."""
    letters: Letters
    """The short names (A, B, …) by which the remarks refer to proposed values."""
    sent_at: SentAt
    """When each promise and vote was first sent, as far as the trace shows."""


def counterexample(model: RunModel, violation: Violation) -> Counterexample | None:
    """Select and explain the steps that led to the violation. Returns None if the trace has no relevant step."""
    slots = relevant_slots(model, violation)
    recorded = steps_about_slots(model, violation, slots) if slots else steps_before(model, violation)
    if not recorded:
        return None
    steps = sorted([*recorded, *_fault_steps(model, recorded)], key=_BY_TIME)
    sent_at = first_sent(model, {step.event.slot for step in steps})
    remarks, letters = _explain(model, steps, sent_at)
    a_step_breaks_a_rule = any(remark.conflict for remark in remarks)
    if not a_step_breaks_a_rule:
        # In a stall, for example, each step is legal. The reader must still see where the run went wrong.
        steps = _ending_in_violation(steps, violation, detection_time_ns(model, violation))
        remarks, letters = _explain(model, steps, sent_at)
    return Counterexample(steps, remarks, slots, letters, sent_at or {})


def _fault_steps(model: RunModel, recorded: Sequence[ProtocolEvent]) -> list[ProtocolEvent]:
    """A step for each start and end of a fault that hit an agent of the ``recorded`` steps, within their time span."""
    first_ns = recorded[0].time_ns
    last_ns = recorded[-1].time_ns
    agents = {step.agent for step in recorded}
    steps = []
    for fault in model.all_faults:
        agent = next((target for target in fault.targets if target in agents), None)
        took_effect = fault.landed
        if agent is None or not took_effect:
            continue
        for verb, time_ns in (("begins", fault.begin_ns), ("ends", fault.end_ns)):
            if time_ns is not None and first_ns <= time_ns <= last_ns:
                details = {"kind": fault.kind, "word": verb, "fault": fault.describe}
                steps.append(_added_step(agent, AgentEvent(time_ns, FAULT, extra=details)))
    for played in model.steps:
        if played.action in ("crash", "disk_error") and played.node in agents and first_ns <= played.time_ns <= last_ns:
            details = {"kind": played.action, "word": PLAN_STEP, "fault": f"Step {played.number}: {played.text}"}
            steps.append(_added_step(played.node, AgentEvent(played.time_ns, FAULT, extra=details)))
    return steps


def _ending_in_violation(steps: Sequence[ProtocolEvent], violation: Violation, detected_ns: int) -> list[ProtocolEvent]:
    """The steps up to ``detected_ns``, followed by one that states the violation.

    That step belongs to the first of the violation's agents that has steps, or else to the agent that acted last.
    """
    agents = {step.agent for step in steps}
    agent = next((name for name in violation.agents if name in agents), steps[-1].agent)
    verdict = AgentEvent(detected_ns, VERDICT, extra=violation.sentence.rstrip("."))
    earlier = [step for step in steps if step.time_ns <= detected_ns]
    return [*earlier, _added_step(agent, verdict)]


def _added_step(agent: str, event: AgentEvent) -> ProtocolEvent:
    """A step that is not in the trace. Its incarnation is never shown."""
    return ProtocolEvent(event.time_ns, agent, incarnation=0, event=event)


def _explain(model: RunModel, shown: Sequence[ProtocolEvent], sent_at: SentAt | None) -> tuple[list[Remark], Letters]:
    """Return a remark on each shown step, and the letters that the remarks use.

    The ``Reader`` gets the hidden steps of the trace too, because a shown vote may break a hidden promise.
    """
    reader = Reader(len(model.protocol.agents_with(*_PROMISING_KINDS)), sent_at)
    shown_ids = {id(step) for step in shown}  # steps may contain lists, so they cannot be hashed
    shown_times_ns = {step.time_ns for step in shown}
    promising = model.protocol.steps(*_PROMISING_KINDS)
    hidden = (step for step in promising if step.time_ns not in shown_times_ns or step not in shown)
    remarks: list[Remark] = []
    for step in merge(hidden, shown, key=_BY_TIME):
        if id(step) in shown_ids:
            remarks.append(reader.remark(step))
        else:
            reader.read(step)
        if len(remarks) == len(shown):
            break
    return remarks, reader.letters
