"""The attempts and replies of a call that has taken effect, although its client has reported that it did not."""

from harness.checkers.anomalies.mistake_kinds import Kind
from harness.failures.explaining.clues import CERTAIN, DIRECT, Clue, Clues, State
from harness.failures.explaining.instances import Instances
from harness.failures.explaining.placing import Placing
from harness.failures.explaining.scene import Scene
from harness.record.observations import Message
from harness.text.plurals import count
from harness.text.times import instant


def find_refusal(scene: Scene, placing: Placing) -> Clues | None:
    subject = scene.subject
    refused = [op for op in subject.blamed if op.type == "fail" and subject.mistake == Kind.REFUSED]
    if not refused:
        return None
    op = refused[0]
    instances = Instances(scene, placing, op)
    attempts = placing.attempts(op)
    if not instances.firsts or not attempts:
        return None
    learned = instances.firsts[0].line
    replies = _replies(scene, attempts, op.time_ns)
    earlier = [one for one in attempts if one.time_ns <= learned.time_ns]
    chosen = {one.number: one for one in (*earlier[-1:], *attempts[len(earlier) :][:1], attempts[-1])}
    lines: list[Clue] = [scene.clue(DIRECT, learned)]
    for attempt in chosen.values():
        lines.append(scene.clue(CERTAIN, attempt, f" (attempt {attempts.index(attempt) + 1})"))
        if reply := replies.get(attempt.number):
            lines.append(scene.clue(CERTAIN, reply, f", in reply to attempt {attempts.index(attempt) + 1}"))
    sentence = f"The client sent it {count(len(attempts), 'time')}, "
    sentence += f"and reported at {instant(op.time_ns)} that it had no effect."
    unanswered = [
        one for one in attempts if one.connection and one.arrived_ns is not None and one.number not in replies
    ]
    for attempt in unanswered[:1]:
        sentence += (
            f" But attempt {attempts.index(attempt) + 1} had reached {attempt.peer}, and no reply to it came back."
        )
        sentence += " So look at how the client decides that a call has failed."
    absences = [State(DIRECT, learned.node, learned.time_ns)]
    summary = [instances.sentence(), sentence]
    return Clues(lines, absences=absences, summary=summary, knows_copies=True, has_mechanism=True)


def _replies(scene: Scene, attempts: list[Message], until_ns: int) -> dict[int, Message]:
    """By the number of their request. Datagrams cannot be paired."""
    arrived = scene.traffic.arrived_at(attempts[0].node, attempts[0].time_ns, until_ns)
    pairs = ((scene.traffic.request_of(reply), reply) for reply in reversed(arrived))
    return {request.number: reply for request, reply in pairs if request}
