"""Explains a specification's wrong result by following client calls over the network, to the disk and through restarts.

From the history alone, the checker has diagnosed a *mistake*, such as "this `book` was applied twice". The calls that it
names are the *blamed* calls. This module looks in the replay for the *mechanism*, which is how the mistake came about:

* a race: two requests were in one node at the same time;
* a retry: the client sent one call several times;
* a double recovery: a restarted node read the call's value from two files;
* a lost write: a power cut undid the call's write.

A call is recognized in messages and files by its *words*, which are the values of its arguments. An *exchange* is one
request with its reply. A *clue* is a candidate line of the explanation; its weight, from ``WEAK`` to ``CERTAIN``, decides
whether it is shown.
"""

from collections.abc import Sequence
from typing import NamedTuple

from harness.checkers.anomalies.mistake_kinds import Kind
from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, DIRECT, POSSIBLE, STRONG, WEAK, Clue, Clues
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.exchanges import Exchange, exchanges_of, has_lookalike, has_word, words_of
from harness.failures.explaining.file_history import is_completed_sync
from harness.failures.explaining.scene import Scene
from harness.record.explanation import Event
from harness.record.observations import FileCall, FileUndone, Lifecycle
from harness.text.lists import joined
from harness.text.times import instant
from harness.workloads.specified.calls import operation_name
from nemesis.plan import SECOND

RECOVERY_NS = SECOND
"""A node's file reads count as its recovery for this long after its start, or until it first answers a client."""
LAST_FILE_CALLS = 3
"""How many of a node's last file changes before a crash are shown."""


def follow_blamed_calls(scene: Scene, clues: Clues) -> None:
    """Add the clues about the blamed calls, and set ``clues.has_mechanism`` if they show a mechanism."""
    subject = scene.subject
    if subject.mistake == Kind.REUSED_ID:
        if len(subject.blamed) > 1:  # two results with the same id need no further evidence
            clues.has_mechanism = True
        return
    traced = _find_exchanges(scene, clues)
    if not traced:
        return
    op, exchanges = traced[0]
    if subject.mistake == Kind.RACE:
        _add_race(scene, traced, clues)
    elif len(exchanges) > 1 and subject.mistake not in (Kind.LOST, Kind.STALE):
        _add_retry(scene, op, exchanges, clues)
    elif subject.mistake == Kind.TWICE:
        _add_double_recovery(scene, op, exchanges[-1], clues)
    elif subject.mistake != Kind.STALE and not clues.knows_copies:  # otherwise ``follow_values`` has said more
        _add_durability(scene, op, exchanges[-1], clues)


def _find_exchanges(scene: Scene, clues: Clues) -> list[tuple[Op, list[Exchange]]]:
    """Pair each blamed call with its exchanges. A call that has none is left out, with a note."""
    traced = []
    for op in scene.subject.blamed:
        if exchanges := exchanges_of(scene, op):
            traced.append((op, exchanges))
        else:
            clues.notes.append(f"No request has the arguments of {_name(op)}; they may be encoded otherwise.")
    return traced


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
    """The file writes between the request and its reply that contain the call's words.

    If there are none, the last write before the reply is the best guess.
    """
    if exchange.arrived_ns is None:
        return []
    until_ns = exchange.reply.time_ns if exchange.reply else scene.next_end_ns(exchange.node, exchange.arrived_ns)
    calls = scene.files(exchange.node).calls(exchange.arrived_ns, until_ns)
    writes = [call for call in calls if call.operation == "write"]
    with_all_words = [write for write in writes if all(holds(write, word) for word in words_of(op))]
    with_some_value = [write for write in writes if set(write.values) & set(words_of(op))]
    last_before_reply = writes[-1:] if exchange.reply else []
    return with_all_words or with_some_value or last_before_reply


def holds(call: FileCall, word: str) -> bool:
    return word in call.values or has_word(call.content or call.preview, word)


