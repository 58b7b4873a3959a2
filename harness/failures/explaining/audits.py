"""Compares the state after a jump with the log: what it lacks, what it has too early, and what it must recognize."""

from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple

from harness.failures.explaining.blamed_calls import recovery_reads
from harness.failures.explaining.clues import CERTAIN, DIRECT, Clue
from harness.failures.explaining.differences import has_taken_effect
from harness.failures.explaining.jumps import Jump
from harness.failures.explaining.learning import Entry
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.snapshot_data import first_difference, record_of
from harness.failures.explaining.snapshots import STORING_NS, Snapshots
from harness.failures.explaining.subject import words_in
from harness.failures.explaining.traffic import IDLE_NS
from harness.record.observations import Lifecycle, Message
from harness.text.lists import joined
from harness.text.times import instant
from harness.workloads.specified.calls import is_call

MAX_NAMED = 2
DISTINCT_SHARE = 0.7
"""Equal lines are one call only if at least this share of the lines is distinct."""


class Finding(NamedTuple):
    sentence: str
    clues: tuple[Clue, ...] = ()


class Audit:
    def __init__(self, scene: Scene, snapshots: Snapshots, jump: Jump) -> None:
        self._snapshots = snapshots
        self._scene = scene
        self._subject = scene.subject
        self._jump = jump
        self._text = self._readable_state()
        self._values = self._values_in(self._text)

    def _readable_state(self) -> str:
        """A message that cannot be decoded may be only a part of the state."""
        jump = self._jump
        if not jump.file and isinstance(jump.cause, Message) and not self._scene.payloads.decoded(jump.cause):
            return ""
        return jump.content.decode("latin-1")

    def _values_in(self, text: str) -> set[str]:
        return self._subject.load_words_in(text) & self._subject.writes.keys()

    def count(self, value: str) -> int | None:
        """How often the state has the value. None if no value can be seen in it."""
        return words_in(self._text).count(value) if self._values else None

    @cached_property
    def contradictions(self) -> list[Finding]:
        return [*self._against_log(), *self._against_sender(), *self._against_message(), *self._unrecovered()]

    @cached_property
    def findings(self) -> list[Finding]:
        return self.contradictions or [*self.repeat(), *self.outvoted()][:1]

    def _against_log(self) -> Iterator[Finding]:
        covered = self._jump.covered
        if covered is None or not self._values:
            return
        placed = self._first_instances
        after = self._jump.after
        resumed = min(after.number, covered + 1) if after else covered + 1
        early = [value for value, number in placed.items() if number >= resumed and value in self._values]
        early = list(filter(self._matters, early))
        lacking = [value for value in self._last_values(covered) if value not in self._values]
        clauses = []
        for verb, values in (("lacks", lacking), ("already has", early)):
            if values:
                named = [f"{value} (instance {placed[value]})" for value in values[:MAX_NAMED]]
                others = [f"{len(values) - MAX_NAMED} more"] if len(values) > MAX_NAMED else []
                clauses.append(f"{verb} {joined([*named, *others])}")
        if clauses:
            yield Finding(f"That snapshot {', and '.join(clauses)}.")

    @cached_property
    def _first_instances(self) -> dict[str, int]:
        placed: dict[str, int] = {}
        for entry in self._scene.learning.in_order:
            for value in sorted(self._values_in(entry.value)):
                placed.setdefault(value, entry.number)
        return placed

    def _last_values(self, covered: int) -> list[str]:
        """Those that the last instance of each key has written. Any earlier one may rightly be gone.

        The state may be newer than it should be, so the instances up to the jump count too.
        """
        subject = self._subject
        in_order = self._scene.learning.in_order
        entries = [one for one in in_order if one.number <= covered or one.line.time_ns <= self._copied_ns]
        last = {word: one.number for one in entries for word in subject.load_words_in(one.value)}
        values = []
        for value, number in self._first_instances.items():
            write = subject.writes[value]
            may_be_refusal = is_call(write.f) and not (write.result is None or write.result)
            is_last = last.get(write.key, covered) == number <= covered
            if is_last and has_taken_effect(write) and not may_be_refusal and self._matters(value):
                values.append(value)
        return values

    @property
    def _copied_ns(self) -> int:
        """When the state left the memory of the node that made it, at the latest."""
        jump = self._jump
        return (jump.original or jump.file or jump.cause or jump).time_ns

    def _matters(self, word: str) -> bool:
        """Whether the wrong result may depend on this key or value."""
        subject = self._subject
        key = subject.writes[word].key if word in subject.writes else word
        return not subject.wrong_keys or key in subject.wrong_keys

    def absence(self, value: str) -> str:
        """A sentence about a value that the state does not have. A later call may have overwritten or consumed it."""
        key = self._subject.writes[value].key if value in self._subject.writes else ""
        own = self._first_instances.get(value)
        later = (one for one in self._scene.learning.in_order if own is not None and one.number > own)
        of_key = [one for one in later if self._jump.covers(one) and key in words_in(one.value)]
        if of_key:
            return f"{value} is not in that snapshot, whose last instance with {key} is {of_key[-1].instance}."
        return f"That snapshot lacks {value}."

    def _against_message(self) -> Iterator[Finding]:
        """What a node stores after a transfer should have come in that transfer."""
        jump = self._jump
        if not (jump.file and isinstance(jump.cause, Message)):
            return
        sent = self._scene.traffic.sent_by(jump.cause.node, jump.cause.time_ns - STORING_NS, jump.time_ns)
        kind = self._scene.payloads.kind(jump.cause)
        parts = [one for one in sent if one.peer == jump.node and self._scene.payloads.kind(one) == kind]
        if jump.original not in (None, jump.file) or not all(map(self._scene.payloads.decoded, parts)):
            return
        received = self._values_in(" ".join(one.content.decode("latin-1") for one in parts))
        known_until = jump.before.number if jump.before else 0
        added = sorted(filter(self._matters, self._values - received))
        kept = [value for value in added if self._first_instances.get(value, known_until + 1) <= known_until]
        if received and kept:
            named = joined(kept[:MAX_NAMED])
            sentence = f"The file that {jump.node} then wrote still has {named}, which that message does not have."
            yield Finding(sentence)

    def _against_sender(self) -> Iterator[Finding]:
        """The sender's own file of the same instance should have the same data."""
        scene = self._scene
        jump = self._jump
        written = jump.last_of_sender
        if not (written and jump.file):
            return
        position = self._snapshots.position(written)
        is_same_instance = position is not None and position.number == jump.covered
        if position and is_same_instance and (difference := first_difference(scene, jump.file, written)):
            theirs = f"the file that {written.node} had written after instance {position.instance}"
            sentence = f"That snapshot has {difference.own} where {theirs} has {difference.other}."
            yield Finding(sentence, self._other_carrier(difference.words))

    def _other_carrier(self, words: set[str]) -> tuple[Clue, ...]:
        """The message of the same kind in which the differing data has come, if the snapshot came in parts."""
        scene = self._scene
        jump = self._jump
        assert isinstance(jump.cause, Message)
        kind = scene.payloads.kind(jump.cause)
        arrived = reversed(scene.traffic.arrived_at(jump.node, 0, jump.time_ns))
        having = (one for one in arrived if words <= self._subject.load_words_in(one.content.decode("latin-1")))
        carrier = next((one for one in having if scene.payloads.kind(one) == kind), None) if words else None
        return (scene.clue(CERTAIN, carrier),) if carrier else ()

    def _unrecovered(self) -> Iterator[Finding]:
        """The first value that a node had learned, but has neither read at its start nor learned again."""
        scene = self._scene
        jump = self._jump
        if not isinstance(jump.cause, Lifecycle):
            return
        reads = [read for read in recovery_reads(scene, jump.cause) if read.size]
        found = self._values_in(" ".join(read.content.decode("latin-1") for read in reads))
        if not found or not all(read.content for read in reads):
            return
        entries = self._recovered_silently()
        due = set(self._last_values(max((one.number for one in entries), default=0)))
        for entry in entries:
            if missing := sorted((self._values_in(entry.value) & due) - found):
                sentence = f"It had learned {missing[-1]} in instance {entry.instance}, but read it from no file."
                yield Finding(sentence, tuple(self._learning_clues(entry)))
                return

    def _recovered_silently(self) -> list[Entry]:
        """The instances that a node had learned after its snapshot, and has not printed again after its start."""
        jump = self._jump
        if not isinstance(jump.cause, Lifecycle) or jump.before is None or (jump.file and jump.covered is None):
            return []
        own = [one for one in self._scene.learning.learned if one.line.node == jump.node and one.instance.isdecimal()]
        again = {one.instance for one in own if one.line.time_ns > jump.time_ns}
        last = jump.after.number - 1 if jump.after else jump.before.number
        return [one for one in own if (jump.covered or 0) < one.number <= last and one.instance not in again]

    def outvoted(self, instance: str = "") -> Iterator[Finding]:
        """The instances to recover, or only that one, in which the node's last vote was for another value."""
        jump = self._jump
        own = (one for one in self._scene.learning.accepted if one.line.node == jump.node)
        votes = {one.instance: one.value for one in own if one.line.time_ns <= jump.time_ns}
        for entry in self._recovered_silently():
            if instance in ("", entry.instance) and votes.get(entry.instance, "") not in ("", entry.value):
                sentence = (
                    f"It had to recover instance {entry.instance}, where it had accepted another value than it learned."
                )
                yield Finding(sentence, tuple(self._learning_clues(entry)))

    def about_key(self, key: str) -> Iterator[Finding]:
        """Without a unique value: what the snapshot has for the key, and the key's last instance that it replaces."""
        scene = self._scene
        jump = self._jump
        if jump.file and (record := record_of(scene, jump.file, key)):
            yield Finding(f"That snapshot has {record}.")
        first = jump.before.number + 1 if jump.before else 0
        skipped = [one for one in scene.learning.in_order if first <= one.number and jump.covers(one)]
        for entry in [one for one in skipped if key in words_in(one.value)][-1:]:
            sentence = f"{jump.node} thus skipped instance {entry.instance}, which names {key}."
            yield Finding(sentence, (scene.clue(DIRECT, entry.line),))

    def _learning_clues(self, entry: Entry) -> Iterator[Clue]:
        """What the node had accepted in that instance, and what it stored when it learned the value."""
        scene = self._scene
        node, time_ns = entry.line.node, entry.line.time_ns
        yield scene.clue(DIRECT, entry.line)
        votes = [one for one in scene.learning.accepted if (one.line.node, one.instance) == (node, entry.instance)]
        yield from (scene.clue(DIRECT, vote.line) for vote in votes[-1:])
        calls = scene.files(node).calls(votes[-1].line.time_ns if votes else time_ns - IDLE_NS, time_ns + IDLE_NS)
        writes = [call for call in calls if call.operation == "write"]
        about_it = [write for write in writes if entry.number in scene.payloads.numbers(write)]
        yield from (scene.clue(CERTAIN, write) for write in about_it[-1:])

    def repeat(self) -> Iterator[Finding]:
        """A later instance with a call that the state already reflects. The state must have what recognizes it."""
        scene = self._scene
        jump = self._jump
        entries = [one for one in scene.learning.in_order if self._subject.load_words_in(one.value)]
        firsts = {one.value: one for one in reversed(entries)}
        last = jump.covered
        if last is None and jump.before:
            last = min(jump.before.number, jump.after.number - 1) if jump.after else jump.before.number
        if last is None or len(firsts) < DISTINCT_SHARE * len(entries):
            return
        own = (one for one in scene.learning.learned if one.line.node == jump.node and one.instance.isdecimal())
        for entry in own:
            first = firsts.get(entry.value)
            is_later = jump.time_ns <= entry.line.time_ns <= self._subject.until_ns
            matters = any(map(self._matters, self._subject.load_words_in(entry.value)))
            if first and is_later and matters and first.number <= last < entry.number:
                sentence = f"At {instant(entry.line.time_ns)} it learned instance {entry.instance}, which repeats "
                sentence += f"instance {first.instance} from before that {'snapshot' if jump.content else 'moment'}."
                if values := sorted(self._values_in(entry.value)):
                    sentence += f" Both hold {joined(values[:MAX_NAMED])}."
                yield Finding(sentence, (scene.clue(DIRECT, first.line), scene.with_stack(CERTAIN, entry.line)))
                return
