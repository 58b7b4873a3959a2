"""Follows a wrong result through the replicated log: from the blamed call's instances to the node that answered.

That node either had not got so far, or it had, and its state was wrong all the same. Then the state is followed back
through its jumps, as long as it was wrong before them.
"""

from collections.abc import Iterator

from harness.checkers.anomalies.mistake_kinds import Kind
from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, DIRECT, WEAK, Clues, State
from harness.failures.explaining.early_returns import find_early_return
from harness.failures.explaining.instances import Instances
from harness.failures.explaining.jump_lines import NEARBY_NS, JumpLines
from harness.failures.explaining.jumps import Jumps
from harness.failures.explaining.lag import Lag
from harness.failures.explaining.learning import Entry
from harness.failures.explaining.misdirected import find_misdirected_reply, other_before_reply
from harness.failures.explaining.phrasing import operation_event
from harness.failures.explaining.placing import Placing
from harness.failures.explaining.refusals import find_refusal
from harness.failures.explaining.replies import reply_clue
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import words_in
from harness.failures.explaining.trail import has_lost_copy
from harness.failures.explaining.value_lines import line_clues, lines_with
from harness.record.observations import Lifecycle, Message
from harness.text.lists import joined
from harness.text.plurals import plural
from harness.text.times import instant
from harness.workloads.specified.calls import operation_name

MAX_JUMPS = 2
MAX_EARLIER_CALLS = 40


def follow_through_log(scene: Scene) -> Clues:
    """The walk does not go on from these clues.

    With ``knows_copies``, the disks need not be shown. With ``has_mechanism``, neither do the messages and their timing.
    """
    subject = scene.subject
    is_wrong_result = subject.answer is not None or bool(subject.blamed_values)
    if not is_wrong_result or subject.is_crash or subject.is_outage:
        return Clues()
    if subject.endangered:
        return Clues(reply_clue(scene, subject.answer) + reply_clue(scene, next(iter(subject.values.values()))))
    placing = Placing(scene)
    about_replies = find_early_return(scene, placing) or find_misdirected_reply(scene) or find_refusal(scene, placing)
    return about_replies or _Follower(scene, placing).follow()


def _followed(scene: Scene, placing: Placing) -> Instances:
    """The checker blames a call by the results alone, so a call that the log shows to be mishandled comes first."""
    subject = scene.subject
    values = subject.blamed_values or subject.values
    ops = [*values.values(), *subject.blamed, *filter(None, [subject.answer])]
    candidates = [Instances(scene, placing, op) for op in ops]
    blamed = candidates[0]
    others = [] if values and blamed.firsts else _of_same_key(scene, placing)
    if unlearned := [one for one in (*candidates, *others) if one.early_acknowledgement and not one.firsts]:
        return unlearned[0]
    returned = [one for one in candidates if one.value and one.value == subject.older_value]
    for older in returned:  # it has overwritten the newer value if it was learned again after that
        if len(older.firsts) > 1 and blamed.firsts and older.firsts[-1].line.time_ns >= blamed.firsts[0].line.time_ns:
            return older
    own = candidates[-1]
    if own.op is subject.answer and own.firsts and len(blamed.firsts) < 2:
        is_refuted = bool(blamed.firsts) and blamed.firsts[0].line.time_ns > own.op.time_ns
        if is_refuted or own.is_answered_from_memory():
            return own
    repeated = [one for one in others if len(one.firsts) > 1]
    is_unexplained = subject.mistake == Kind.UNEXPLAINED and not values
    return repeated[-1] if repeated and is_unexplained else blamed


def _of_same_key(scene: Scene, placing: Placing) -> list[Instances]:
    """The last calls before the wrong result. One that returned False may rightly be in no instance."""
    answer = scene.subject.answer
    if answer is None:
        return []
    earlier = [op for op in scene.subject.run.history if op.key == answer.key and op.time_ns < answer.time_ns]
    return [Instances(scene, placing, op) for op in earlier[-MAX_EARLIER_CALLS:] if op.result is None or op.result]


