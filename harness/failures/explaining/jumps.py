"""The *jumps* of a node: the moments at which its state was replaced, instead of following from the next instance.

That happens at a restart, and when the node installs a snapshot from another one.
"""

from collections.abc import Iterator
from typing import NamedTuple

from harness.failures.explaining.blamed_calls import recovery_reads
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.learning import Entry
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.snapshots import Snapshot, Snapshots
from harness.failures.explaining.traffic import arrival_ns
from harness.record.observations import Lifecycle, Message


class Jump(NamedTuple):
    node: str
    time_ns: int
    cause: Lifecycle | Message | None
    """The start, or the message with the state. None if only the node's instances show the jump."""
    file: Snapshot | None = None
    """The file that the start has read, or in which the message was stored."""
    original: Snapshot | None = None
    """That file as the node wrote it that made it."""
    before: Entry | None = None
    after: Entry | None = None
    """The instances that the node has learned last before the jump, and first after it."""
    made_at: Entry | None = None
    """The last instance that the maker of the original had learned."""
    last_of_sender: Snapshot | None = None
    """If there is no original: the last snapshot that the message's sender had written."""

    @property
    def covered(self) -> int | None:
        """The last instance that the state should reflect. A start may go on from a log without printing."""
        if self.made_at:
            return self.made_at.number
        return self.after.number - 1 if self.after and isinstance(self.cause, Message) else None

    def covers(self, entry: Entry) -> bool:
        return self.covered is not None and entry.instance.isdecimal() and entry.number <= self.covered

    @property
    def content(self) -> bytes:
        """The state; empty if it is not known."""
        if self.file:
            return self.file.content
        return self.cause.content if isinstance(self.cause, Message) else b""


class Jumps:
    def __init__(self, scene: Scene) -> None:
        self._scene = scene
        self.snapshots = Snapshots(scene)
        self._by_node: dict[str, list[Jump]] = {}

    def of(self, node: str, from_ns: int, until_ns: int) -> list[Jump]:
        """In the order of time."""
        if node not in self._by_node:
            seen = [*self._restarts(node), *self._stored_messages(node)]
            jumps = sorted([*seen, *self._by_instances(node, seen)], key=lambda jump: jump.time_ns)
            ends_ns = [*(jump.time_ns for jump in jumps[1:]), self._scene.subject.until_ns]
            self._by_node[node] = [self._completed(*pair) for pair in zip(jumps, ends_ns, strict=False)]
        return [jump for jump in self._by_node[node] if from_ns <= jump.time_ns <= until_ns]

    def _completed(self, jump: Jump, next_ns: int) -> Jump:
        before, after = self._scene.learning.around(jump.node, jump.time_ns)
        if after and after.line.time_ns > next_ns:
            after = None
        original = self.snapshots.original(jump.file) if jump.file else None
        jump = jump._replace(before=before, after=after)
        if isinstance(jump.cause, Message) and original in (None, jump.file):
            written = self.snapshots.of(jump.cause.node, 0, jump.cause.time_ns)
            sent = self.snapshots.original(written[-1]) if written else None
            return jump._replace(last_of_sender=sent)
        made_at = self.snapshots.position(original) if original else None
        return jump._replace(original=original, made_at=made_at)

    def _restarts(self, node: str) -> Iterator[Jump]:
        scene = self._scene
        for start in scene.evidence.starts(node):
            if scene.last_end(node, start.time_ns):
                heads = {
                    read.path: read.content for read in recovery_reads(scene, start) if read.size and not read.offset
                }
                stored = [one for one in self.snapshots.of(node, 0, start.time_ns) if one.path in heads]
                file = next((one for one in reversed(stored) if one.content.startswith(heads[one.path])), None)
                yield Jump(node, start.time_ns, start, file)

    def _stored_messages(self, node: str) -> Iterator[Jump]:
        for snapshot in self.snapshots.of(node, 0, self._scene.subject.until_ns):
            if message := self.snapshots.message_of(snapshot):
                yield Jump(node, snapshot.time_ns, message, snapshot)

    def _by_instances(self, node: str, seen: list[Jump]) -> Iterator[Jump]:
        """The jumps with a snapshot that came in parts, or was not stored.

        A restart explains that a node goes back, but not that it skips instances.
        """
        learning = self._scene.learning
        stored = [jump for jump in seen if isinstance(jump.cause, Message)]
        breaks = [(gap.before, gap.after, gap.last, stored) for gap in learning.gaps(node)]
        breaks += [(before, after, after.number - 1, seen) for before, after in learning.returns(node)]
        for before, after, last, known in breaks:
            from_ns = before.line.time_ns if before else 0
            until_ns = after.line.time_ns if after else self._scene.subject.until_ns
            if from_ns >= until_ns or any(from_ns <= jump.time_ns <= until_ns for jump in known):
                continue
            file = self._new_file(node, from_ns, until_ns)
            message = self._likeliest_message(node, from_ns, file.time_ns if file else until_ns, last)
            if message and file and message.time_ns > from_ns:
                yield Jump(node, file.time_ns, message, file)
            elif after:
                yield Jump(node, arrival_ns(message) if message else until_ns - 1, message)

    def _new_file(self, node: str, from_ns: int, until_ns: int) -> Snapshot | None:
        """The last snapshot in that period that the node had not written before."""
        firsts = {one.content: one for one in reversed(self.snapshots.of(node, 0, until_ns))}
        return max((one for one in firsts.values() if one.time_ns > from_ns), key=lambda one: one.time_ns, default=None)

    def _likeliest_message(self, node: str, from_ns: int, until_ns: int, last: int) -> Message | None:
        """The latest of those with more than half as many keys and values up to instance ``last`` as the best."""
        scene = self._scene
        earlier = self.snapshots.words(
            " ".join(one.value for one in scene.learning.in_order if one.number <= last).encode()
        )
        arrived = [one for one in scene.traffic.arrived_at(node, from_ns, until_ns) if one.node != CLIENTS]
        counted = [(len(earlier & self.snapshots.words(one.content)), one) for one in arrived]
        most = max((count for count, _ in counted), default=0)
        return next((one for count, one in reversed(counted) if count and 2 * count > most), None)
