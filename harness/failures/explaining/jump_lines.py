"""Describes a jump: where the state came from, what is wrong with it, and the code that made and loaded it."""

from collections.abc import Iterator
from itertools import islice

from msgspec.structs import replace

from harness.failures.explaining.audits import Audit, Finding
from harness.failures.explaining.blamed_calls import holds, recovery_reads
from harness.failures.explaining.clues import CERTAIN, DIRECT, Clue
from harness.failures.explaining.jumps import Jump
from harness.failures.explaining.learning import Entry
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.snapshots import Snapshot, Snapshots
from harness.failures.explaining.subject import words_in
from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.observations import FileCall, Lifecycle, Message
from harness.text.lists import joined
from harness.text.times import instant
from nemesis.plan import MILLISECOND

NEARBY_NS = 100 * MILLISECOND
MAX_REPORTS = 2


class JumpLines:
    """Throughout, ``value`` is the blamed value or "", and ``entry`` is its first instance."""

    def __init__(self, scene: Scene, snapshots: Snapshots, jump: Jump) -> None:
        self._scene = scene
        self.jump = jump
        self.audit = Audit(scene, snapshots, jump)
        self._snapshots = snapshots

    def may_have_lost(self, value: str) -> bool:
        """Whether it is a start that has not found the value, so that the fate of the disk matters."""
        return isinstance(self.jump.cause, Lifecycle) and not self._reads_of(value)

    def has_set_back(self, value: str) -> bool:
        """Whether the node has gone back, other than by a start that has found the value again."""
        jump = self.jump
        if isinstance(jump.cause, Lifecycle):
            return self.may_have_lost(value)
        return jump.before is not None and jump.after is not None and jump.after.number <= jump.before.number

    def is_telling(self, value: str) -> bool:
        """Without instances, the other parts of an explanation say more about a start, unless it has read the value."""
        if self._scene.learning.learned or not isinstance(self.jump.cause, Lifecycle):
            return True
        return bool(self._scene.subject.mistake and (self.jump.file or self._reads_of(value)))

    # -- sentences

    def sentence(self, value: str = "", entry: Entry | None = None) -> str:
        found = (finding.sentence for finding in self._findings(value, entry))
        return " ".join(filter(None, (self.origin(), *found)))

    def origin(self) -> str:
        return f"{self._source()} {self._move()}".rstrip()

    def _source(self) -> str:
        jump = self.jump
        when = f"At {instant(jump.time_ns)}, {jump.node}"
        if jump.cause is None:
            return f"{when} left the order of the instances, without a restart."
        if isinstance(jump.cause, Lifecycle):
            text = f"{when} started again from `{jump.file.path}`" if jump.file else f"{when} started again"
        else:
            text = f"{when} installed a snapshot from {jump.cause.node}"
        if jump.original and jump.made_at:
            maker = "it" if jump.original.node == jump.node else jump.original.node
            text += f", which {maker} had written after instance {jump.made_at.instance}"
        return f"{text}."

    def _move(self) -> str:
        jump = self.jump
        parts = []
        if jump.before:
            parts.append(f"had been at instance {jump.before.instance}")
        if jump.after:
            is_back = jump.before is not None and jump.after.number < jump.before.number
            parts.append(f"went {'back to' if is_back else 'on with'} instance {jump.after.instance}")
        return f"{jump.node} {', and '.join(parts)}." if parts else ""

    def _findings(self, value: str, entry: Entry | None) -> list[Finding]:
        """A snapshot of earlier instances rightly lacks the value."""
        if not value:
            answer = self._scene.subject.answer
            about_key = self.audit.about_key(answer.key) if answer and answer.key else ()
            return self.audit.contradictions or [*about_key, *self.audit.findings]
        times = self.audit.count(value)
        if reads := self._reads_of(value):
            about_value = f"It read {value} from {joined([f'`{read.path}`' for read in reads])}."
        elif times:
            about_value = f"That snapshot has {value}{'' if times == 1 else ' more than once'}."
        elif times == 0 and (entry is None or self.jump.covers(entry)):
            about_value = self.audit.absence(value)
        else:
            about_value = ""
        others = self.audit.contradictions or list(self.audit.outvoted(entry.instance) if entry else ())
        if not others and not self._is_repeated(value):
            others = list(self.audit.repeat())
        is_said = not about_value or any(value in finding.sentence for finding in others)
        return others if is_said else [Finding(about_value), *others]

    def _is_repeated(self, value: str) -> bool:
        """Then the explanation names the value's own instances."""
        values = [one.value for one in self._scene.learning.in_order if value in words_in(one.value)]
        return len(set(values)) < len(values)

    # -- lines

    def clues(self, value: str = "", entry: Entry | None = None) -> Iterator[Clue]:
        yield from (clue for finding in self._findings(value, entry) for clue in finding.clues)
        yield from self._making_clues()
        yield from self.arrival_clues(value)

    def _making_clues(self) -> Iterator[Clue]:
        jump = self.jump
        cause = jump.cause
        if jump.original:
            yield self._making(jump.original, "that")
        elif isinstance(cause, Lifecycle) and jump.file:
            yield self._making(jump.file, "that")
        elif isinstance(cause, Message) and jump.last_of_sender:
            if jump.last_of_sender.node == cause.node:
                yield self._making(jump.last_of_sender, "its own last")
        elif isinstance(cause, Message):
            yield from self._compaction_clues(cause.node, cause.time_ns)

    def arrival_clues(self, value: str = "") -> Iterator[Clue]:
        """How the state has reached the node, and where the node was before and after."""
        scene = self._scene
        jump = self.jump
        if jump.cause:
            yield scene.clue(CERTAIN, jump.cause)
        reports = self._reports()
        yield from (scene.with_stack(CERTAIN, line) for line in reports)
        if isinstance(jump.cause, Lifecycle):
            yield from self._read_clues(jump.cause, value)
            if not jump.file and jump.after and jump.after.number > 1:
                yield from self._silent_recovery_clues(jump.cause)
        elif jump.file and not reports:
            yield scene.clue(CERTAIN, jump.file.rename or jump.file.writes[0])
        if jump.before:
            yield scene.clue(DIRECT, jump.before.line)
        if jump.after:
            is_only_place = isinstance(jump.cause, Lifecycle) or not (reports or jump.file)
            yield scene.with_stack(CERTAIN, jump.after.line) if is_only_place else scene.clue(DIRECT, jump.after.line)

    def _silent_recovery_clues(self, start: Lifecycle) -> Iterator[Clue]:
        heads = {one.path: one for one in recovery_reads(self._scene, start) if one.size and not one.offset}
        for write, path in self._compactions(start.node, start.time_ns):
            if read := heads.get(path):
                yield self._scene.clue(CERTAIN, write, f", to replace {path}")
                yield Clue(CERTAIN, Event(read.time_ns, read.node, f"read {path}", "disk"), read)
                return

    def _compaction_clues(self, node: str, until_ns: int) -> Iterator[Clue]:
        for write, path in islice(self._compactions(node, until_ns), 1):
            yield self._scene.clue(CERTAIN, write, f", to replace {path}")

    def _compactions(self, node: str, until_ns: int) -> Iterator[tuple[FileCall, str]]:
        """A node without a snapshot file may keep its state at the head of a log that it replaces from time to time.

        Yields the first write of each such file, and its final path. The latest comes first.
        """
        final_paths: dict[str, str] = {}
        for call in reversed(self._scene.files(node).calls(0, until_ns)):
            if call.operation == "rename":
                final_paths[call.path] = call.new_path
            elif call.operation == "write" and not call.offset and call.path in final_paths:
                path = final_paths.pop(call.path)
                if self._snapshots.words(call.content):
                    yield call, path

    def _making(self, snapshot: Snapshot, which: str) -> Clue:
        payloads = self._scene.payloads
        first = snapshot.writes[0]
        whole = replace(first, number=-first.number, content=snapshot.body)  # the number is the key of a cache
        text = f"wrote {which} snapshot to `{snapshot.path}`{payloads.quoted(whole)}"
        return Clue(CERTAIN, Event(first.time_ns, first.node, text, "disk", data=payloads.unfolded(whole)), first)

    def _reports(self) -> list[LogLine]:
        """What the node has printed about the jump, before it learned the next instance."""
        scene = self._scene
        jump = self.jump
        from_ns = jump.before.line.time_ns if jump.before and not jump.cause else jump.time_ns
        if isinstance(jump.cause, Message):
            from_ns = max(jump.cause.arrived_ns or 0, jump.time_ns - NEARBY_NS)
        until_ns = min(jump.time_ns + NEARBY_NS, jump.after.line.time_ns if jump.after else scene.subject.until_ns)
        lines = scene.logs.between(jump.node, from_ns, until_ns)
        others = [line for line in lines if line not in scene.learning.step_lines and not scene.logs.quotes_load(line)]
        others.sort(key=lambda line: abs(line.time_ns - jump.time_ns))
        return others[: MAX_REPORTS if isinstance(jump.cause, Lifecycle) else 1]

    def _reads_of(self, value: str) -> list[FileCall]:
        """One for each file from which the start has read the value."""
        start = self.jump.cause
        reads = recovery_reads(self._scene, start) if value and isinstance(start, Lifecycle) else []
        return list({read.path: read for read in reads if holds(read, value)}.values())

    def _read_clues(self, start: Lifecycle, value: str) -> Iterator[Clue]:
        scene = self._scene
        with_value = self._reads_of(value)
        for read in with_value:
            event = Event(read.time_ns, read.node, f"read {value} from {read.path}", "disk")
            yield Clue(CERTAIN, replace(event, data=scene.payloads.unfolded(read)), read)
        file = self.jump.file
        if file and all(read.path != file.path for read in with_value):
            read = next(one for one in recovery_reads(scene, start) if one.path == file.path and one.size)
            yield Clue(CERTAIN, Event(read.time_ns, read.node, f"read {read.path}", "disk"), read)