class _Follower:
    def __init__(self, scene: Scene, placing: Placing) -> None:
        self._scene = scene
        self._subject = scene.subject
        self._placing = placing
        self._instances = _followed(scene, placing)
        self._jumps = Jumps(scene)
        self._clues = Clues()
        self._value = self._instances.value if scene.subject.is_about_values else ""
        """What the wrong result shows to be missing from the state, or to be there wrongly."""
        answer = scene.subject.answer
        reply = scene.subject.replies.get((answer.process, answer.seq)) if answer else None
        self._answered_ns = answer.time_ns if answer else scene.subject.until_ns
        if reply:
            self._answered_ns = reply.message.time_ns

    def follow(self) -> Clues:
        scene = self._scene
        instances = self._instances
        answer = self._subject.answer
        node = answer.node if answer else None
        if self._is_missing:
            instances.ignore_repeats()
        self._add_instances(node)
        is_unlearned = bool(instances.early_acknowledgement) and not instances.firsts
        if instances.value:
            steps = scene.learning.step_lines if instances.firsts or is_unlearned else set()
            lines = [line for line in lines_with(scene, instances.value) if line not in steps]
            self._clues.lines += line_clues(scene, lines, node)
        if instances.early_acknowledgement or (instances.op in self._subject.values.values() and not instances.firsts):
            self._clues.lines += reply_clue(scene, instances.op)
        self._clues.lines += reply_clue(scene, answer)
        if answer and not instances.early_acknowledgement:
            self._add_other_before_reply(answer)
        if is_unlearned:
            self._clues.knows_copies = self._clues.has_mechanism = not has_lost_copy(scene, by_fault=True)
        elif answer and node:
            self._follow_answer(answer, node)
        if self._clues.knows_copies and instances.op not in self._subject.operations:
            self._clues.add(DIRECT, operation_event(instances.op))
        return self._clues

    @property
    def _is_missing(self) -> bool:
        """Whether the wrong result lacks the call, so that it is harmless if the call was in several instances."""
        subject = self._subject
        value = self._instances.value
        if subject.answer is None or self._instances.op is subject.answer:
            return False
        if subject.mistake not in ("", Kind.UNEXPLAINED):
            return subject.mistake in (Kind.LOST, Kind.STALE)
        return value not in ("", subject.older_value) and not subject.times_returned(value)

    def _add_instances(self, node: str | None) -> None:
        instances = self._instances
        self._clues.lines += instances.clues(node, self._answered_ns)
        sentences = [instances.sentence()]
        if len(instances.firsts) > 1:
            self._clues.lines += instances.repeat_clues()
        attempts = instances.about_attempts()
        if attempts and instances.firsts and node and instances.op is self._subject.answer:
            sentences += [attempts, f"{node} answered a retry."]
            self._clues.lines += instances.request_clues(node, self._answered_ns)
        elif len(instances.firsts) > 1:
            sentences.append(attempts)
        self._say(*sentences)

    def _add_other_before_reply(self, answer: Op) -> None:
        name = operation_name(answer.f)
        is_in_log = any(name in words_in(one.value) for one in self._scene.learning.firsts.values())
        if is_in_log and (other := other_before_reply(self._scene, answer)):
            self._say(
                f"Just before its reply, {other.author} had learned instance {other.instance}, which is not that {name}."
            )
            self._clues.lines.append(self._scene.with_stack(CERTAIN, other.line))

    def _say(self, *sentences: str) -> None:
        if any(sentences):
            self._clues.summary.append(" ".join(filter(None, sentences)))

    def _follow_answer(self, answer: Op, node: str) -> None:
        scene = self._scene
        instances = self._instances
        lag = Lag(scene, self._jumps, answer, self._answered_ns)
        is_repeat = self._subject.mistake == Kind.TWICE or len(instances.firsts) > 1
        due = instances.firsts[0] if instances.firsts else lag.furthest()
        is_behind = due is not None and not is_repeat and lag.is_behind(due)
        jumps = self._follow_state(node, self._answered_ns, is_behind=is_behind)
        is_disk_involved = not is_repeat and any(jump.may_have_lost(instances.value) for jump in jumps)
        is_lost = is_disk_involved and has_lost_copy(scene, by_fault=not self._subject.is_about_values)
        self._clues.knows_copies = bool(instances.firsts) and not is_lost
        if due and is_behind:
            other = "" if instances.firsts else f"{due.author} had learned instance {due.instance} before that call."
            self._say(other, lag.sentence(due, instances.next_at(node, self._answered_ns)))
            self._clues.lines += [*lag.clues(due), *instances.vote_clues(node, self._answered_ns)]
            if permission := lag.permission(due):
                self._clues.lines += permission
                self._clues.knows_copies = self._clues.has_mechanism = True
        elif self._clues.knows_copies and self._subject.mistake != Kind.RACE:
            self._clues.has_mechanism = bool(jumps or instances.at(node, self._answered_ns))

    def _follow_state(self, node: str, until_ns: int, *, is_behind: bool) -> list[JumpLines]:
        """Describe the jumps that the node's state has gone through since the call."""
        instances = self._instances
        first = instances.firsts[0] if instances.firsts else None
        since_ns = first.line.time_ns if first else instances.op.start_ns
        found: list[JumpLines] = []
        while len(found) < MAX_JUMPS:
            jumps = self._jumps.of(node, since_ns, until_ns)
            if not jumps:
                self._add_undisturbed(node, until_ns)
                found += self._earlier_suspect(node, since_ns)
                break
            found.append(JumpLines(self._scene, self._jumps.snapshots, jumps[-1]))
            if (source := self._source_of_flaw(found[-1])) is None:
                break
            node, until_ns = source
        if is_behind:  # that explains the result, unless a jump has set the node back
            found = [one for one in found if one.audit.contradictions or one.has_set_back(instances.value)]
        self._describe(found[::-1], first)
        restarts = [one.jump for one in found if isinstance(one.jump.cause, Lifecycle)]
        self._clues.absences += [State(DIRECT, jump.node, jump.time_ns) for jump in restarts]
        return found

    def _describe(self, jumps: list[JumpLines], first: Entry | None) -> None:
        """The earliest is the likeliest to have spoiled the state, and the later ones to have passed it on."""
        value = self._value
        suspect = next((one for one in jumps if one.audit.contradictions), None)
        jumps = [one for one in jumps if one.is_telling(value)]
        for lines in jumps:
            self._say(lines.sentence(value, first))
            if lines is (suspect or jumps[0]):
                self._clues.lines += lines.clues(value, first)
            else:
                self._clues.lines += [clue._replace(weight=WEAK) for clue in lines.clues(value, first)]

    def _earlier_suspect(self, node: str, until_ns: int) -> list[JumpLines]:
        """Without a unique value, the blamed call is a guess, and the state may have been wrong before it."""
        jumps = self._jumps.of(node, 0, until_ns)[-MAX_JUMPS:]
        earlier = [JumpLines(self._scene, self._jumps.snapshots, jump) for jump in jumps]
        instances = self._instances
        is_certain = len(instances.firsts) > 1 or (instances.value and instances.op is not self._subject.answer)
        is_guess = bool(self._scene.learning.learned) and not is_certain
        return [one for one in earlier if one.audit.contradictions or is_guess][-1:]

    def _source_of_flaw(self, lines: JumpLines) -> tuple[str, int] | None:
        """Whose state at which time the jump has copied, unless the copy was still right."""
        jump = lines.jump
        instances = self._instances
        if not instances.firsts or not jump.covers(instances.firsts[-1]):
            return None
        if len(instances.firsts) == 1 and instances.value and lines.audit.count(instances.value) == 1:
            return None
        if jump.original:
            return jump.original.node, jump.original.time_ns
        return (jump.cause.node, jump.cause.time_ns) if isinstance(jump.cause, Message) else None

    def _add_undisturbed(self, node: str, until_ns: int) -> None:
        """The node has learned the call itself. Its own snapshots between two instances may have dropped something."""
        scene = self._scene
        learned = self._instances.at(node, until_ns)
        if not learned:
            return
        what = plural(len(learned), "it", "each of them")
        if learned[0].agent:
            self._say(*self._by_agents(learned, until_ns))
        else:
            self._say(
                f"{node} learned {what} itself, and then neither restarted nor installed a snapshot by {instant(until_ns)}."
            )
        self._clues.lines += [scene.with_stack(DIRECT, entry.line) for entry in (learned[0], learned[-1])]
        if self._is_missing:
            self._clues.lines += self._instances.previous_of_client(learned[0])
            self._add_last_of_key(node, learned[0], until_ns)
        for snapshot in self._jumps.snapshots.of(node, learned[0].line.time_ns, learned[-1].line.time_ns)[-1:]:
            self._clues.lines.append(scene.clue(DIRECT, snapshot.rename or snapshot.writes[0]))
            later = scene.logs.between(node, snapshot.time_ns, snapshot.time_ns + NEARBY_NS)
            reports = [line for line in later if not scene.logs.quotes_load(line)]
            self._clues.lines += [scene.clue(DIRECT, line) for line in reports[:1]]

    def _by_agents(self, learned: list[Entry], until_ns: int) -> Iterator[str]:
        """Within one program, the agent that has answered need not be one that has learned the call."""
        for instance in dict.fromkeys(entry.instance for entry in learned):
            authors = joined(list(dict.fromkeys(entry.author for entry in learned if entry.instance == instance)))
            yield f"By {instant(until_ns)}, {authors} had learned instance {instance}."
        answer = self._subject.answer
        reply = self._subject.replies.get((answer.process, answer.seq)) if answer else None
        pid = reply.message.pid if reply else 0
        if sender := next((one.author for one in self._scene.learning.learned if pid and one.line.pid == pid), ""):
            yield f"The answer came from {sender}."

    def _add_last_of_key(self, node: str, own: Entry, until_ns: int) -> None:
        """A later instance may have undone the call."""
        learned = self._scene.learning.learned
        later = (one for one in learned if one.line.node == node and own.line.time_ns < one.line.time_ns <= until_ns)
        of_key = [one for one in later if self._instances.op.key in self._subject.load_words_in(one.value)]
        self._clues.lines += [self._scene.clue(DIRECT, one.line) for one in of_key[-1:]]
