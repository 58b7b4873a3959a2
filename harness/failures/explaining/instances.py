"""The instances of the replicated log that a call was in, how it got there, and when it was acknowledged."""

from collections.abc import Iterator
from functools import cached_property

from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, DIRECT, Clue
from harness.failures.explaining.learning import Entry
from harness.failures.explaining.placing import Placing, identifiers_in
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.replies import sent_reply
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.traffic import IDLE_NS, arrival_ns
from harness.text.lists import joined
from harness.text.times import instant
from harness.workloads.specified.calls import is_call, show_call

MAX_NAMED = 4
MAX_SHOWN = 2


class Instances:
    def __init__(self, scene: Scene, placing: Placing, op: Op) -> None:
        self._scene = scene
        self._placing = placing
        self.op = op
        self.value = placing.value_of(op)
        """The call's unique value, or ""."""
        self.name = self.value or f"`{show_call(op.f, op.value) if is_call(op.f) else op}`"
        self._ever = placing.learned(op)
        self.own = [one for one in self._ever if one.line.time_ns <= scene.subject.until_ns]
        """Each line in which a node has learned it, up to the failure."""
        firsts = {one.instance: one for one in reversed(self.own)}
        self.firsts = sorted(firsts.values(), key=self.own.index)
        """The first line of each instance."""
        self._votes = placing.accepted(op)

    def ignore_repeats(self) -> None:
        """If the call is missing from a result, its later instances have done no harm."""
        self.firsts = self.firsts[:1]
        self.own = [one for one in self.own if one.instance == self.firsts[0].instance]

    def is_answered_from_memory(self) -> bool:
        """Whether the node that answered it got a retry of it, after some node had learned it."""
        attempts = [one for one in self._placing.attempts(self.op)[1:] if one.peer == self.op.node]
        arrivals_ns = [one.arrived_ns for one in attempts if one.arrived_ns is not None]
        return bool(self.firsts and arrivals_ns) and self.firsts[0].line.time_ns < max(arrivals_ns)

    def next_at(self, node: str, time_ns: int) -> Entry | None:
        return next((one for one in self._ever if one.line.node == node and one.line.time_ns > time_ns), None)

    def at(self, node: str, until_ns: int) -> list[Entry]:
        return [one for one in self.own if one.line.node == node and one.line.time_ns <= until_ns]

    @cached_property
    def early_acknowledgement(self) -> tuple[str, int] | None:
        """Its node and its time, if it came before any node had learned the call."""
        op = self.op
        if op.type != "ok" or op.node is None or not self._placing.is_logged(op):
            return None
        if self._ever and self._ever[0].line.time_ns <= op.time_ns + IDLE_NS:  # a node may print just after its reply
            return None
        reply = sent_reply(self._scene, op)
        return (reply.node, reply.time_ns) if reply else (op.node, op.time_ns)

    # -- sentences

    def sentence(self) -> str:
        """Empty if no line places the call."""
        return " ".join(filter(None, (self._about_acknowledgement(), self._about_instances())))

    def _about_instances(self) -> str:
        if len(self.firsts) > 1:
            named = [f"{one.instance} (at {instant(one.line.time_ns)})" for one in self.firsts]
            if len(named) > MAX_NAMED:
                named[MAX_NAMED:] = [f"{len(named) - MAX_NAMED} more"]
            return f"{self.name} was in the instances {joined(named)}.{self._about_second_vote()}"
        for first in self.firsts:
            learner = f"{first.author} learned first, at {instant(first.line.time_ns)}"
            return f"{self.name} was in instance {first.instance}, which {learner}."
        if rival := self._rival():
            learned = f"{rival.author} learned `{log_text(rival.value)}` there at {instant(rival.line.time_ns)}"
            return f"{self.name} was accepted in instance {rival.instance}, but {learned}."
        return "That call is in no instance." if self.early_acknowledgement and not self._ever else ""

    def _about_second_vote(self) -> str:
        """Whether the proposer could have known that the call was a repeat."""
        first, second, *_ = self.firsts
        vote = self._first_vote(second)
        if vote is None:
            return ""
        node = vote.line.node
        known = [one for one in self.at(node, vote.line.time_ns) if one.instance == first.instance]
        when = "after it had learned" if known else "when it had not printed"
        return f" {node} accepted it in {second.instance} {when} instance {first.instance}."

    def _about_acknowledgement(self) -> str:
        if self.early_acknowledgement is None:
            return ""
        node, time_ns = self.early_acknowledgement
        text = f"{node} answered the call with {self.name}" if self.value else f"{node} answered {self.name}"
        text += f" at {instant(time_ns)}, when no node had learned it"
        if self._scene.learning.accepted:
            voters = sorted({one.line.node for one in self._votes if one.line.time_ns <= time_ns})
            text += f", and {joined(voters) or 'none'} had accepted it"
        if last := self._just_learned(node, time_ns):
            return f"{text}. {node} had just learned instance {last.instance}, which holds something else."
        return f"{text}."

    def about_attempts(self) -> str:
        attempts = self._placing.attempts(self.op)
        return f"The client sent it {len(attempts)} times." if len(attempts) > 1 else ""

    def _first_vote(self, entry: Entry) -> Entry | None:
        return next((one for one in self._votes if one.instance == entry.instance), None)

    def _rival(self) -> Entry | None:
        """Another value that was learned where this one had been accepted."""
        voted = {one.instance for one in self._votes} - {one.instance for one in self._ever}
        return next((one for one in self._scene.learning.learned if one.instance in voted), None)

    def _just_learned(self, node: str, time_ns: int) -> Entry | None:
        last, _ = self._scene.learning.around(node, time_ns)
        return last if last and time_ns - last.line.time_ns <= IDLE_NS else None

    # -- lines

    def clues(self, node: str | None, until_ns: int) -> Iterator[Clue]:
        """``node``: the one whose state was wrong at ``until_ns``."""
        scene = self._scene
        at_node = self.at(node, until_ns) if node else []
        for entry in (*at_node[:1], *at_node[1:][-MAX_SHOWN:]):
            yield scene.with_stack(CERTAIN, entry.line)
        for first in self.firsts[:MAX_NAMED]:
            if all(one.instance != first.instance for one in at_node):
                yield scene.clue(DIRECT, first.line)
        if self.early_acknowledgement:
            node, time_ns = self.early_acknowledgement
            yield from self.request_clues(node, time_ns)
            yield from (scene.clue(DIRECT, vote.line) for vote in self._votes[:1])
            if last := self._just_learned(node, time_ns):
                yield scene.with_stack(CERTAIN, last.line)
        if not self.firsts and (rival := self._rival()) and rival.line.time_ns <= scene.subject.until_ns:
            yield scene.clue(DIRECT, rival.line)

    def repeat_clues(self) -> Iterator[Clue]:
        """How the call got into each instance, and the same client's last call between them."""
        scene = self._scene
        first, second, *_ = self.firsts
        for entry in (first, second):
            step = self._first_vote(entry) or entry
            yield from self.request_clues(step.line.node, step.line.time_ns)
            if step is not entry:
                yield scene.with_stack(CERTAIN, step.line)
        yield from self.previous_of_client(second, first.line.time_ns)

    def previous_of_client(self, entry: Entry, since_ns: int = 0) -> list[Clue]:
        """The last other instance before it that has the same identifiers. A session depends on that."""
        scene = self._scene
        own = identifiers_in(entry.value) - scene.subject.load_words_in(entry.value)
        earlier = (one for one in scene.learning.firsts.values() if since_ns <= one.line.time_ns <= entry.line.time_ns)
        same_client = [one for one in earlier if own and one not in self._ever and own <= identifiers_in(one.value)]
        return [scene.clue(DIRECT, one.line) for one in same_client[-1:]]

    def request_clues(self, node: str, until_ns: int) -> list[Clue]:
        """The last request with the call that had reached the node by then."""
        attempts = self._placing.attempts(self.op)
        arrived = [one for one in attempts if one.peer == node and one.arrived_ns is not None]
        last = [one for one in arrived if arrival_ns(one) <= until_ns][-1:]
        return [self._scene.clue(DIRECT, one, "" if one is attempts[0] else " again") for one in last]

    def vote_clues(self, node: str, until_ns: int) -> list[Clue]:
        """Whether a node that has not learned the call knew of it."""
        votes = [one for one in self._votes if one.line.node == node and one.line.time_ns <= until_ns]
        return [self._scene.clue(DIRECT, vote.line) for vote in votes[-1:]]
