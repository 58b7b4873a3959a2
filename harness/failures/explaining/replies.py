"""Which node has really answered a call. The history has only the node for which its client was made.

A client may follow a redirect, or try the next node. The reply is the last message that reached it before it returned.
"""

import copy
import dataclasses
import re
from typing import Any

from msgspec.structs import replace

from harness.checkers.anomalies.naming import BOTH_SIDES, SPLIT_BRAIN, STALE
from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, Clue
from harness.failures.explaining.decoding.framing import decode
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.exchanges import has_word, words_of
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import Reply, Subject
from harness.record.observations import Message
from harness.text.times import instant
from harness.workloads.specified.calls import is_call, operation_name
from nemesis.plan import MILLISECOND

RETURN_NS = MILLISECOND
"""A call returns within this time after its reply has arrived."""


def with_replies(scene: Scene) -> Subject:
    """The subject with the replies to its calls, each of which is credited to the node that sent it."""
    subject = scene.subject
    replies = {}
    for op in (*subject.operations, *subject.values.values()):
        if op.type == "ok" and op.node and (message := reply_to(scene, op)):
            replies[op.process, op.seq] = Reply(message, op.node)

    def credited(op: Op) -> Op:
        reply = replies.get((op.process, op.seq))
        return replace(op, node=reply.message.node) if reply else op

    def credited_event(event: dict[str, Any]) -> dict[str, Any]:
        reply = replies.get((event["process"], event["seq"])) if event["kind"] == "operation" else None
        return event | {"node": reply.message.node} if reply else event

    run = copy.copy(subject.run)
    run.history = list(map(credited, subject.run.history))
    violation = replace(subject.violation, events=tuple(map(credited_event, subject.violation.events)))
    return dataclasses.replace(subject, run=run, violation=violation, replies=replies)


def sent_reply(scene: Scene, op: Op) -> Message | None:
    """Also for a call that is not part of the violation."""
    known = scene.subject.replies.get((op.process, op.seq))
    if known is None and op.type == "ok" and op not in scene.subject.operations:
        return reply_to(scene, op)
    return known.message if known else None


def reply_to(scene: Scene, op: Op) -> Message | None:
    """None if no reply fits, or if replies of several nodes do."""
    requests = scene.traffic.sent_by(CLIENTS, op.start_ns, op.time_ns)
    sent: dict[tuple[int, str], bytes] = {}
    for request in requests:
        heading = scene.evidence.headings.get(request.number, "").encode()
        connection = (request.connection, request.peer)
        sent[connection] = b" ".join([sent.get(connection, b""), heading, request.content or request.preview])
    words = words_of(op) if is_call(op.f) else [op.key]
    own = {connection for connection, data in sent.items() if all(has_word(data, word) for word in words)}
    last = scene.traffic.arrived_at(CLIENTS, max(op.start_ns, op.time_ns - RETURN_NS), op.time_ns)
    fitting = [one for one in last if (one.connection, one.node) in (own or sent)]
    if len({one.node for one in fitting}) > 1:  # a redirect may have come just before, but on an earlier request
        asked_last = max(request.time_ns for request in requests if (request.connection, request.peer) in (own or sent))
        fitting = [one for one in fitting if (one.arrived_ns or 0) >= asked_last] if _is_alone(scene, op) else fitting
    return fitting[-1] if len({one.node for one in fitting}) == 1 else None


def _is_alone(scene: Scene, op: Op) -> bool:
    """Whether no other call with the same key has overlapped it."""
    subject = scene.subject
    earlier = (one for one in subject.run.history if one.key == op.key and one.start_ns <= op.time_ns)
    return not any(one is not op and subject.given_up_ns(one) >= op.start_ns for one in earlier)


def who_answered(subject: Subject) -> str:
    """A sentence for the headline about the wrong result, or else about the write whose value is missing."""
    op = subject.answer or next(iter(subject.blamed_values.values()), None)
    if op is None or op.type != "ok" or len(subject.run.nodes) == 1 or subject.is_crash or subject.is_outage:
        return ""
    name = operation_name(op.f)
    reply = subject.replies.get((op.process, op.seq))
    if reply is None:
        return f"The client of {op.node} made that {name}; which node answered it is not known."
    if reply.asked != op.node:
        return f"{op.node} answered that {name}, although the client was made for {reply.asked}."
    is_named_in_headline = subject.answer is not None and not is_call(op.f)
    return "" if is_named_in_headline else f"{op.node} answered that {name}."


def with_real_senders(headline: str, subject: Subject) -> str:
    """The checker has written "n1 acknowledged `…`" of the node for which the client was made."""
    for op in subject.operations:
        if reply := subject.replies.get((op.process, op.seq)):
            claim = rf"\b{re.escape(reply.asked)}(?= (?:acknowledged|answered) `{re.escape(str(op))}`)"
            claim += rf"|(?<= from ){re.escape(reply.asked)}(?= at {re.escape(instant(op.time_ns))})"
            headline = re.sub(claim, reply.message.node, headline)
    if BOTH_SIDES in headline and any(reply.asked != reply.message.node for reply in subject.replies.values()):
        # These clients change nodes, so the history does not show on which side a write was accepted.
        headline = headline.replace(f"{BOTH_SIDES} (split brain)", "").replace(BOTH_SIDES, "")
        return headline.replace(SPLIT_BRAIN, STALE, 1)
    return headline


def has_sent_result(subject: Subject) -> bool:
    """Whether the node's reply holds the wrong result, so that the client has not made it up."""
    op = subject.answer
    reply = subject.replies.get((op.process, op.seq)) if op else None
    if op is None or reply is None:
        return False
    return any(holds_result(value, op.result) for value in decode(reply.message.content) or ())


def holds_result(value: Any, result: Any) -> bool:
    """Whether the value is the result, or has it in a field."""
    if type(value) is type(result) and value == result:
        return True
    return isinstance(value, dict) and any(holds_result(field, result) for field in value.values())


def reply_clue(scene: Scene, op: Op | None) -> list[Clue]:
    """The call's reply as it was sent, if it is known. Its stack says by which code."""
    reply = sent_reply(scene, op) if op else None
    if op is None or reply is None:
        return []
    clue = scene.clue(CERTAIN, reply, f", in reply to the {operation_name(op.f)}")
    return [clue._replace(event=replace(clue.event, is_key=True))]