def _add_race(scene: Scene, traced: Sequence[tuple[Op, list[Exchange]]], clues: Clues) -> None:
    """Show whether the requests overlapped. That is a mechanism only if they reached the same node."""
    exchanges = [exchanges[-1] for _, exchanges in traced]
    writes = [write for (op, _), one in zip(traced, exchanges, strict=True) for write in _writes(scene, op, one)[:1]]
    clues.lines += [_request_clue(scene, exchange, DIRECT) for exchange in exchanges]
    clues.lines += [scene.clue(DIRECT, write) for write in writes]
    arrivals_ns = [one.arrived_ns for one in exchanges if one.arrived_ns is not None]
    replies_ns = [one.reply.time_ns for one in exchanges if one.reply is not None]
    if len(arrivals_ns) < 2 or not replies_ns or max(arrivals_ns) > min(replies_ns):
        return
    nodes = list(dict.fromkeys(exchange.node for exchange in exchanges))
    clues.summary.append(f"Both requests had reached {joined(nodes)} before either was answered.")
    if len(nodes) == 1:
        clues.has_mechanism = True


def _add_retry(scene: Scene, op: Op, exchanges: Sequence[Exchange], clues: Clues) -> None:
    """Show the first and the last request of a call that was sent several times."""
    received = [exchange for exchange in exchanges if exchange.arrived_ns is not None]
    first_and_last = [received[0], received[-1]] if len(received) > 1 else received
    for exchange in first_and_last:
        is_first = exchange is received[0]
        clues.lines.append(_request_clue(scene, exchange, CERTAIN, "" if is_first else " again"))
        clues.lines += [scene.clue(STRONG, write) for write in _writes(scene, op, exchange)[-1:]]
        if is_first and exchange.reply is not None:
            clues.lines.append(scene.clue(DIRECT, exchange.reply))
    if len(received) < 2:
        return
    reply = received[0].reply
    fate = "had answered the first, but the client did not get that reply"
    if reply is None:
        fate = "had not answered the first"
    elif reply.arrived_ns is not None and reply.arrived_ns < received[1].parts[0].time_ns:
        fate = f"had answered the first at {instant(reply.time_ns)}"
    times = "twice" if len(received) == 2 else f"{len(received)} times"
    clues.summary.append(f"The client sent that {_name(op)} {times}, and {received[0].node} {fate}.")
    clues.has_mechanism = True


class _DoubleRecovery(NamedTuple):
    """A restart at which a node has read the same word from two or more files, such as a snapshot and a log."""

    word: str
    end: Lifecycle
    start: Lifecycle
    reads_by_path: dict[str, FileCall]


def _add_double_recovery(scene: Scene, op: Op, exchange: Exchange, clues: Clues) -> None:
    """Show how a call that was sent once came to be applied twice, or note that this is unknown."""
    writes = _writes(scene, op, exchange)
    clues.lines += [scene.clue(STRONG, write) for write in writes[:1]]
    recovery = _first_double_recovery(scene, op, writes[0]) if writes else None
    if recovery is None:
        clues.notes.append(_why_repeat_is_unexplained(scene, op))
        return
    word, end, start, reads = recovery
    node = writes[0].node
    clues.summary.append(
        f"The request reached {node} once. When {node} started again at {instant(start.time_ns)}, "
        f"it read {word} from both {joined(list(reads))}."
    )
    for path, read in reads.items():
        clues.add(DIRECT, Event(read.time_ns, node, f"read {word} from {path}", "disk", is_key=True))
    calls = scene.files(node).calls(writes[0].time_ns, end.time_ns)
    later_changes = [call for call in calls if call.operation not in ("read", "sync") and call is not writes[0]]
    clues.lines += [scene.clue(STRONG, change) for change in later_changes[-LAST_FILE_CALLS:]]
    clues.lines += [scene.clue(DIRECT, end), scene.clue(DIRECT, start)]
    clues.has_mechanism = True


