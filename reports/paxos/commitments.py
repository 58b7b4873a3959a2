"""Find when each Paxos promise and vote (a *commitment*) was first sent.

An acceptor may forget a commitment that it has not sent yet, but from then on it must survive a crash. Reports use
these times to tell a harmless loss from a violation.
"""

from collections.abc import Collection

from harness.record.rows import AgentEvent
from reports.model import RunModel
from reports.paxos.explain import Commitment

SentAt = dict[Commitment, int]
"""The times are nanoseconds since the run began."""


def first_sent(model: RunModel, slots: Collection[int]) -> SentAt | None:
    """When each promise, and each vote in these slots, was first sent. None if the run recorded no messages.

    The network does not see what a node sends to itself. So its own promise counts as sent when it becomes the leader,
    and its own vote when it learns that the value is chosen.
    """
    acceptors = model.protocol.agents_with("promised")
    if not any(model.protocol.steps("message", where=lambda row: row.ballot and isinstance(row.extra, dict))):
        return None

    def is_relevant(row: AgentEvent) -> bool:
        is_promise = row.kind == "message" and isinstance(row.extra, dict) and row.extra.get("name") == "Promise"
        return is_promise or row.kind == "leader" or row.slot in slots

    sent_at: SentAt = {}
    for step in model.protocol.steps("message", "leader", "chosen", where=is_relevant):
        event = step.event
        if event.ballot is None:
            continue
        if event.kind == "message" and isinstance(event.extra, dict):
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
    return sent_at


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
