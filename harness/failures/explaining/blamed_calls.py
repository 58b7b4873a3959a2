"""Follows the calls that the diagnosis of a wrong result blames: over the wire, to the disk, and through restarts.

The diagnosis reads only the history. These observations are independent of it, and may bear it out or not.
"""

from collections.abc import Sequence

from harness.checkers.linearizability.specified.diagnosis.mistake import Kind
from harness.checkers.recording import Op, listed, seconds
from harness.failures.explaining.clues import CERTAIN, DIRECT, POSSIBLE, STRONG, WEAK, Clue, Clues
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.exchanges import Exchange, exchanges_of, has_lookalike, has_word, words_of
from harness.failures.explaining.file_history import is_completed_sync
from harness.failures.explaining.scene import Scene
from harness.record.explanation import Event
from harness.record.observations import FileCall, FileUndone, Lifecycle
from harness.workloads.specified.calls import operation_name
from nemesis.plan import SECOND

RECOVERY_NS = SECOND
"""What a node reads within this time after its start, and before its first answer, is the state that it recovers."""
LAST_FILE_CALLS = 3


def follow_blamed_calls(scene: Scene, clues: Clues) -> bool:
    """Returns whether the observations show how the mistake came about."""
    subject = scene.subject
    if subject.mistake == Kind.REUSED_ID:  # the two results show it, and the wire adds nothing
        return len(subject.blamed) > 1
    traced = [(op, exchanges_of(scene, op)) for op in subject.blamed]
    for op, exchanges in traced:
        if not exchanges:
            clues.notes.append(f"No request has the arguments of {_name(op)}; they may be encoded otherwise.")
    traced = [(op, exchanges) for op, exchanges in traced if exchanges]
    if not traced:
        return False
    if subject.mistake == Kind.RACE:
        return _add_race(scene, traced, clues)
    op, exchanges = traced[0]
    if len(exchanges) > 1 and subject.mistake != Kind.LOST:
        return _add_retry(scene, op, exchanges, clues)
    writes = _writes(scene, op, exchanges[-1])
    if subject.mistake == Kind.TWICE:
        is_shown = _add_recovery(scene, op, writes, clues)
        if not is_shown and has_lookalike(scene, op):
            clues.notes.append(
                f"That {_name(op)} could not be followed, because a concurrent call has the same arguments."
            )
        elif not is_shown:
            clues.notes.append(f"One request of that {_name(op)} was found, and no sign of how it was repeated.")
        return is_shown
    if subject.mistake == Kind.STALE or clues.knows_copies:  # the trail of its value has said more
        return False
    return _add_durability(scene, op, exchanges[-1], writes, clues)


def _name(op: Op) -> str:
    return f"`{operation_name(op.f)}`"


def _request_clue(scene: Scene, exchange: Exchange, weight: float, remark: str = "") -> Clue:
    """The clue for a request. It quotes two parts, because an HTTP client may send the header and the body separately."""
    first = exchange.parts[0]
    if len(exchange.parts) == 1 or exchange.arrived_ns is None:
        return scene.clue(weight, first, remark)
    quotes = [scene.payloads.quoted(part).removeprefix(": ").strip("`") for part in exchange.parts[:2]]
    text = f"received from a client{remark}: `{' '.join(quotes)}`"
    return Clue(weight, Event(exchange.arrived_ns, exchange.node, text, peer=CLIENTS, sent_ns=first.time_ns))


def _writes(scene: Scene, op: Op, exchange: Exchange) -> list[FileCall]:
    """The writes between the request and its reply that have its arguments. If none has, the last of any content."""
    if exchange.arrived_ns is None:
        return []
    until_ns = exchange.reply.time_ns if exchange.reply else scene.next_end_ns(exchange.node, exchange.arrived_ns)
    calls = scene.files(exchange.node).calls(exchange.arrived_ns, until_ns)
    writes = [call for call in calls if call.operation == "write"]
    own = [write for write in writes if all(_holds(write, word) for word in words_of(op))]
    marked = [write for write in writes if set(write.values) & set(words_of(op))]
    return own or marked or (writes[-1:] if exchange.reply else [])


def _holds(call: FileCall, word: str) -> bool:
    return word in call.values or has_word(call.content or call.preview, word)


def _add_race(scene: Scene, traced: Sequence[tuple[Op, list[Exchange]]], clues: Clues) -> bool:
    exchanges = [exchanges[-1] for _, exchanges in traced]
    writes = [write for (op, _), one in zip(traced, exchanges, strict=True) for write in _writes(scene, op, one)[:1]]
    clues.lines += [_request_clue(scene, exchange, DIRECT) for exchange in exchanges]
    clues.lines += [scene.clue(DIRECT, write) for write in writes]
    arrivals_ns = [one.arrived_ns for one in exchanges if one.arrived_ns is not None]
    replies_ns = [one.reply.time_ns for one in exchanges if one.reply is not None]
    if len(arrivals_ns) < 2 or not replies_ns or max(arrivals_ns) > min(replies_ns):
        return False
    nodes = list(dict.fromkeys(exchange.node for exchange in exchanges))
    clues.summary.append(f"Both requests had reached {listed(nodes)} before either was answered.")
    return len(nodes) == 1


