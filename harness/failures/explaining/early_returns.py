"""Finds a call that has returned although no node had answered it. Then the mistake is in the client."""

from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, DIRECT, Clues
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.placing import Placing
from harness.failures.explaining.scene import Scene
from harness.record.observations import Message
from harness.text.times import instant, span


def find_early_return(scene: Scene, placing: Placing) -> Clues | None:
    subject = scene.subject
    for op in filter(None, (subject.answer, *subject.operations)):
        requests = placing.requests(op) if op.type == "ok" else []
        if requests and not _may_be_answered(scene, op):
            return _described(scene, op, requests[0])
    return None


def _may_be_answered(scene: Scene, op: Op) -> bool:
    """Whether any node has got a request of any client during the call, and then reached a client before its end."""
    requests = scene.traffic.sent_by(CLIENTS, op.start_ns, op.time_ns)
    first_ns = min((one.arrived_ns for one in requests if one.arrived_ns is not None), default=op.time_ns)
    return any(reply.time_ns >= first_ns for reply in scene.traffic.arrived_at(CLIENTS, op.start_ns, op.time_ns))


def _described(scene: Scene, op: Op, request: Message) -> Clues:
    sentence = (
        f"`{op}` returned at {instant(op.time_ns)}, only {span(op.time_ns - op.start_ns)} after it began, "
        "and before any reply to its request could have arrived. So look at how the client takes its replies."
    )
    clues = Clues([scene.clue(CERTAIN, request)], summary=[sentence], knows_copies=True, has_mechanism=True)
    result = scene.subject.load_words_in(str(op.result))
    earlier = reversed(scene.traffic.arrived_at(CLIENTS, 0, op.time_ns))
    having = (one for one in earlier if result and result <= scene.subject.load_words_in(one.content.decode("latin-1")))
    if reply := next(having, None):
        clues.lines.append(scene.clue(DIRECT, reply, ", with that result"))
    return clues
