"""Finds a reply that a node has sent when it learned another value in the instance where it had put the call."""

from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, DIRECT, Clues, State
from harness.failures.explaining.exchanges import words_of
from harness.failures.explaining.learning import Entry
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.replies import reply_clue, sent_reply
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import words_in
from harness.failures.explaining.traffic import IDLE_NS
from harness.text.times import instant
from harness.workloads.specified.calls import is_call, operation_name


def find_misdirected_reply(scene: Scene) -> Clues | None:
    subject = scene.subject
    for op in filter(None, (subject.answer, *subject.blamed, *subject.values.values())):
        learned = other_before_reply(scene, op)
        if learned and (vote := _displaced_vote(scene, op, learned)):
            return _described(scene, op, vote, learned)
    return None


def other_before_reply(scene: Scene, op: Op) -> Entry | None:
    """The instance that the node has learned just before it sent the call's reply, unless that holds the call."""
    reply = sent_reply(scene, op)
    if reply is None or not _arguments(scene, op):
        return None
    learned, _ = scene.learning.around(reply.node, reply.time_ns)
    if learned is None or reply.time_ns - learned.line.time_ns > IDLE_NS:
        return None
    nearby = scene.logs.between(reply.node, reply.time_ns - IDLE_NS, reply.time_ns + IDLE_NS)
    # A node may print a batch before it replies, or print only after its reply.
    at_once = [learned, *(one for one in scene.learning.learned if one.line in nearby)]
    return None if any(_names(scene, one, op) for one in at_once) else learned


def _displaced_vote(scene: Scene, op: Op, learned: Entry) -> Entry | None:
    """The node's vote for the call in that instance."""
    place = (learned.line.node, learned.instance)
    votes = (one for one in scene.learning.accepted if (one.line.node, one.instance) == place)
    own = [one for one in votes if op.start_ns <= one.line.time_ns <= learned.line.time_ns and _names(scene, one, op)]
    return own[-1] if own else None


def _arguments(scene: Scene, op: Op) -> set[str]:
    return set(words_of(op)) if is_call(op.f) else scene.subject.load_words_in(str(op.value))


def _names(scene: Scene, entry: Entry, op: Op) -> bool:
    return _arguments(scene, op) <= set(words_in(entry.value))


def _described(scene: Scene, op: Op, vote: Entry, learned: Entry) -> Clues:
    name = operation_name(op.f)
    sentence = (
        f"{vote.author} had accepted that {name} in instance {vote.instance} at {instant(vote.line.time_ns)}, "
        f"but learned `{log_text(learned.value)}` there. It sent its reply to the {name} just after it had learned that."
    )
    lines = [scene.clue(DIRECT, vote.line), scene.with_stack(CERTAIN, learned.line), *reply_clue(scene, op)]
    lines += reply_clue(scene, scene.subject.answer)
    absences = [State(DIRECT, vote.line.node, vote.line.time_ns)]
    return Clues(lines, absences=absences, summary=[sentence], knows_copies=True, has_mechanism=True)