def _add_retry(scene: Scene, op: Op, exchanges: Sequence[Exchange], clues: Clues) -> bool:
    received = [exchange for exchange in exchanges if exchange.arrived_ns is not None]
    for exchange in received[:1] + received[1:][-1:]:
        is_first = exchange is received[0]
        clues.lines.append(_request_clue(scene, exchange, CERTAIN, "" if is_first else " again"))
        clues.lines += [scene.clue(STRONG, write) for write in _writes(scene, op, exchange)[-1:]]
        if is_first and exchange.reply is not None:
            clues.lines.append(scene.clue(DIRECT, exchange.reply))
    if len(received) < 2:
        return False
    reply = received[0].reply
    fate = "had answered the first, but the client did not get that reply"
    if reply is None:
        fate = "had not answered the first"
    elif reply.arrived_ns is not None and reply.arrived_ns < received[1].parts[0].time_ns:
        fate = f"had answered the first at {seconds(reply.time_ns)}"
    times = "twice" if len(received) == 2 else f"{len(received)} times"
    clues.summary.append(f"The client sent that {_name(op)} {times}, and {received[0].node} {fate}.")
    return True


def _add_recovery(scene: Scene, op: Op, writes: Sequence[FileCall], clues: Clues) -> bool:
    """The first start at which the node has found the call's value in two files, such as a snapshot and a log."""
    clues.lines += [scene.clue(STRONG, write) for write in writes[:1]]
    words = [word for word in scene.subject.blamed_values if word in words_of(op)]
    if not writes or not words:
        return False
    node = writes[0].node
    for start in (start for start in scene.evidence.starts(node) if start.time_ns > writes[0].time_ns):
        reads = {read.path: read for read in _recovery_reads(scene, start) if _holds(read, words[0])}
        end = scene.last_end(node, start.time_ns)
        if len(reads) < 2 or end is None:
            continue
        clues.summary.append(
            f"The request reached {node} once. When {node} started again at {seconds(start.time_ns)}, "
            f"it read {words[0]} from both {listed(list(reads))}."
        )
        for path, read in reads.items():
            clues.add(DIRECT, Event(read.time_ns, node, f"read {words[0]} from {path}", "disk", is_key=True))
        changes = [one for one in scene.files(node).calls(writes[0].time_ns, end.time_ns) if one.operation != "read"]
        last = [one for one in changes if one.operation != "sync" and one is not writes[0]][-LAST_FILE_CALLS:]
        clues.lines += [scene.clue(STRONG, fact) for fact in last]
        clues.lines += [scene.clue(DIRECT, end), scene.clue(DIRECT, start)]
        return True
    return False


def _recovery_reads(scene: Scene, start: Lifecycle) -> list[FileCall]:
    ended_ns = scene.next_end_ns(start.node, start.time_ns + 1)  # a node may start at the instant of its last end
    until_ns = min(start.time_ns + RECOVERY_NS, ended_ns)
    answers = (one for one in scene.traffic.sent_by(start.node, start.time_ns, until_ns) if one.peer == CLIENTS)
    until_ns = next((answer.time_ns for answer in answers), until_ns)
    return [call for call in scene.files(start.node).calls(start.time_ns, until_ns) if call.operation == "read"]


def _add_durability(scene: Scene, op: Op, exchange: Exchange, writes: Sequence[FileCall], clues: Clues) -> bool:
    """Whether the call was on the disk when it was answered, and what became of it."""
    node = exchange.node
    reply = exchange.reply
    clues.lines.append(_request_clue(scene, exchange, POSSIBLE if writes else STRONG))
    if not writes:
        if reply is not None:
            clues.summary.append(f"{node} answered that {_name(op)} without writing to its disk.")
        return False
    undone_writes = [(write, undone) for write in writes if (undone := _undoing(scene, write))]
    write, undone = undone_writes[-1] if undone_writes else (writes[-1], None)
    is_own = any(_holds(write, word) for word in words_of(op))
    which = f"its write to {write.path}" if is_own else f"its last write, to {write.path},"
    is_synced = reply is not None and _is_synced(scene, write, reply.time_ns)
    call = f"that {_name(op)}" if len(scene.subject.blamed) == 1 else "the first of those calls"
    sentences = []
    if reply is not None:
        sentences.append(f"When {node} answered {call}, {which} was {'' if is_synced else 'not '}synced.")
        clues.lines.append(scene.clue(WEAK, reply))
    if undone is not None:
        what = "that write" if sentences else f"the unsynced write of {call} to {write.path}"
        sentences.append(f"The power cut at {seconds(undone.time_ns)} undid all or part of {what}.")
        clues.lines.append(scene.clue(DIRECT, undone))
    clues.lines.append(scene.clue(DIRECT, write, "" if is_synced or reply is None else ", without a sync"))
    if sentences:
        clues.summary.append(" ".join(sentences))
    return undone is not None


def _is_synced(scene: Scene, write: FileCall, time_ns: int) -> bool:
    calls = scene.files(write.node).calls(write.time_ns, time_ns)
    syncs = (call for call in calls if is_completed_sync(call) and call.number > write.number)
    return any(sync.path in (write.path, "") and (sync.ended_ns or 0) <= time_ns for sync in syncs)


def _undoing(scene: Scene, write: FileCall) -> FileUndone | None:
    files = scene.files(write.node)
    own = (undone for undone in scene.evidence.undone if undone.node == write.node)
    for undone in own:
        lost = files.undone_writes(undone) if undone.new_path else files.unsynced_writes(undone)
        if any(one is write for one in lost):
            return undone
    return None
