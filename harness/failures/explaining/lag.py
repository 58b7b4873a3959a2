"""How far the node that gave a wrong answer was behind the others, and what it took itself for."""

from collections.abc import Iterator

from harness.checkers.recording import Op
from harness.failures.explaining.clues import DIRECT, Clue
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.jumps import Jumps
from harness.failures.explaining.learning import Entry
from harness.failures.explaining.permissions import permission_clues
from harness.failures.explaining.phrasing import LATE_NS, is_late
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.traffic import arrival_ns
from harness.record.log_lines import LogLine
from harness.record.observations import Lifecycle, Message
from harness.text.lists import joined
from harness.text.times import instant, span
from nemesis.plan import MILLISECOND

SNAPSHOT_REPORT_NS = 50 * MILLISECOND
"""A line within this time after a node has written a snapshot is probably about that."""


class Lag:
    """``answered_ns``: when the node sent its reply."""

    def __init__(self, scene: Scene, jumps: Jumps, answer: Op, answered_ns: int) -> None:
        assert answer.node is not None
        self._scene = scene
        self._jumps = jumps
        self._answer = answer
        self._node = answer.node
        self._answered_ns = answered_ns
        earlier = jumps.of(answer.node, 0, answered_ns)
        self._since_ns = earlier[-1].time_ns if earlier else -scene.subject.zero_ns
        self.position = scene.learning.position(answer.node, self._since_ns, answered_ns)
        """The highest instance that the node has learned since its last jump."""

    def is_behind(self, entry: Entry) -> bool:
        """A node that has printed nothing since its jump shows by its next line where it was."""
        if not entry.instance.isdecimal():
            return False
        if self.position:
            return self.position.number < entry.number
        _, following = self._scene.learning.around(self._node, self._answered_ns)
        is_same_run = following is not None and not self._jumps.of(
            self._node, self._answered_ns, following.line.time_ns
        )
        return following is not None and is_same_run and following.number <= entry.number

    def furthest(self) -> Entry | None:
        """The highest instance that any node had learned before the call began."""
        scene = self._scene
        positions = (scene.learning.position(node, 0, self._answer.start_ns) for node in scene.subject.run.nodes)
        return max(filter(None, positions), key=lambda one: one.number, default=None)

    def sentence(self, due: Entry, caught_up: Entry | None) -> str:
        """``due``: the first line of the missing instance. ``caught_up``: the node's own later line of it."""
        text = f"When {self._node} answered, it had learned "
        if self.position:
            text += f"only up to instance {self.position.instance}"
        elif self._since_ns >= 0:
            text += f"no instance since its restart or snapshot at {instant(self._since_ns)}"
        else:
            text += "no instance"
        if caught_up:
            text += f"; it learned {caught_up.instance} {span(caught_up.line.time_ns - self._answered_ns)} later"
        return f"{text}.{self._about_takeover(due) or self._ballots()}{self._about_restarts()}"

    def _takeover(self, due: Entry) -> Entry | None:
        """The first promise of the newest ballot, if that began after the instance was learned, and the node is in it."""
        promised = [one for one in self._scene.learning.promised if one.line.time_ns <= self._answered_ns]
        firsts = {one.ballot: one for one in reversed(promised)}
        newest = max(firsts.values(), key=lambda one: one.line.time_ns, default=None)
        own = [one.ballot for one in promised if one.line.node == self._node]
        is_new = newest is not None and not newest.instance and newest.line.time_ns > due.line.time_ns
        return newest if newest and is_new and own[-1:] == [newest.ballot] else None

    def permission(self, due: Entry) -> list[Clue]:
        """The messages that have let the node answer, if it did so under a new leadership."""
        return list(permission_clues(self._scene, self._answer)) if self._takeover(due) else []

    def _about_takeover(self, due: Entry) -> str:
        first = self._takeover(due)
        if first is None:
            return ""
        age = span(self._answered_ns - first.line.time_ns)
        began = f"ballot {first.ballot}, which {first.author} promised first, had begun {age} before the answer"
        return f" The leadership had changed since instance {due.instance}: {began}."

    def _ballots(self) -> str:
        promised = (one for one in self._scene.learning.promised if one.line.time_ns <= self._answered_ns)
        last = {one.line.node: one.ballot for one in promised}
        own = last.get(self._node)
        others = [f"{node}'s was {ballot}" for node, ballot in sorted(last.items()) if ballot != own]
        if own is None:
            return ""
        if not others:
            return f" No node's last promise differed from its own, {own}."
        return f" Its last promise was {own}, but {joined(others)}."

    def _last_heard(self) -> dict[str, Message]:
        """The last message that had arrived from each other node."""
        arrived = self._scene.traffic.arrived_at(self._node, 0, self._answered_ns)
        return {one.node: one for one in arrived if one.node != CLIENTS}

    def _unheard_restarts(self) -> list[Lifecycle]:
        """What the node believes of another one, such as a granted lease, may have been lost in these."""
        starts = ((self._scene.last_start(peer, self._answered_ns), one) for peer, one in self._last_heard().items())
        return [start for start, message in starts if start and start.time_ns > message.time_ns]

    def _about_restarts(self) -> str:
        restarts = [f"{start.node} had started again at {instant(start.time_ns)}" for start in self._unheard_restarts()]
        return f" Since their last messages to {self._node}, {joined(restarts)}." if restarts else ""

    def _overtaking(self) -> Iterator[Clue]:
        """If the node was cut off: the last that it heard, and what the others have promised since."""
        scene = self._scene
        last = max(self._last_heard().values(), key=arrival_ns, default=None)
        if last is None:
            return
        promised = [one for one in scene.learning.promised if one.line.time_ns <= self._answered_ns]
        by_node = {one.line.node: one for one in promised}
        own = by_node.get(self._node)
        newer = [one for one in by_node.values() if own and one.ballot != own.ballot]
        yield from (scene.with_stack(DIRECT, one.line) for one in newer)
        yield from (scene.clue(DIRECT, start) for start in self._unheard_restarts())
        if newer or is_late(last) or self._answer.start_ns - arrival_ns(last) > LATE_NS:
            yield scene.clue(DIRECT, last, f", the last message that reached {self._node}")

    def clues(self, due: Entry) -> Iterator[Clue]:
        """The node's last instance, and the last change that it and the others have reported, such as an election."""
        scene = self._scene
        if self.position:
            yield scene.clue(DIRECT, self.position.line)
        yield from self._overtaking()
        if first := self._takeover(due):
            yield scene.clue(DIRECT, first.line)
        changes = {node: line for node in scene.subject.run.nodes if (line := self._last_change(node))}
        if self._node in changes:
            yield scene.with_stack(DIRECT, changes[self._node])
        if changes:
            yield scene.clue(DIRECT, max(changes.values(), key=lambda line: line.time_ns))

    def _last_change(self, node: str) -> LogLine | None:
        scene = self._scene
        start = scene.last_start(node, self._answered_ns)
        reports = scene.logs.changes(node, start.time_ns if start else 0, self._answered_ns)
        lines = [line for _, line in reports if scene.logs.is_notable(line) and line not in scene.learning.step_lines]
        snapshots = self._jumps.snapshots
        lines = [line for line in lines if not snapshots.of(node, line.time_ns - SNAPSHOT_REPORT_NS, line.time_ns)]
        return max(lines, key=lambda line: line.time_ns, default=None)
