"""The trail of a value: who received it, wrote it, synced it and acknowledged it, and what destroyed each copy."""

import math
import re
from collections.abc import Iterator
from itertools import pairwise

from harness.checkers.recording import Op
from harness.failures.explaining.clues import DIRECT, LIKELY, POSSIBLE, STRONG, WEAK, Clue, Clues, State
from harness.failures.explaining.differences import has_taken_effect
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.phrasing import is_late, operation_event
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.traffic import arrival_ns
from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.observations import Copy, CopyChange, FileCall, Message
from harness.text.lists import joined
from harness.text.times import instant

DISTINCTIVE_LENGTH = 5
_STATES = {
    Copy.SYNCED: "synced",
    Copy.UNNAMED: "synced in a file whose name was not",
    Copy.UNSYNCED: "written but not synced",
    Copy.FAILED: "in a page whose sync had failed",
    Copy.ABSENT: "not found on the disk",
}
_DESTROYED_BY = {
    "power": "lost {value} from {path} in the power cut",
    "wipe": "lost {value} with its whole disk",
    "corruption": "had {value} damaged in {path}",
    "eviction": "lost {value} from {path}: its page had failed to sync, and has left the cache",
}

Change = tuple[CopyChange, FileCall | None]


def follow_values(scene: Scene, clues: Clues) -> bool:
    """Returns whether the value that a client has missed was lost on every disk, so that no node could return it."""
    subject = scene.subject
    is_lost = False
    for value, write in subject.values.items():
        trail = Trail(value, write, scene, clues)
        if not trail.can_be_followed():
            continue
        if value == subject.older_value:
            trail.follow_return(next(iter(subject.values)))
        else:
            trail.follow()
            is_lost |= subject.answer is not None and trail.is_lost_everywhere()
    if not subject.values and subject.operations and not (subject.is_crash or subject.is_outage or subject.blamed):
        clues.notes.append("No value was followed, because the violation does not single one out.")
    return is_lost


def has_lost_copy(scene: Scene, *, by_fault: bool = False) -> bool:
    """Whether a followed value has gone from a disk, other than by a later write."""
    if by_fault:
        return any(change.state is Copy.ABSENT and call is None for change, call in scene.evidence.copy_changes)
    trails = (Trail(value, write, scene, Clues()) for value, write in scene.subject.values.items())
    return any(trail.was_destroyed(node) for trail in trails for node in scene.subject.run.nodes)


