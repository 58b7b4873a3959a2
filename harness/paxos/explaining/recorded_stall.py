"""What the trace alone shows of a lack of progress. A run on real processes has recorded neither messages nor memory."""

from collections.abc import Sequence

from harness.paxos.explaining.account import Account
from harness.paxos.explaining.phrases import STAGES, step_text, stopped_at, wait_sentences
from harness.paxos.explaining.recorded_steps import traced_at
from harness.record.explanation import Event
from harness.record.results import Violation
from harness.record.rows import client_name
from harness.text.lists import joined
from harness.text.times import instant
from reports.model import ProtocolEvent, RunModel, run_time
from reports.wording import ballot_name, count

_ROLE_KINDS = ("started", "stopped", "prepare", "leader", "step_down")


def recorded_stall(model: RunModel, violation: Violation) -> Account:
    """The violation's time, or the end of the load: the final power cut restarts every agent."""
    cuts_ns = [fault.begin_ns for fault in model.final_faults if "power" in fault.kind and fault.begin_ns is not None]
    until_ns = run_time(model, violation.time_ns)
    if violation.slot is None:
        until_ns = min([until_ns, *cuts_ns])
    steps = [step for step in model.protocol if step.time_ns < until_ns]
    account = Account()
    _add_request(account, model, violation, steps)
    waits = []
    for agent in model.agents:
        own_steps = [step for step in steps if step.agent == agent]
        restarts = [step for step in own_steps if step.incarnation == own_steps[-1].incarnation]
        waits += [(agent, text) for text in _waits(account, restarts, steps)]
    account.summary += [f"At {instant(until_ns)}, {sentence}" for sentence in wait_sentences(waits)]
    return account


def _add(account: Account, step: ProtocolEvent, more: str = "") -> None:
    event = Event(step.time_ns, step.agent, step_text(step.event) + more, stack=traced_at(step))
    if event not in account.events:
        account.events.append(event)


def _add_request(account: Account, model: RunModel, violation: Violation, steps: Sequence[ProtocolEvent]) -> None:
    """The violation's last operation, or else the last one that failed."""
    if violation.operations:
        process = violation.operations[-1]["process"]
        seq = violation.operations[-1]["seq"]
    else:
        table = model.operations
        failed = table[(table["outcome"] != "ok") & (table["invoke_ns"] < run_time(model, violation.time_ns))]
        if failed.empty or violation.slot is not None:
            return
        process = int(failed["process"].iloc[-1])
        seq = int(failed["seq"].iloc[-1])
    request = f"Operation {seq} of client {client_name(process)}"
    carrying = [
        step
        for step in steps
        if step.event.kind in STAGES and any((one.client, one.seq) == (process, seq) for one in step.event.value or ())
    ]
    if not carrying:
        account.summary.append(f"{request} stopped before phase 2: no leader proposed it.")
        return
    last = max(reversed(carrying), key=lambda step: STAGES.index(step.event.kind)).event
    furthest = [step for step in carrying if (step.event.kind, step.event.slot) == (last.kind, last.slot)]
    account.summary.append(f"{request} {stopped_at(last.kind, last.slot, [step.agent for step in furthest])}.")
    _add(account, carrying[0])
    _add(account, furthest[-1])


def _waits(account: Account, own_steps: Sequence[ProtocolEvent], steps: Sequence[ProtocolEvent]) -> list[str]:
    """``own_steps`` are those of the agent's last incarnation."""
    role = next((step for step in reversed(own_steps) if step.event.kind in _ROLE_KINDS), None)
    if role is None:
        return ["has taken no step"]
    _add(account, role)
    if role.event.kind == "stopped":
        return ["has exited"]
    waits = [_role_text(account, role, own_steps, steps)]
    applied = [step for step in own_steps if step.event.kind in ("applied", "installed")]
    if applied:
        slot = applied[-1].event.slot
        furthest = max(step.event.slot for step in steps if step.event.kind in ("chosen", "installed"))
        lag = f", and lacks slot {slot + 1}, although slot {furthest} is chosen" if furthest > slot else ""
        waits.append(f"has applied {count(slot, 'slot')}{lag}")
        _add(account, applied[-1], ", its last")
    return waits


def _role_text(
    account: Account, role: ProtocolEvent, own_steps: Sequence[ProtocolEvent], steps: Sequence[ProtocolEvent]
) -> str:
    ballot = role.event.ballot
    if role.event.kind == "prepare":
        promised = _agents(steps, "promised", ballot, 0)
        return f"waits for promises for ballot {ballot_name(ballot)} ({promised} promised)"
    if role.event.kind != "leader":
        return f"has begun no phase 1 since it {'started' if role.event.kind == 'started' else 'stepped down'}"
    chosen = {step.event.slot for step in steps if step.event.kind == "chosen"}
    proposals = [step for step in own_steps if step.event.kind == "propose" and step.event.ballot == ballot]
    undecided = next((step for step in proposals if step.event.slot not in chosen), None)
    if undecided is None:
        return f"leads ballot {ballot_name(ballot)}, and has no slot in flight"
    _add(account, undecided, ", which is still undecided")
    slot = undecided.event.slot
    voted = _agents(steps, "accepted", ballot, slot)
    return f"leads ballot {ballot_name(ballot)}, and waits for votes in slot {slot} ({voted} voted)"


def _agents(steps: Sequence[ProtocolEvent], kind: str, ballot: object, slot: int) -> str:
    names = {
        step.agent for step in steps if (step.event.kind, step.event.ballot, step.event.slot) == (kind, ballot, slot)
    }
    return joined(sorted(names)) or "nobody"
