"""Find when each Paxos promise and vote (a *commitment*) was first sent.

An acceptor may forget a commitment that it has not sent yet, but from then on it must survive a crash. Reports use
these times to tell a harmless loss from a violation.
"""

from harness.record.rows import AgentEvent
from reports.model import RunModel
from reports.paxos.explain import Commitment

SentAt = dict[Commitment, int]
"""The times are nanoseconds since the run began."""


def first_sent(model: RunModel) -> SentAt | None:
    """When each commitment was first sent; None if that is unknown because the run recorded no messages.

    The network does not see what a node sends to itself. So its own promise counts as sent when it becomes the leader,
    and its own vote when it learns that the value is chosen.
    """
    acceptors = {step.agent for step in model.protocol if step.event.kind == "promised"}
    sent_at: SentAt = {}
    has_messages = False
    for step in model.protocol:
        event = step.event
        if event.ballot is None:
            continue
        if event.kind == "message" and isinstance(event.extra, dict):
            has_messages = True
            commitment = _commitment_in(event)
            timestamp_ns = event.extra.get("sent_ns")
            if commitment is not None and isinstance(timestamp_ns, int):
                sent_ns = timestamp_ns - model.started_ns
                # Messages are in the order of their arrival, so a later one may have been sent earlier.
                sent_at[commitment] = min(sent_at.get(commitment, sent_ns), sent_ns)
        elif event.kind == "leader" and step.agent in acceptors:
            own_promise = Commitment(step.agent, event.ballot)
            sent_at.setdefault(own_promise, step.time_ns)
        elif event.kind == "chosen" and step.agent in acceptors:
            own_vote = Commitment(step.agent, event.ballot, event.slot)
            sent_at.setdefault(own_vote, step.time_ns)
    return sent_at if has_messages else None


def _commitment_in(message: AgentEvent) -> Commitment | None:
    """The promise or vote that a recorded message carries, if any.

    Its ``extra`` looks like ``{"name": "Promise", "source": "r1", "target": "r0", "sent_ns": 5000, "fate": "lost"}``.
    """
    assert message.ballot is not None
    sender = str(message.extra.get("source"))
    name = message.extra.get("name")
    if name == "Promise":
        return Commitment(sender, message.ballot)
    if name == "Accepted":
        return Commitment(sender, message.ballot, message.slot)
    return None
