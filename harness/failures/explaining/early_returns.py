"""Finds a call that has returned although no node had answered it. Then the mistake is in the client."""

from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, DIRECT, Clues
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.payloads import QUOTED_CHARACTERS
from harness.failures.explaining.placing import Placing
from harness.failures.explaining.replies import holds_result
from harness.failures.explaining.scene import Scene
from harness.record.observations import Message
from harness.text.times import instant, span

SAMPLED_CALLS = 9


def find_early_return(scene: Scene, placing: Placing) -> Clues | None:
    subject = scene.subject
    for op in filter(None, (subject.answer, *subject.operations)):
        requests = placing.requests(op) if op.type == "ok" else []
        if requests and (not _may_be_answered(scene, op) or _lacks_echo(scene, placing, op)):
            return _described(scene, op, requests[0])
    return None


def _may_be_answered(scene: Scene, op: Op) -> bool:
    """Whether any node has got a request of any client during the call, and then reached a client before its end."""
    requests = scene.traffic.sent_by(CLIENTS, op.start_ns, op.time_ns)
    first_ns = min((one.arrived_ns for one in requests if one.arrived_ns is not None), default=op.time_ns)
    return any(reply.time_ns >= first_ns for reply in scene.traffic.arrived_at(CLIENTS, op.start_ns, op.time_ns))


def _echoed(scene: Scene, placing: Placing, op: Op) -> set[object]:
    """The names of the fields whose numbers in the call's requests have come back to a client while it lasted."""
    sent = {counter for request in placing.requests(op) for counter in scene.payloads.counters(request)}
    replies = scene.traffic.arrived_at(CLIENTS, op.start_ns, op.time_ns)
    return {name for reply in replies for name, _ in sent & scene.payloads.counters(reply)}


def _lacks_echo(scene: Scene, placing: Placing, op: Op) -> bool:
    """Whether no reply has had the request's number, although those of all comparable calls have."""
    earlier = [
        one for one in scene.subject.run.history if (one.f, one.type) == (op.f, "ok") and one.time_ns < op.time_ns
    ]
    if len(earlier) < SAMPLED_CALLS or _echoed(scene, placing, op):
        return False
    names = {name for request in placing.requests(op) for name, _ in scene.payloads.counters(request)}
    return bool(names.intersection(*(_echoed(scene, placing, one) for one in earlier[:SAMPLED_CALLS])))


def _described(scene: Scene, op: Op, request: Message) -> Clues:
    is_early = not _may_be_answered(scene, op)
    missing = "to its request could have arrived" if is_early else "with the number of its request had arrived"
    sentence = (
        f"`{op}` returned at {instant(op.time_ns)}, {span(op.time_ns - op.start_ns)} after it began, "
        f"and before any reply {missing}. So look at how the client takes its replies."
    )
    clues = Clues([scene.clue(CERTAIN, request)], summary=[sentence], knows_copies=True, has_mechanism=True)
    earlier = reversed(scene.traffic.arrived_at(CLIENTS, 0, op.time_ns))
    if reply := next((one for one in earlier if _has_result(scene, one, op)), None):
        clues.lines.append(scene.clue(DIRECT, reply, ", with that result"))
        clues.summary += _about_numbers(scene, request, reply)
    return clues


def _has_result(scene: Scene, reply: Message, op: Op) -> bool:
    if words := scene.subject.load_words_in(str(op.result)):
        return words <= scene.subject.load_words_in(reply.content.decode("latin-1"))
    result = True if op.f == "cas" and op.result is None else op.result
    return result is not None and any(holds_result(value, result) for value in scene.payloads.decoded(reply) or ())


def _about_numbers(scene: Scene, request: Message, reply: Message) -> list[str]:
    """A sentence if the two have different numbers in a field of the same name."""
    asked = dict(scene.payloads.counters(request))
    for name, number in sorted(scene.payloads.counters(reply), key=str):
        if asked.get(name, number) != number:
            own, other = (scene.payloads.render([{name: one}], QUOTED_CHARACTERS) for one in (asked[name], number))
            last = f"the last reply with that result, sent at {instant(reply.time_ns)}"
            return [f"Its request has `{own}`, but {last}, has `{other}`: it answers another request."]
    return []