class Trail:
    def __init__(self, value: str, write: Op, scene: Scene, clues: Clues) -> None:
        self._value = value
        self._write = write
        self._scene = scene
        self._subject = scene.subject
        self._clues = clues
        self._messages = [message for message in scene.evidence.carrying if value in message.values]
        self._changes = [change for change in scene.evidence.copy_changes if change[0].value == value]
        history = scene.subject.run.history
        swaps = (op for op in history if op.f == "cas" and isinstance(op.value, list | tuple))
        self._quoted_ns = min((op.start_ns for op in swaps if value in map(str, op.value[:1])), default=math.inf)
        """From this time on, another request contains the value too."""
        later = (op for op in scene.subject.writes.values() if op.key == write.key and op.time_ns > write.start_ns)
        replacing = [op for op in later if op is not write and op.f in ("write", "cas")]
        self._successors = [op for op in replacing if op.type == "info" or has_taken_effect(op)]
        """The writes that may rightly have replaced the value."""

    def can_be_followed(self) -> bool:
        sightings = [*self._messages, *(change for change, _ in self._changes)]
        if any(one.time_ns < self._write.start_ns for one in sightings):
            self._note("is too short to follow: its bytes also occur before it was written")
            return False
        if not sightings:
            self._note("could not be followed: its bytes occur in no message or file, so it may be encoded otherwise")
            return False
        return True

    def follow(self) -> None:
        if len(self._value) < DISTINCTIVE_LENGTH and not self._clues.notes:
            self._note("is short, so binary data may contain its bytes by chance")
        if not self._changes:
            self._note("was found in no file on a node's disk; it would be missed if it is compressed or encrypted")
        for node in self._subject.run.nodes:
            self._follow_messages(node)
            self._clues.lines += self._disk_clues(node)
        wrong_nodes = self._wrong_nodes()
        for node in wrong_nodes:
            self._follow_restarts(node)
        for line in self._first_log_lines():
            self._clues.lines.append(self._scene.clue(STRONG if line.node in wrong_nodes else POSSIBLE, line))
        self._follow_acknowledgement()
        if self._changes and not self._subject.is_outage and not self._is_returned_intact():
            self._clues.summary.append(self._summary())
            self._clues.knows_copies = True

    def _is_returned_intact(self) -> bool:
        """Whether the wrong answer lists the value, and no disk has lost it. Its syncs then explain nothing."""
        answer = self._subject.answer
        is_listed = answer is not None and isinstance(answer.result, list | tuple) and self._value in answer.result
        return is_listed and not any(map(self.was_destroyed, self._holders()))

    def is_lost_everywhere(self) -> bool:
        holders = self._holders()
        is_gone = all(self._state_at(node, self._subject.until_ns) is Copy.ABSENT for node in holders)
        by_fault = [change for change, call in self._changes if change.state is Copy.ABSENT and call is None]
        return bool(holders) and is_gone and {change.node for change in by_fault} == set(holders)

    def follow_return(self, newer: str) -> None:
        """For a value that ``newer`` should have replaced: who wrote it, and how it has reached the node again."""
        self._clues.add(LIKELY, operation_event(self._write))
        scene = self._scene
        until_ns = self._subject.until_ns
        for node in self._wrong_nodes():
            having_newer = (one for one in scene.evidence.carrying if one.peer == node and newer in one.values)
            since_ns = min((one.arrived_ns for one in having_newer if one.arrived_ns is not None), default=until_ns)
            arrived = scene.traffic.arrived_at(node, since_ns, until_ns)
            messages = [one for one in arrived if one.values == (self._value,) and one.node != CLIENTS]
            lines = [line for line in self._log_lines() if line.node == node and line.time_ns >= since_ns]
            lines = [line for line in lines if newer not in line.text]
            clues = [scene.clue(DIRECT, message) for message in messages[-1:]]
            clues += [scene.clue(STRONG, line) for line in lines[-1:]]
            self._clues.lines += clues
            reads = [call for call in scene.files(node).calls(since_ns, until_ns) if call.operation == "read"]
            reads = [one for one in reads if self._value.encode() in one.content and newer.encode() not in one.content]
            for read in reads[-1:]:
                text = f"read {self._name_at(read.time_ns)} from {read.path}"
                self._clues.add(POSSIBLE, Event(read.time_ns, node, text, "disk"), read)

    def _wrong_nodes(self) -> list[str]:
        """The nodes that should have had the newer value."""
        subject = self._subject
        for difference in subject.differences[:1]:
            return [read.node for read in difference.reads if read.node and read.result == difference.older_result]
        return [subject.answer.node] if subject.answer and subject.answer.node else subject.nodes

    def _follow_restarts(self, node: str) -> None:
        """A node that had stored the value has had to recover it at each start since."""
        stored_ns = min((change.time_ns for change, _ in self._changes if change.node == node), default=math.inf)
        if self.was_destroyed(node):
            return
        starts = [start for start in self._scene.evidence.starts(node) if start.time_ns > stored_ns]
        self._clues.lines += [self._scene.clue(STRONG, start) for start in (*starts[:1], *starts[-1:])]

    def _note(self, text: str) -> None:
        if not self._subject.endangered:  # then the reader does not expect a trail
            self._clues.notes.append(f"{self._value} {text}.")

    def _name_at(self, time_ns: int) -> str:
        return self._value if time_ns < self._quoted_ns else f"{self._value} (or a cas that expects it)"

    # -- messages

    def _first_arrival(self, node: str) -> Message | None:
        """From another node if there is one, since a request that a node has only passed on says little."""
        until_ns = self._subject.until_ns
        sent_to = (message for message in self._messages if message.peer == node and message.node != node)
        arrived = [one for one in sent_to if one.arrived_ns is not None and one.arrived_ns <= until_ns]
        stored_ns = min((change.time_ns for change, _ in self._changes if change.node == node), default=None)
        before_storing = [one for one in arrived if stored_ns is not None and arrival_ns(one) <= stored_ns]
        if before_storing:
            return max(before_storing, key=lambda one: (one.node != CLIENTS, -arrival_ns(one)))
        return min(arrived, key=lambda one: (one.node == CLIENTS, arrival_ns(one)), default=None)

    def _follow_messages(self, node: str) -> None:
        scene = self._scene
        first = self._first_arrival(node)
        if first is None:
            lost = [message for message in self._messages if message.peer == node and message.node != CLIENTS]
            weight = LIKELY if node in self._wrong_nodes() else POSSIBLE
            self._clues.lines += [scene.clue(weight, message) for message in lost[:1]]
            self._clues.absences.append(State(STRONG, node, self._write.time_ns))
            return
        if first.node == CLIENTS:
            text = f"received {self._name_at(first.time_ns)} from a client"
            self._clues.add(WEAK, Event(arrival_ns(first), node, text, peer=CLIENTS, sent_ns=first.time_ns))
            return
        # A node that passes a request on does so before anybody has stored it.
        holders = self._holders()
        is_replication = not holders or holders[0] != node
        is_telling = is_late(first) or self.was_destroyed(node) or holders[1:2] in ([node], [])
        self._clues.lines.append(scene.clue(STRONG if is_replication and is_telling else WEAK, first))
        reply = scene.traffic.next_message(first, scene.next_end_ns(node, arrival_ns(first)))
        if reply is None or not is_replication:
            return
        state = self._state_at(node, reply.time_ns)
        if self._changes and state is not Copy.SYNCED:
            weight = DIRECT if self.was_destroyed(node) else WEAK
            remark = f", with {self._value} {_STATES[state]}"
            clue = scene.clue(weight, reply, remark)
            self._clues.lines.append(clue._replace(likeness=clue.event.text))
        else:
            self._clues.lines.append(scene.clue(WEAK, reply))

    # -- disks

    def _state_at(self, node: str, time_ns: int) -> Copy:
        states = [change.state for change, _ in self._changes if change.node == node and change.time_ns <= time_ns]
        return states[-1] if states else Copy.ABSENT

    def _holders(self) -> list[str]:
        """The nodes that have stored the value, in that order."""
        return list(dict.fromkeys(change.node for change, _ in self._changes))

    def _successor_at(self, time_ns: int) -> Op | None:
        return next((op for op in self._successors if op.start_ns <= time_ns), None)

    def _was_key_empty(self) -> bool:
        """Whether the wrong answer is a read that found nothing, which no other write can explain."""
        answer = self._subject.answer
        return answer is not None and (answer.f, answer.key, answer.result) == ("read", self._write.key, None)

    def _is_loss(self, change: CopyChange, call: FileCall | None) -> bool:
        """A program may drop a value that a later write has replaced."""
        is_rightful = call is not None and call.operation != "sync" and self._successor_at(change.time_ns) is not None
        return change.state in (Copy.ABSENT, Copy.FAILED) and not is_rightful

    def was_destroyed(self, node: str) -> bool:
        return any(change.node == node and self._is_loss(change, call) for change, call in self._changes)

    def _disk_clues(self, node: str) -> Iterator[Clue]:
        """The first write and each loss. A write that was never lost matters little."""
        changes = [change for change in self._changes if change[0].node == node]
        if changes:
            is_only_copy = len(self._holders()) == 1
            yield self._write_clue(changes, STRONG if self.was_destroyed(node) or is_only_copy else POSSIBLE)
        losses = [(change, call) for change, call in changes if self._is_loss(change, call)]
        for change, call in (*losses[:1], *losses[1:][-1:]):
            text = _destruction(change, call)
            event = Event(change.time_ns, node, text, "disk", is_key=True)
            yield Clue(DIRECT, event, call or change)
            if call is not None:  # the program has decided on this
                self._clues.states.append(State(STRONG, node, change.time_ns))
        if losses:
            yield from self._weakenings([one for one in changes if one[0].time_ns <= losses[0][0].time_ns])
        elif changes and changes[-1][0].state is Copy.ABSENT and node in self._wrong_nodes():
            change, call = changes[-1]
            text = f"no longer had {self._value} in {change.path}"
            has_older_value = self._subject.older_value is not None
            if not has_older_value and not self._was_key_empty():
                text += "; another write may rightly have replaced it"
            yield Clue(LIKELY, Event(change.time_ns, node, text, "disk"), call)

    def _weakenings(self, changes: list[Change]) -> Iterator[Clue]:
        """The calls after which a synced value was no longer safe, such as the rename of an unsynced copy."""
        for (before, _), (change, call) in pairwise(changes):
            if call and before.state is Copy.SYNCED and change.state in (Copy.UNSYNCED, Copy.UNNAMED):
                cause = f"a {call.operation} of {call.path or 'the disk'}"
                text = f"after {cause}, had {self._value} only {_STATES[change.state]}"
                yield Clue(STRONG, Event(change.time_ns, change.node, text, "disk", is_key=True), call)

    def _write_clue(self, changes: list[Change], weight: float) -> Clue:
        """A write and the sync that follows it make one line."""
        (change, call), *later = changes
        value = self._name_at(change.time_ns)
        how = " through a mapping, by this time" if call and call.is_mapped else ""
        following = later[0][0] if later else None
        until_ns = None
        if change.state is not Copy.UNSYNCED:
            fate = f"so that it was {_STATES[change.state]}"
        elif following is None or following.state in (Copy.ABSENT, Copy.FAILED):
            fate = "where it stayed unsynced"
        else:
            until_ns = following.time_ns
            fate = f"where it was {_STATES[following.state]} at {instant(until_ns)}"
            if following.state is Copy.SYNCED and until_ns <= self._write.time_ns:
                fate = "and then synced it"
        text = f"wrote {value} to {change.path}{how}, {fate}"
        data = self._scene.payloads.unfolded(call) if call else ""
        return Clue(weight, Event(change.time_ns, change.node, text, "disk", until_ns, data=data), call)

    # -- logs and clients

    def _log_lines(self) -> list[LogLine]:
        found = self._subject.run.grep(rf"\b{re.escape(self._value)}\b")
        return [line for line, _ in found if line.time_ns <= self._subject.until_ns]

    def _first_log_lines(self) -> list[LogLine]:
        """One for each incarnation."""
        return list({(line.node, line.incarnation): line for line in reversed(self._log_lines())}.values())

    def _follow_acknowledgement(self) -> None:
        write = self._write
        subject = self._subject
        if write.time_ns > subject.until_ns:
            return
        if write not in subject.operations:
            self._clues.add(STRONG if write.type == "ok" else POSSIBLE, operation_event(write))
        if holders := self._holders():  # the first to store it has usually decided on it
            self._clues.states.append(State(LIKELY, holders[0], write.time_ns))

    def _summary(self) -> str:
        write = self._write
        until_ns = self._subject.until_ns
        at_failure = self._census(until_ns)
        is_acknowledged = write.type == "ok" and write.time_ns <= until_ns
        opening = ""
        if is_acknowledged:
            opening = f"When {self._value} was acknowledged, it was {self._census(write.time_ns)}."
        successor = self._successor_at(until_ns)
        was_dropped = any(
            change.state is Copy.ABSENT and not self._is_loss(change, call) for change, call in self._changes
        )
        if successor is not None and was_dropped and not self._was_key_empty():
            if self._subject.older_value is not None and opening:
                return opening
            order = "later" if successor.start_ns >= write.time_ns else "concurrent"
            request = f"A {order} request, `{successor}` at {instant(successor.start_ns)}"
            return f"{opening} {request}, may rightly have replaced it.".lstrip()
        if is_acknowledged and at_failure == self._census(write.time_ns):
            return f"{opening[:-1]}. That was still so at {instant(until_ns)}."
        is_ambiguous = any(change.time_ns >= self._quoted_ns and change.state for change, _ in self._changes)
        name = self._name_at(until_ns) if is_ambiguous else self._value
        return f"{opening} At {instant(until_ns)}, {name} was {at_failure}.".lstrip()

    def _census(self, time_ns: int) -> str:
        """For example, ``synced on 1 of 3 nodes (n1); written but not synced on n2 and n3``."""
        nodes = self._subject.run.nodes
        if len(nodes) == 1:
            return _STATES[self._state_at(nodes[0], time_ns)]
        by_state: dict[Copy, list[str]] = {state: [] for state in _STATES}
        for node in nodes:
            by_state[self._state_at(node, time_ns)].append(node)
        if by_state[Copy.ABSENT] == list(nodes):
            return "not found on any disk"
        for state, names in by_state.items():
            if len(names) == len(nodes):
                everywhere = "both" if len(nodes) == 2 else f"all {len(nodes)}"
                return f"{_STATES[state]} on {everywhere} nodes"
        synced = by_state.pop(Copy.SYNCED)
        parts = [f"synced on {len(synced)} of {len(nodes)} nodes" + (f" ({', '.join(synced)})" if synced else "")]
        for state, names in by_state.items():
            if names:
                parts.append(f"{_STATES[state]} {'of' if state is Copy.ABSENT else 'on'} {joined(names)}")
        return "; ".join(parts)


def _destruction(change: CopyChange, call: FileCall | None) -> str:
    value = change.value
    if change.state is Copy.FAILED:
        return f"failed to sync {change.path}, which held {value}; later syncs skip that page"
    if call is None:
        template = _DESTROYED_BY.get(str(change.cause), "no longer had {value} in {path}")
        return template.format(value=value, path=change.path)
    match call.operation:
        case "truncate":
            return f"truncated {call.path} from {call.file_size:,} to {call.size:,} bytes, which removed {value}"
        case "rename":
            return f"renamed {call.path} over {call.new_path}, which held {value}"
        case "remove":
            return f"removed {call.path}, which held {value}"
        case "write":
            return f"overwrote {value} in {call.path}"
    return f"no longer had {value} in {change.path}"