def _first_double_recovery(scene: Scene, op: Op, write: FileCall) -> _DoubleRecovery | None:
    word = next((word for word in scene.subject.blamed_values if word in words_of(op)), None)
    if word is None:
        return None
    later_starts = (start for start in scene.evidence.starts(write.node) if start.time_ns > write.time_ns)
    for start in later_starts:
        reads = {read.path: read for read in recovery_reads(scene, start) if holds(read, word)}
        end = scene.last_end(write.node, start.time_ns)
        if len(reads) > 1 and end is not None:
            return _DoubleRecovery(word, end, start, reads)
    return None


def _why_repeat_is_unexplained(scene: Scene, op: Op) -> str:
    if has_lookalike(scene, op):
        return f"That {_name(op)} could not be followed, because a concurrent call has the same arguments."
    return f"One request of that {_name(op)} was found, and no sign of how it was repeated."


def recovery_reads(scene: Scene, start: Lifecycle) -> list[FileCall]:
    ended_ns = scene.next_end_ns(start.node, start.time_ns + 1)  # a node may start at the instant of its last end
    until_ns = min(start.time_ns + RECOVERY_NS, ended_ns)
    answers = (one for one in scene.traffic.sent_by(start.node, start.time_ns, until_ns) if one.peer == CLIENTS)
    until_ns = next((answer.time_ns for answer in answers), until_ns)
    return [call for call in scene.files(start.node).calls(start.time_ns, until_ns) if call.operation == "read"]


def _add_durability(scene: Scene, op: Op, exchange: Exchange, clues: Clues) -> None:
    """Show whether the call's write was synced when the node answered, and whether a power cut has undone it."""
    writes = _writes(scene, op, exchange)
    node = exchange.node
    reply = exchange.reply
    clues.lines.append(_request_clue(scene, exchange, POSSIBLE if writes else STRONG))
    if not writes:
        if reply is not None:
            clues.summary.append(f"{node} answered that {_name(op)} without writing to its disk.")
        return
    undone_writes = [(write, undone) for write in writes if (undone := _undoing(scene, write))]
    write, undone = undone_writes[-1] if undone_writes else (writes[-1], None)
    has_argument = any(holds(write, word) for word in words_of(op))
    which = f"its write to {write.path}" if has_argument else f"its last write, to {write.path},"
    call = f"that {_name(op)}" if len(scene.subject.blamed) == 1 else "the first of those calls"
    sentences = []
    remark = ""
    if reply is not None:
        is_synced = _is_synced(scene, write, reply.time_ns)
        remark = "" if is_synced else ", without a sync"
        sentences.append(f"When {node} answered {call}, {which} was {'' if is_synced else 'not '}synced.")
        clues.lines.append(scene.clue(WEAK, reply))
    if undone is not None:
        what = "that write" if sentences else f"the unsynced write of {call} to {write.path}"
        sentences.append(f"The power cut at {instant(undone.time_ns)} undid all or part of {what}.")
        clues.lines.append(scene.clue(DIRECT, undone))
        clues.has_mechanism = True
    clues.lines.append(scene.clue(DIRECT, write, remark))
    if sentences:
        clues.summary.append(" ".join(sentences))


def _is_synced(scene: Scene, write: FileCall, time_ns: int) -> bool:
    calls = scene.files(write.node).calls(write.time_ns, time_ns)
    syncs = (call for call in calls if is_completed_sync(call) and call.number > write.number)
    return any(sync.path in (write.path, "") and (sync.ended_ns or 0) <= time_ns for sync in syncs)


def _undoing(scene: Scene, write: FileCall) -> FileUndone | None:
    """The record of the power cut that has undone this write, if one has."""
    files = scene.files(write.node)
    own = (undone for undone in scene.evidence.undone if undone.node == write.node)
    for undone in own:
        lost = files.undone_writes(undone) if undone.new_path else files.unsynced_writes(undone)
        if any(one is write for one in lost):
            return undone
    return None
