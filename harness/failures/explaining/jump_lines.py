"""Describes a jump: where the state came from, what is wrong with it, and the code that made and loaded it."""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.failures.explaining.audits import Audit, Finding
from harness.failures.explaining.blamed_calls import holds, recovery_reads
from harness.failures.explaining.clues import CERTAIN, DIRECT, Clue
from harness.failures.explaining.jumps import Jump
from harness.failures.explaining.learning import Entry
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.snapshots import Snapshot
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

    def __init__(self, scene: Scene, jump: Jump) -> None:
        self._scene = scene
        self.jump = jump
        self.audit = Audit(scene, jump)

    def may_have_lost(self, value: str) -> bool:
        """Whether it is a start that has not found the value, so that the fate of the disk matters."""
        return isinstance(self.jump.cause, Lifecycle) and not self._reads_of(value)

    def is_telling(self, value: str) -> bool:
        """Without instances, the other parts of an explanation say more about a start, unless it has read the value."""
        if self._scene.learning.learned or not isinstance(self.jump.cause, Lifecycle):
            return True
        return bool(self._scene.subject.mistake and (self.jump.file or self._reads_of(value)))

    # -- sentences

    def sentence(self, value: str = "", entry: Entry | None = None) -> str:
        found = (finding.sentence for finding in self._findings(value, entry))
        return " ".join(filter(None, (self._source(), self._move(), *found)))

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
            about_value = f"That snapshot lacks {value}."
        else:
            about_value = ""
        others = self.audit.contradictions or list(self.audit.outvoted(entry.instance) if entry else ())
        is_said = not about_value or any(value in finding.sentence for finding in others)
        return others if is_said else [Finding(about_value), *others]

    # -- lines

    def clues(self, value: str = "", entry: Entry | None = None) -> Iterator[Clue]:
        scene = self._scene
        jump = self.jump
        yield from (clue for finding in self._findings(value, entry) for clue in finding.clues)
        if made := jump.original or jump.last_of_sender:
            yield self._making(made)
        if jump.cause:
            yield scene.clue(CERTAIN, jump.cause)
        reports = self._reports()
        yield from (scene.with_stack(CERTAIN, line) for line in reports)
        if isinstance(jump.cause, Lifecycle):
            yield from self._read_clues(jump.cause, value)
        elif jump.file and not reports:
            yield scene.clue(CERTAIN, jump.file.rename or jump.file.writes[0])
        if jump.before:
            yield scene.clue(DIRECT, jump.before.line)
        if jump.after:
            is_only_place = isinstance(jump.cause, Lifecycle) or not (reports or jump.file)
            yield scene.with_stack(CERTAIN, jump.after.line) if is_only_place else scene.clue(DIRECT, jump.after.line)

    def _making(self, snapshot: Snapshot) -> Clue:
        payloads = self._scene.payloads
        first = snapshot.writes[0]
        whole = replace(first, number=-first.number, content=snapshot.body)  # the number is the key of a cache
        which = "that" if snapshot is self.jump.original else "its own last"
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
